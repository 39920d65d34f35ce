"""A backup or this host's own copy as the database of a whole cluster, by `cluster recover`."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import psycopg

from objstore_core.base.config import environment
from objstore_core.base.errors import BackupError, ConfigurationError, InvalidRequest, StoreError
from objstore_core.base.io import strict_paths
from objstore_core.base.isolation import python_command
from objstore_features.backup import catalog, scratch
from objstore_features.backup.destinations.opening import find_backups
from objstore_features.backup.postgres.data_directory import standalone
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.failover import data_directory
from objstore_site.failover.site import Site
from objstore_site.home.drives import all_drives
from objstore_site.recovery import last_changes
from objstore_site.recovery.lost_database import Source, Survey
from objstore_site.recovery.restore import Restored, consequence, open_drives
from objstore_site.system.complaint import Complaint
from objstore_site.system.waiting import NotInTime
from storage_nodes.journal.rebuild import history
from storage_nodes.journal.rebuild.directories import Directory
from storage_nodes.node import trash

# The database was restored, but the data of some objects was not found.
DAMAGE_FOUND = 3
# Replay the WAL that the directory has, and then take connections on a new timeline.
_PROMOTION = {"restore_command": "false", "hot_standby": "off"}
_LATER_CHANGE = "SELECT FROM change WHERE (xid, id) > (%s::text::xid8, %s) LIMIT 1"


@dataclass(kw_only=True)
class FromBackup:
    """A source for `recover`, which keeps the report of the restore."""

    to: datetime | None = None
    backup_id: str | None = None
    # Hosts that run `objstore rebuild --serve` instead of `objstore run`.
    served: Sequence[str] = ()
    restore_access: bool = False
    accept_gaps: bool = False
    as_json: bool = False
    report: str = ""
    found_damage: bool = False

    def preview(self, survey: Survey, paths: Sequence[Path]) -> Restored:
        """Choose the backup while the hosts still serve. Only this host's trash is considered."""
        with find_backups(paths, [*survey.node_urls(only_serving=True), *self.served]) as found:
            entry = catalog.read(found).choose(self.to, self.backup_id)
        assert entry.until is not None
        purged = max(filter(None, map(trash.purged_until, paths)), default=None)
        return Restored(
            backup=entry.id,
            restored_to=self.to or entry.until,
            trash_reaches_back_to=datetime.fromtimestamp(purged, UTC) if purged else None,
            data_directory=survey.site.home.database,
            warning=consequence(self.to, self.restore_access, accept_gaps=self.accept_gaps),
        )

    def __call__(self, site: Site, nodes: Sequence[str]) -> None:
        """In a process of its own, whose locks on the drives end before the hosts start again."""
        command = [*python_command("objstore_site.manage"), "backup", "restore"]
        command.append(f"--into={site.home.database}")
        command += [f"--node={node}" for node in [*nodes, *self.served]]
        command += [f"--to={self.to.isoformat()}"] if self.to else []
        command += [f"--backup={self.backup_id}"] if self.backup_id else []
        command += ["--restore-access"] if self.restore_access else []
        command += ["--accept-gaps"] if self.accept_gaps else []
        command += ["--json"] if self.as_json else []
        done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
        if done.returncode not in (0, DAMAGE_FOUND):
            raise BackupError("The restore failed; the cluster is as it was.")
        self.report, self.found_damage = done.stdout.strip(), done.returncode == DAMAGE_FOUND


@dataclass(kw_only=True)
class FromOwnCopy:
    """A source for `recover`: a copy of this host's data directory, reconciled with the drives."""

    # For `objstore reconcile`.
    options: Sequence[str] = ()
    report: str = ""
    found_damage: bool = False

    def __call__(self, site: Site, nodes: Sequence[str]) -> None:
        data, former = site.home.database, data_directory.former(site)
        if former is None:
            raise InvalidRequest("This host has no copy of the database.")
        _copy_for_promotion(former, data)
        server = EmbeddedPostgres(
            data, site.postgres_sockets, log=site.home.logs / "postgresql.log", settings=_PROMOTION
        )
        server.start()
        try:
            command = [*python_command("objstore_site.manage"), "reconcile", *self.options]
            command += [f"--node={node}" for node in nodes]
            variables = environment({"DATABASE_URL": server.url()})
            done = subprocess.run(
                command, env=variables, stdout=subprocess.PIPE, text=True, check=False
            )
        finally:
            server.stop()
        if done.returncode not in (0, DAMAGE_FOUND):
            raise InvalidRequest("The recovery failed; the cluster is as it was.")
        self.report, self.found_damage = done.stdout.strip(), done.returncode == DAMAGE_FOUND


def salvaging(say: Callable[[str], None], *, accept_gaps: bool = False) -> Source:
    """For `recover`: journals a damaged primary's last changes, and refuses to lose any.

    They may be many, because a primary that is damaged at its promotion never begins a journal.
    """

    def salvage(site: Site, nodes: Sequence[str]) -> None:
        data, directories = site.home.database, open_drives(all_drives(site.home.path), nodes)[0]
        try:
            if last_changes.salvage(data, directories) and _is_journaled(data, directories):
                return
        except ConfigurationError as error:
            say(error.message)
        finally:
            directories.clear()  # unlocks the drives
        problem = "The damaged database may have changes that cannot be copied to the journal."
        if not accept_gaps:
            raise InvalidRequest(
                f"{problem} The cluster is as it was. To rebuild without them, run"
                " `objstore cluster recover --yes --accept-gaps`."
            )
        say(problem)

    return salvage


def journaling_own_copy(
    survey: Survey, say: Callable[[str], None], *, accept_gaps: bool
) -> Source | None:
    """For `recover` from a backup or the journal, which may lack a standby's last commits."""

    def salvage(site: Site, nodes: Sequence[str]) -> None:
        data = site.home.database.resolve()
        copy, log = data.with_name(f"{data.name}.salvaging"), site.home.logs / "postgresql.log"
        directories: list[Directory] = []
        shutil.rmtree(copy, ignore_errors=True)
        try:
            directories = open_drives(all_drives(site.home.path), nodes)[0]
            _copy_for_promotion(data, copy)
            server = EmbeddedPostgres(copy, site.postgres_sockets, log=log, settings=_PROMOTION)
            try:
                server.start()
            finally:
                last_changes.stop(server)
            if not last_changes.salvage(copy, directories, say):
                raise RuntimeError("It does not start.")
        except (StoreError, RuntimeError, OSError, ValueError, Complaint, NotInTime) as error:
            problem = "This host's copy of the database may have commits that the journal lacks."
            problem += f" {getattr(error, 'message', error)}"
            if not accept_gaps:
                remedy = "The cluster is as it was. To go on without them, add --accept-gaps."
                raise InvalidRequest(f"{problem} {remedy}") from None
            say(problem)
        finally:
            directories.clear()  # unlocks the drives
            shutil.rmtree(copy, ignore_errors=True)

    return salvage if survey.has_own_copy and not survey.own_damage else None


def _is_journaled(data: Path, directories: Sequence[Directory]) -> bool:
    if journal := history.find(directories):
        with suppress(psycopg.Error), last_changes.embedded(data) as connection:
            return not connection.execute(_LATER_CHANGE, journal.last).rowcount
    return False


def flush_journal(*, is_required: bool = False) -> None:
    """Before a running cluster pauses, so that the journal has its last revocations and locks."""
    command = [*python_command("objstore_site.manage"), "flush_journal"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode and is_required:
        raise BackupError(
            f"{done.stderr.strip()} The restore would lose the latest changes, so nothing was"
            " changed. Try again, or accept that with --accept-gaps."
        )


def _copy_for_promotion(former: Path, data: Path) -> None:
    """The original stays as it is, so that a recovery that fails has changed nothing."""
    data, former = data.resolve(), former.resolve()
    size_bytes = sum(file.lstat().st_size for file in strict_paths.descendants(former))
    scratch.require_space(
        data if strict_paths.exists(data) else data.parent, size_bytes, "a copy of the database"
    )
    done = subprocess.run(
        ["cp", "-aT", "--reflink=auto", former, data], capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise InvalidRequest(f"The database cannot be copied: {done.stderr.strip()}")
    (data / "postmaster.pid").unlink(missing_ok=True)
    for slot in (data / "pg_replslot").iterdir():
        shutil.rmtree(slot)
    with standalone(data):
        (data / "recovery.signal").touch(mode=0o644)
    os.sync()
