"""A store that grew onto a subvolume loses each of its disks in turn. Run under `unshare -m`."""

import random
import subprocess

from tests.support.accident_campaign import BUCKET, Round
from tests.support.accident_host import Disks, Server, shell
from tests.support.directories import store_directory
from tests.support.local_store import wait_for

WITHOUT_REDUNDANCY = "SELECT FROM version WHERE storage_policy = 'rep-1'"


def states(store):
    return [state for (state,) in store.sql("SELECT state FROM drive ORDER BY id")]


def restart_with(store, source, place):
    store.stop()
    shell("umount", "--lazy", place)
    shell("mount", "--bind", source, place)
    assert store.start(), store.output


def main():
    with store_directory(on_disk=True) as root:
        disks = Disks(root)
        first, device, spare = (disks.mount_new(root / name) for name in ("a", "device", "spare"))
        second, subvolume, mount_point = root / "b", device / "@data", root / "mount-point"
        shell("mkdir", second, subvolume, mount_point)
        shell("mount", "--bind", subvolume, second)
        store = Server([first], root / "output")
        try:
            assert store.start(), store.output
            store.s3.create_bucket(Bucket=BUCKET)
            store.manage("drive", "add", str(second))
            assert (second / "objstore.keys").exists()
            written = Round(store, "first", random.Random(1))
            written.revoke()
            wait_for(lambda: not store.sql(WITHOUT_REDUNDANCY), "a second copy", within_s=240)

            restart_with(store, mount_point, second)
            assert ("is not mounted" in store.output, list(mount_point.iterdir())) == (True, [])

            restart_with(store, spare, second)
            wait_for(lambda: states(store)[1] == "removed", "the replacement", within_s=240)
            restart_with(store, subvolume, second)
            expected = ["active", "active", "removed"]
            wait_for(lambda: states(store) == expected, "the return", within_s=240)

            store.stop()
            disks.replace(first)
            store.disks.append(second)
            assert store.start(), store.output
            assert (written.failures(), written.works()) == ({}, False)
            wait_for(lambda: any(first.glob("drives/*/*/shards/*/*/*")), "the first disk's refill")
        finally:
            print(store.log.read_text())
            store.stop()
            subprocess.run(["umount", "--lazy", first, second, device, spare], check=False)
    print("survived")


if __name__ == "__main__":
    main()
