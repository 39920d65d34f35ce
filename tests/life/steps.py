"""What happens to the store. Each step of the plan is a method of `Life`."""

import json
import os
import random
import shutil
import time
from contextlib import suppress
from itertools import count

import psycopg
from botocore.exceptions import BotoCoreError, ClientError

from benchmarks.home import database_url
from objstore_core.base.settings.sections import drive_reserve
from objstore_features.switching import folders
from tests.damage import faults
from tests.hosts.clients import Load
from tests.hosts.listed import Disk
from tests.life.host import Host, commands_in
from tests.life.model import VICTIM, Model, client
from tests.support.accident_host import shell
from tests.support.minio_history import server
from tests.support.minio_history.switched import let_time_pass
from tests.support.webhook import webhook

ADDRESSES = {"h1": "127.0.2.1", "h2": "127.0.2.2", "h3": "127.0.2.3", "drill": "127.0.2.9"}
_NEIGHBOUR, _LEFT_BYTES = "neighbour", 100 << 20
_TIERED = [f"cold/{number}" for number in range(3)]
# The journal may lack "the last few seconds" when the database's disk dies.
_UNJOURNALED_S = 10


class Life:
    def __init__(self, root, logs, cleanup, seed, drives):
        self._root, self._logs, self._cleanup = root, logs, cleanup
        self._seed, self._drives, self._done = seed, drives, set()
        self._inbox, self.model = cleanup.enter_context(webhook()), Model(seed)
        # The delay makes a small conversion last into the next step.
        slow = f"convert.unlinked=delay:{400 // drives}*"
        self.host = self._new_host("h1", drives, OBJSTORE_FAILPOINTS=slow)
        self.hosts = [self.host]

    def take(self, step):
        self._chance = random.Random(f"{step} {self._seed}")
        getattr(self, step.replace("-", "_"))()
        self._done.add(step)
        if not self._is_full:
            wanted = self.model.acknowledged + 2
            self.host.wait(lambda: self._has_written(wanted), "the writer")
        for host in self.hosts:
            self.model.check(host.url)
            host.assert_alive()

    def switch(self):
        host = self.host
        with server.running(None, self._root, *host.volumes) as minio:
            self.model.write_to_minio(minio)
        let_time_pass(host.volumes)
        host.restart()
        self.model.write_after_switch(server.Endpoint(host.url))
        self._writer = Load([self.model.write], pause_s=1)
        self._cleanup.callback(self._writer.stop)
        (tier := self._root / "tier").mkdir()
        host.manage(f"tier add COLD --backend filesystem --option location={tier} --read-through")
        for key in _TIERED:
            assert self.model.put("plain", key, 150_000, StorageClass="COLD") == "ok"
        host.manage("jobs run transition --wait")
        host.wait(self._tier_files, "the transition")

    def convert(self):
        """A full store may ask for room first. `converted` then pastes the command again."""
        refusal = "would not fit" if self._is_full else None
        self.host.paste(self._advice("minio-unconverted"), refusal)

    def converted(self):
        self._done.add("converted")
        self._settle()
        assert folders.state_in(self.host.home) is folders.State.CONVERTED
        left = [file for disk in self.host.disks for file in disk.path.glob("[!.]*/**/xl.meta")]
        assert not left, left

    def fill(self):
        """Another program takes most of each disk, so that clients need to write little."""
        for disk in self.host.disks:
            total, _, free = shutil.disk_usage(disk.path)
            size = free - drive_reserve(total, 0.05, None) - _LEFT_BYTES // len(self.host.disks)
            shell("fallocate", "-l", size, disk.path / _NEIGHBOUR)
        for number in count():
            assert number < 200, "the store does not become full"
            if self.model.put("plain", f"prunable/new-{number}", 3 << 20) == "StorageFull":
                break
        for name, problem in self.host.problems().items():
            if "full" in name or "low" in name:
                self.host.paste(problem["command"])

    def prune(self):
        for bucket, key in list(self.model.states):
            if key.startswith("prunable/"):
                assert self.model.delete(bucket, key) == "ok"
        self.host.wait(lambda: self.model.put("plain", "pruned", 3 << 20) == "ok", "room", 5)
        for disk in self.host.disks:
            (disk.path / _NEIGHBOUR).unlink(missing_ok=True)

    def bad_sector(self):
        """It hits one object, in MinIO's files or in ours. Only a single copy may be lost."""
        [[version]] = self.model.states[VICTIM]
        is_copied = {"add-disk", "converted"} <= self._done and not self._is_full
        if is_redundant := self._drives > 1 or is_copied:
            self._settle()
        self.host.wait(lambda: self._damage(version.body[100_000:100_032]), "the object's file")
        # It stands in for the next scrub.
        status, output = self.host.run(f"objstore cluster verify --home {self.host.home}")
        assert status or is_redundant, f"the check has missed the damage: {output}"
        try:
            self.model.s3.get_object(Bucket=VICTIM[0], Key=VICTIM[1])["Body"].read()
        except BotoCoreError, ClientError:
            if is_redundant:
                raise
            assert VICTIM[1] in self.host.paste(self._advice("data-lost", "minio-damaged"))
            assert self.model.delete(*VICTIM) == "ok"
        self._settle()

    def bad_page(self):
        """A bad sector in the database, which the next start must rebuild."""
        with psycopg.connect(database_url(self.host.home)) as database:
            [(table,)] = database.execute("SELECT pg_relation_filepath('version')")
        self.host.stop()
        faults.apply("noise", self.host.home / "postgresql" / table, self._chance)
        self.host.restart()
        assert "Rebuilt it" in self.host.output, self.host.output

    def drill(self):
        """The copy deletes what is on the tier, and its trash keeps nothing."""
        impatient = {"OBJSTORE_JOBS_TRASH_S": "1", "OBJSTORE_JOBS_GRACE_S": "1"}
        copy = self._new_host("drill", len(self.host.disks), OBJSTORE_NOTIFY_URLS="", **impatient)
        states, before = self._copy_to(copy), self._tier_files()
        copy.restart()
        self.model.check(copy.url, states)
        s3 = client(copy.url)
        for key in (*_TIERED, VICTIM[1]):
            s3.delete_object(Bucket="plain", Key=key)
        s3.put_object(Bucket="plain", Key="drill", Body=bytes(150_000), StorageClass="COLD")
        problems = copy.problems()
        assert "copy" in problems
        if unconverted := problems.get("minio-unconverted"):
            copy.paste(unconverted["command"])
        copy.manage("jobs run transition")
        copy.manage("jobs run collect_remote")
        copy.manage("jobs run collect --wait")
        copy.wait(lambda: folders.state_in(copy.home) is folders.State.CONVERTED, "its conversion")
        time.sleep(10)  # held jobs never start, so nothing shows when they would have run
        copy.stop()
        assert self._tier_files() == before, "the copy has changed the tier"
        assert "copy" not in self.host.problems()

    def add_disk(self):
        host = self.host
        host.disks.append(Disk(self._root / f"h1/d{len(host.disks) + 1}", host.disk_size))
        host.volumes.append(host.disks[-1].path)
        host.restart()
        assert str(host.volumes[-1]) in host.manage("drive list")

    def lose_disk(self):
        """It dies once status reports no risk, and an empty one takes its place."""
        self._settle()
        self.host.kill()
        self.model.states = self.model.states_since(time.monotonic() - _UNJOURNALED_S)
        self.host.keep_logs(self._logs / "lost-disk")
        self.host.disks[0].wipe()
        self.host.restart()
        self._done.add("lose-disk")
        self._settle()

    def grow(self):
        self.hosts += [self._new_host(name, 2) for name in ("h2", "h3")]
        urls = [f"http://{host.name}{disk.path}" for host in self.hosts for disk in host.disks]
        self.host.stop()
        for host in self._chance.sample(self.hosts, 3):
            host.volumes = urls
            host.start()
        for host in self.hosts:
            host.wait_for_start()
        self.host.wait(self._survives_a_host, "high availability", pause_s=15)
        self._settle()

    def end(self):
        """A cluster must do without the host that it grew from."""
        self._settle()
        assert json.loads(self.host.manage("cluster verify --json"))["whole"]
        if self.hosts[1:]:
            self.hosts.pop(0).kill()
            self.host = self.hosts[0]
            self.model.s3 = client(self.host.url)
            self.host.wait(lambda: all(one.is_ready() for one in self.hosts), "the failover")

    @property
    def _is_full(self):
        return "fill" in self._done and "prune" not in self._done

    def _has_written(self, wanted):
        self._writer.assert_running()
        return self.model.acknowledged >= wanted

    def _survives_a_host(self):
        return self.host.ask("cluster", "status").get("service", {}).get("survives_a_host")

    def _settle(self):
        """Status may keep only the problems that a later step ends."""
        tolerated = set()
        if "converted" not in self._done:
            tolerated |= {"minio-unconverted", "minio-converting"}
            tolerated |= {"minio-drives"} if "lose-disk" in self._done else set()
        if len(self.host.disks) == 1 or (self._is_full and self._drives == 1):
            tolerated.add("no-redundancy")
        if self._is_full:
            tolerated |= {"store-full", "drive-full", "disk-low", "database-disk-low"}
            tolerated |= {"gateway-not-ready", "segments-degraded"}
        self.host.follow_advice(tolerated)
        if self._drives == 1 and "convert" not in self._done:
            assert self.host.ask("status")["survives"]["disks"] == 0, "MinIO's files have no copy"

    def _advice(self, *codes):
        """The first command in the latest notification of such a problem."""

        def notified():
            text = "\n".join(json.loads(body)["message"] for _, body in self._inbox.requests)
            lines = (one for one in text.splitlines() if any(f"[{name}]" in one for name in codes))
            return list(filter(None, map(commands_in, lines)))

        return self.host.wait(notified, f"a notification of {codes}")[-1][0]

    def _copy_to(self, copy):
        """Returns the states that the copy may have. A full store cannot hold its files."""
        source, target = (self._root / one.name for one in (self.host, copy))
        rsync = f"rsync -aS --exclude=*.img --exclude=run --exclude={_NEIGHBOUR} {source}/ {target}"
        if self._is_full or self._chance.random() < 0.3:
            self.host.stop()
            shell(*rsync.split())
            states = self.model.states_since(time.monotonic())
            self.host.restart()
            return states
        began = time.monotonic()
        self.host.manage(f"backup hold -- sh -fc '{rsync} || test $? = 24'")
        return self.model.states_since(began)

    def _damage(self, marker):
        files = (file for disk in self.host.disks for file in sorted(disk.path.rglob("*")))
        for file in files:
            if {"postgresql", "run", "trash", _NEIGHBOUR}.isdisjoint(file.parts) and file.is_file():
                with suppress(FileNotFoundError), file.open("r+b") as opened:
                    if (at := opened.read().find(marker)) >= 0:
                        os.pwrite(opened.fileno(), self._chance.randbytes(faults.SECTOR), at)
                        print(f"  in {file}", flush=True)
                        return True
        return False

    def _tier_files(self):
        """Without the owner record, which the original renews."""
        files = (one for one in (self._root / "tier").rglob("*") if "owner" not in str(one))
        return {one: one.read_bytes() for one in files if one.is_file()}

    def _new_host(self, name, disks, **variables):
        usual = {"OBJSTORE_NOTIFY_URLS": self._inbox.url, "OBJSTORE_CACHES_BODIES": "0"}
        host = Host(self._root, name, ADDRESSES[name], disks, usual | variables)
        self._cleanup.callback(lambda: [disk.unmount() for disk in host.disks])
        self._cleanup.callback(host.keep_logs, self._logs)
        self._cleanup.callback(host.kill)
        return host
