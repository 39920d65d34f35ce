"""Disks fail, are swapped and come late, and nobody restarts the store. Run under `unshare -m`."""

import random
import subprocess

from tests.support.accident_campaign import BUCKET, Round
from tests.support.accident_host import Disks, Server, shell
from tests.support.directories import store_directory
from tests.support.local_store import wait_for


def wait_for_restart(store, act):
    def starts():
        return store.log.read_text().count("objstore is ready")

    before = starts()
    act()
    wait_for(lambda: starts() > before or not store.has_runner(), "the restart", within_s=240)


def drives_come_late_to_a_reverted_home(store, written, root):
    store.stop()
    shell("cp", "-a", store.home, root / "snapshot")
    assert store.start()
    written.revoke()
    store.stop()
    shell("rm", "-r", store.home)
    shell("cp", "-a", root / "snapshot", store.home)
    drives = [disk / "objstore-drive" for disk in store.disks]
    for drive in drives:
        shell("mount", "-t", "tmpfs", "-o", "ro", "hidden", drive)
    assert store.start()
    assert "None of the store's drives" in store.command("status").stdout
    wait_for_restart(store, lambda: shell("umount", "--lazy", *drives))


def main():
    with store_directory(on_disk=True) as root:
        disks = Disks(root)
        store = Server([disks.mount_new(root / f"disk{n}") for n in range(4)], root / "output")
        try:
            assert store.start()
            store.s3.create_bucket(Bucket=BUCKET)
            written = Round(store, "first", random.Random(1))
            drives_come_late_to_a_reverted_home(store, written, root)
            assert (written.failures(), written.works()) == ({}, False)
            shell("umount", "--lazy", store.disks[3])
            wait_for(lambda: not store.command("drive", "remove", "4").returncode, "the removal")
            disks.mount_new(store.disks[3])
            wait_for(lambda: any(store.disks[3].glob("*/shards/*/*/*")), "shards")
            store.manage("flush_journal")
            wait_for_restart(store, lambda: disks.fail(store.disks[0]))
            store.home = store.disks[1] / "objstore-home"
            assert (written.failures(), written.works()) == ({}, False)
        finally:
            print(store.log.read_text())
            store.stop()
            subprocess.run(["umount", "--lazy", "--quiet", *store.disks], check=False)
    print("followed")


if __name__ == "__main__":
    main()
