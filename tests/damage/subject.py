"""A filled store, and what one cell of the sweep does to it."""

import json
import os
import random
import re
import shutil
import signal
import time
from contextlib import suppress
from typing import NamedTuple

import psycopg

from objstore_core.jobs.catalogue import FAMILIES
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats.shard_file import HEADER_SIZE
from tests.damage import faults, kinds
from tests.damage.model import BROKEN_OFF, Model
from tests.support.accident_host import Server
from tests.support.local_store import wait_for

MAINTENANCE = [name for name, one in FAMILIES.items() if one.every_s and name != "backup"]
# The model's only part belongs to the upload of the key `open`.
_EXTENTS = """
SELECT replace(segment_id::text, '-', ''), coalesce(key, 'open'), "offset",
       "offset" + coalesce(segment_record_length(record_size), length)
  FROM extent LEFT JOIN version v ON v.id = version_id
"""
_OWE = """SELECT owe(name, '', 0, NULL, '{"full": true}') FROM unnest(%s::text[]) name"""
_WAITING = """
SELECT family, state, last_error FROM job
 WHERE key = '' AND family = ANY (%s) OR family = 'journal' AND key = 'snapshot'
"""
# A job that gives way to another would wait for a minute.
_HURRY = """
UPDATE job SET run_at = now() + interval '1 s'
 WHERE key = '' AND family = ANY (%s) AND state = 'ready' AND run_at > now() + interval '1 s'
"""
_AGE_SNAPSHOT = "UPDATE journal_state SET snapshot_at = now() - interval '2 days'"


class Cell(NamedTuple):
    kind: str
    fault: str
    disks: int = 1
    is_running: bool = False
    is_compressed: bool = False

    def __str__(self):
        state = "running" if self.is_running else "stopped"
        form = "compressed" if self.is_compressed else "plain"
        return f"{self.kind} {self.fault} {self.disks} {state} {form}"


class Subject:
    """The store lies below `root`. An earlier copy of it and its log go into `work`."""

    def __init__(self, root, work, *, disks=1, is_compressed=False):
        self.root, self.older, self.image = root, work / "older", None
        self.store = Server([root / f"disk{number}" for number in range(disks)], work / "log")
        self.store.configure("OBJSTORE_CODING_COMPRESSION", "on" if is_compressed else "off")
        self.store.configure("OBJSTORE_JOBS_TRASH_S", "1")
        self.store.configure("OBJSTORE_JOBS_POLL_S", "0.3")
        self.model, self.file = Model(self.store), None

    def fill(self, *, with_backup=True):
        """Leaves the store stopped, with `files` grouped by kind."""
        self.start()
        self.model.write_first_half()
        self.run_jobs("reclaim")
        self.store.stop()
        shutil.copytree(self.root, self.older, ignore=shutil.ignore_patterns("run"))
        self.start()
        self.run_jobs("compress")
        if with_backup:
            self.store.manage("backup", "create")
        self.model.write_second_half()
        self.store.sql("VACUUM version")  # for its visibility map
        self.store.sql("CHECKPOINT")
        self._extents, known = self.store.sql(_EXTENTS), kinds.ask_database(self.store)
        self.store.stop()
        self.files = kinds.walk(self.root, known)
        self.files |= kinds.index_rounds(self.files)

    def candidates(self, kind, fault):
        """The files that this fault would change. Old journal and WAL files do not matter."""
        files = [one for one in self.files.get(kind, ()) if (self.root / one).exists()]
        if kind == "wal:segment":
            files = sorted(files, key=lambda one: (self.root / one).stat().st_mtime)[-1:]
        if fault == "older":
            files = [one for one in files if (self.older / one).exists()]
            return [one for one in files if self._older(one) != (self.root / one).read_bytes()]
        return [one for one in files if fault == "removal" or (self.root / one).stat().st_size]

    def try_cell(self, cell, seed=0):
        """Damage a file, and leave the store running. Returns what it did about the damage."""
        chance = random.Random(f"{cell} {seed}")
        self.store.log.write_text("")
        self.model.reset()
        if cell.is_running:
            self.start()
        if not (files := self.candidates(cell.kind, cell.fault)):
            return None
        is_in_table = cell.kind.startswith(("table", "index"))
        if cell.is_running and is_in_table:
            self.store.sql("CHECKPOINT")  # a dirty page would overwrite the damage
        self.file = file = chance.choice(files)
        older = self._older(file) if cell.fault == "older" else None
        hit = faults.apply(cell.fault, self.root / file, chance, older=older, image=self.image)
        together = files if cell.kind.startswith("indexes") else ()
        for other in (one for one in together if one != file):
            faults.apply(cell.fault, self.root / other, chance)
        self.may_be_lost = self._keys_in(cell, file, hit)
        if cell.is_running:
            if is_in_table:
                self._evict()
                print(f"{self.model.use_while_damaged()} writes succeeded during the damage")
            self.run_jobs("collect", "compact", "erase", "scrub_metadata", must_finish=False)
            self.store.stop()
        self.start()
        self.check(undecided=("ServiceUnavailable", BROKEN_OFF))
        assert self.store.output.count("The index") >= len(together), self.store.output
        self.store.sql(_AGE_SNAPSHOT)
        self.run_jobs(*MAINTENANCE, "reclaim")
        if cell.kind.startswith(("backup", "server", "wal")):
            # A backup reads files that nothing else does, and so may lead to a rebuild.
            wait_for(self._backs_up, "a backup", within_s=90, tail=lambda: self._backup.stderr)
        lost = self.check()
        self._check_status(lost)
        said = self.store.log.read_text()
        outcomes = {"rebuild": "Rebuilt it" in said, "reindex": "The index" in said, "loss": lost}
        return next((name for name, is_so in outcomes.items() if is_so), "served")

    def lose_database(self):
        self.store.stop()
        shutil.rmtree(self.store.home / "postgresql")
        self.start()
        self.check()

    def start(self):
        assert self.store.start(), self.store.output
        assert "objstore is ready" in self.store.output, self.store.output

    def check(self, undecided=()):
        """`undecided` has the errors that are allowed until maintenance has confirmed a loss."""
        errors = self.model.check()
        lost = {key for _, key, _ in errors}
        assert lost <= self.may_be_lost, f"intact but unreadable: {lost - self.may_be_lost}"
        assert set(errors.values()) <= {"DataLost", *undecided}, errors
        return lost

    def run_jobs(self, *names, must_finish=True):
        """Without `must_finish`, the store may also fail or restart, for a while."""
        with suppress(*(() if must_finish else (psycopg.Error, AssertionError, OSError))):
            self.store.sql(_OWE, list(names))
            wait_for(
                lambda: self._have_finished(list(names)),
                "the maintenance",
                within_s=240 if must_finish else 15,
                tail=lambda: str(self.store.sql(_WAITING, list(names))),
            )

    def _have_finished(self, names):
        self.store.sql(_HURRY, names)
        return not self.store.sql(_WAITING, names)

    def _evict(self):
        """The death of a backend empties PostgreSQL's buffers, without the checks of a start."""
        [(backend,)] = self.store.sql("SELECT pg_backend_pid()")
        os.kill(backend, signal.SIGKILL)
        time.sleep(1)
        with suppress(AssertionError):
            wait_for(self.store.is_ready, "the database", within_s=10)

    def _backs_up(self):
        self._backup = self.store.command("backup", "create")
        return self._backup.returncode == 0 and self.store.is_ready()

    def _older(self, file):
        return (self.older / file).read_bytes()

    def _keys_in(self, cell, file, hit):
        """With one copy: the objects in the records, or the checksummed blocks, that were hit."""
        if cell.disks > 1 or not cell.kind.startswith("shard"):
            return set()
        margin = {"shard:pack": 0, "shard:coded": BLOCK}.get(cell.kind, 1 << 40)
        start, stop = hit.start - HEADER_SIZE - margin, hit.stop - HEADER_SIZE + margin
        return {
            key
            for segment, key, first, end in self._extents
            if file.name.startswith(segment) and first < stop and start < end
        }

    def _has_lost_part(self):
        """No client can read a part, so the store's report counts if the part's bytes were hit."""
        if "open" not in self.may_be_lost:
            return False
        report = json.loads(self.store.command("durability", "lost", "--json").stdout)
        return any(one.get("part_number") for one in report)

    def _check_status(self, lost):
        def is_true():
            self._status = json.loads(self.store.command("status", "--json").stdout)
            has_loss = bool(lost) or self._has_lost_part()
            return (self._status["state"] in ("healthy", "warning")) != has_loss

        wait_for(is_true, "a true status", within_s=20, tail=lambda: str(self._status["problems"]))
        if lost:
            report = self.store.command("durability", "what-if").stdout
            assert set(re.findall(r"(?:old|new)/[\w-]+|held", report)) == lost, report
