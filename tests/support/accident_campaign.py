"""One or two everyday accidents hit a store, and then only its start command is repeated.

`python -m tests.support.accident_campaign SEED [DISKS ACCIDENT[:DISK] ...]`, under `unshare -m`.
"""

import json
import os
import random
import shutil
import subprocess
import sys
import zipfile

from botocore.exceptions import ClientError

from tests.support.accident_host import Disks, Server, shell
from tests.support.directories import store_directory
from tests.support.local_store import wait_for

BUCKET = "files"
SIZES = (10, 3000, 100_000, 300_000, 900_000, 5 << 20)
# In the order in which they are applied. A store goes back in time in at most one way.
GOING_BACK = ("database_reverted", "copied_drives_first", "copied_database_first")
OF_THE_STORE = ("killed", *GOING_BACK, "copy_tried", "zipped", "moved", "no_database", "no_wal")
OF_A_DISK = ("replaced", "failing", "unmounted", "read_only", "hanging")
LOSSES_SURVIVED = {1: 0, 2: 1, 4: 2}


def plan_of(seed):
    """The number of disks, and each accident with the index of its disk."""
    chance, kinds = random.Random(f"accidents {seed}"), OF_THE_STORE + OF_A_DISK
    while True:
        disks, first = chance.choice((1, 2, 4)), kinds[seed % len(kinds)]
        others = [one for one in OF_THE_STORE if one != first] + [*OF_A_DISK]
        names = [first, *chance.sample(others, 1 if seed % 5 else 0)]
        plan = [(name, chance.randrange(disks)) for name in sorted(names, key=kinds.index)]
        hit = [disk for name, disk in plan if name in OF_A_DISK]
        # A running store does not survive these on its home's disk either.
        is_fatal = any(name in ("read_only", "hanging") and not disk for name, disk in plan)
        is_survivable = len(set(hit)) == len(hit) <= LOSSES_SURVIVED[disks] and not is_fatal
        if is_survivable and len(set(names) & set(GOING_BACK)) < 2:
            return disks, plan


def error_of(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return ""


class Round:
    """Writes, a delete and a revocation, all acknowledged."""

    def __init__(self, store, name, chance):
        self.store, self.deleted = store, f"{name}/deleted"
        self.bodies = {f"{name}/{size}": chance.randbytes(size) for size in SIZES}
        self.key = store.manage_json("key", "create", "--tenant", "default")
        store.s3.put_object(Bucket=BUCKET, Key=self.deleted, Body=chance.randbytes(200_000))
        for index, (key, body) in enumerate(self.bodies.items()):
            encryption = {"ServerSideEncryption": "AES256"} if index % 2 else {}
            store.s3.put_object(Bucket=BUCKET, Key=key, Body=body, **encryption)

    def revoke(self):
        self.store.s3.delete_object(Bucket=BUCKET, Key=self.deleted)
        self.store.manage("key", "delete", self.key["access_key"])

    def works(self):
        client = self.store.client(self.key["access_key"], self.key["secret_key"])
        return error_of(client.list_buckets) != "InvalidAccessKeyId"

    def failures(self):
        def compare(key):
            found = self.store.s3.get_object(Bucket=BUCKET, Key=key)["Body"].read()
            assert found == self.bodies[key], key

        return {key: code for key in self.bodies if (code := error_of(compare, key=key))}


class Campaign:
    def __init__(self, root, seed, disks, plan):
        self.root, self.plan, self.chance = root, plan, random.Random(seed)
        self.names, self.disks = {name for name, _ in plan}, Disks(root)
        places = [self.disks.mount_new(root / "live" / f"disk{n}") for n in range(disks)]
        self.store = Server(places, root / "output")
        self.loses_database = bool(self.names & {"no_database", "no_wal"}) or any(
            name in OF_A_DISK and not disk for name, disk in plan
        )

    def run(self):
        store = self.store
        assert store.start(), store.output
        store.s3.create_bucket(Bucket=BUCKET)
        first = Round(store, "first", self.chance)
        store.manage("flush_journal")
        self._copy_live(drives="copied_drives_first" in self.names)
        first.revoke()
        second = Round(store, "second", self.chance)
        store.manage("jobs", "run", "compact", "--wait")
        store.manage("flush_journal")
        if "database_reverted" not in self.names:
            self._copy_live(drives="copied_drives_first" not in self.names)
        last = Round(store, "last", self.chance)
        store.kill_everything() if "killed" in self.names else store.stop()
        for name, disk in self.plan:
            getattr(self, name)(store.disks[disk])
        assert store.start(), store.output
        self._check(first, second, last)

    def _check(self, first, second, last):
        store, names = self.store, self.names
        has_old_drives = "copied_drives_first" in names
        lacks_last = names & set(GOING_BACK[1:]) or (
            "killed" in names and (self.loses_database or "database_reverted" in names)
        )
        lost = []
        for one, may_lack in ((first, False), (second, has_old_drives), (last, lacks_last)):
            failures = one.failures()
            assert may_lack or not failures, failures
            lost += [key for key, code in failures.items() if code != "NoSuchKey"]
        assert all(f"{BUCKET}/{key}" in store.output for key in lost), lost
        if not (has_old_drives and self.loses_database):
            assert (first.works(), second.works()) == (False, True)
            assert error_of(store.s3.head_object, Bucket=BUCKET, Key=first.deleted) == "404"
        self._check_status(has_lost=bool(lost))

    def _check_status(self, *, has_lost):
        store, found = self.store, {}
        down = [store.disks[disk] for name, disk in self.plan if name in OF_A_DISK[1:]]
        down = [one for one in down if not store.home.is_relative_to(one)]
        is_writable = len(store.disks) != 2 or not down

        def is_true():
            found.update(json.loads(store.command("status", "--json").stdout))
            text = " ".join(one["problem"] for one in found["problems"])
            states = ("degraded",) if down else ("healthy", "warning")
            return (
                found["state"] in (("unavailable",) if has_lost or not is_writable else states)
                and all(
                    (f"{one}/" in text) == (one in down)
                    for one in store.disks
                    if one in down or not (down or has_lost)
                )
                and ("cannot be read:" in text or "cannot be read now" in text) >= has_lost
                and "keys are only" not in text
            )

        if is_writable:
            wait_for(
                lambda: not error_of(store.s3.put_object, Bucket=BUCKET, Key="new", Body=b"x"),
                "a write",
            )
        wait_for(is_true, "a true status", within_s=150, tail=lambda: json.dumps(found, indent=1))
        for name, disk in self.plan:
            if name == "unmounted" and disk:
                assert not any(store.disks[disk].iterdir())
            if name == "replaced":
                wait_for(lambda disk=disk: any(store.disks[disk].glob("*/shards/*/*/*")), "shards")

    def _copy_live(self, *, drives):
        """Files vanish meanwhile, which `cp` reports."""
        for disk in self.store.disks if self.names & set(GOING_BACK) else ():
            target = self.root / "backup" / disk.name
            target.mkdir(parents=True, exist_ok=True)
            for entry in disk.iterdir():
                if drives == (entry.name in ("drives", "objstore-drive")):
                    subprocess.run(["cp", "-a", entry, target], capture_output=True, check=False)

    def _restore(self, _):
        for disk in self.store.disks:
            for entry in (self.root / "backup" / disk.name).iterdir():
                shell("rm", "-rf", disk / entry.name)
                shell("cp", "-a", entry, disk)

    database_reverted = copied_drives_first = copied_database_first = _restore

    def killed(self, _):
        assert not self.store.has_runner()

    def copy_tried(self, _):
        shell("cp", "-a", self.root / "live", self.root / "trial")
        trial = Server(sorted((self.root / "trial").iterdir()), self.root / "trial-output")
        try:
            assert trial.start(), trial.output
            trial.s3.delete_object(Bucket=BUCKET, Key=f"first/{SIZES[-1]}")
        finally:
            trial.stop()

    def zipped(self, _):
        """Regular files only: no empty directory, owner, mode or time survives."""
        for disk in self.store.disks:
            with zipfile.ZipFile(self.root / "disk.zip", "w", strict_timestamps=False) as archive:
                for file in filter(os.path.isfile, disk.rglob("*")):
                    archive.write(file, file.relative_to(disk))
                self.disks.replace(disk)
                archive.extractall(disk)

    def moved(self, _):
        store, new = self.store, self.root / "elsewhere"
        store.home = new / store.home.relative_to(self.root / "live")
        for index, disk in enumerate(store.disks):
            store.disks[index] = new / disk.name
            store.disks[index].mkdir(parents=True)
            shell("mount", "--move", disk, store.disks[index])

    def no_database(self, _):
        shutil.rmtree(self.store.home / "postgresql")

    def no_wal(self, _):
        for file in self.store.home.glob("postgresql/pg_wal/0*"):
            file.unlink()

    def replaced(self, disk):
        self.disks.replace(disk)

    def failing(self, disk):
        self.disks.fail(disk)

    def hanging(self, disk):
        self.disks.freeze(disk)

    def read_only(self, disk):
        shell("mount", "-o", "remount,ro", disk)

    def unmounted(self, disk):
        """The home's disk must be waited for, so that one is then replaced."""
        shell("umount", "--lazy", disk)
        if self.store.home.is_relative_to(disk):
            assert not self.store.start(), self.store.output
            assert ("Mount" in self.store.output, list(disk.iterdir())) == (True, [])
            self.disks.mount_new(disk)


def main(seed, disks=None, *accidents):
    given = [(name, int(disk or 0)) for name, _, disk in (one.partition(":") for one in accidents)]
    disks, plan = (int(disks), given) if given else plan_of(int(seed))
    named = [f"{name}:{disk}" if name in OF_A_DISK else name for name, disk in plan]
    print(f"{disks} disks: {' '.join(named)}", flush=True)
    with store_directory(on_disk=True) as root:
        campaign = Campaign(root, seed, disks, plan)
        try:
            campaign.run()
        except BaseException:
            print(campaign.store.log_tail(), campaign.store.output, flush=True)
            raise
        finally:
            campaign.disks.thaw()
            campaign.store.discard()
            subprocess.run(["umount", "--lazy", "--quiet", *campaign.store.disks], check=False)


if __name__ == "__main__":
    main(*sys.argv[1:])
