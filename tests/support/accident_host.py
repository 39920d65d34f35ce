"""`objstore server` on disks that are file systems of their own. It needs a mount namespace."""

import fcntl
import os
import struct
import subprocess
import sys
from itertools import count

import pytest

from tests.support.accounts import client_for
from tests.support.local_store import SMALL, LocalStore, wait_for

USER, PASSWORD = "keeper", "a-long-password"
_XFS_SHUT_DOWN = 0x8004587D
_STARTED = ("objstore is ready", "The store takes no writes", "refuses requests", "no requests")


def shell(*words):
    subprocess.run(list(map(str, words)), check=True, stdout=subprocess.DEVNULL)


class Server(LocalStore):
    """Only ever started with the same command line, apart from the paths of moved disks."""

    def __init__(self, disks, log, settings=SMALL):
        root = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD}
        super().__init__(disks[0], settings | root)
        self.disks, self.log, self.output = disks, log, ""
        self.s3 = self.client(USER, PASSWORD)

    def client(self, user, password):
        once = {"total_max_attempts": 1}
        return client_for(f"http://127.0.0.1:{self._ports[0]}", user, password, retries=once)

    def start(self):
        """Returns whether it runs. `output` is what this start printed."""
        command = [*self.manage_command, "server", *self.disks]
        command += [f"--address=127.0.0.1:{self._ports[0]}"]
        command += [f"--console-address=127.0.0.1:{self._ports[1]}"]
        with self.log.open("a") as log:
            offset = log.tell()
            self._runner = subprocess.Popen(
                command, cwd=self.directory, env=self.environment(), stdout=log, stderr=log
            )

        def has_started():
            has_ended = not self.has_runner()
            self.output = self.log.read_bytes()[offset:].decode()
            return has_ended or any(text in self.output for text in _STARTED)

        wait_for(has_started, "the start", within_s=300, tail=self.log.read_text)
        if home := self.output.partition("Starting the store in ")[2].partition("\n")[0]:
            self.home = type(self.home)(home)
        return self.has_runner()


class Disks:
    def __init__(self, root):
        self._images = (root / f"image{number}" for number in count())
        self._frozen = []

    def mount_new(self, place):
        image = next(self._images)
        place.mkdir(parents=True, exist_ok=True)
        shell("truncate", "-s", "4G", image)
        shell("mkfs.xfs", "-q", image)
        shell("mount", "-o", "loop", image, place)
        image.unlink()
        return place

    def replace(self, place):
        shell("umount", "--lazy", place)
        self.mount_new(place)

    def fail(self, place):
        """Every call fails with EIO from now on."""
        descriptor = os.open(place, os.O_RDONLY)
        assert os.path.ismount(place)
        fcntl.ioctl(descriptor, _XFS_SHUT_DOWN, struct.pack("I", 0))
        os.close(descriptor)

    def freeze(self, place):
        assert os.path.ismount(place)
        self._frozen.append(place)
        shell("fsfreeze", "--freeze", place)

    def thaw(self):
        while self._frozen:
            shell("fsfreeze", "--unfreeze", self._frozen.pop())


def require_mounts():
    may_mount = subprocess.run(["unshare", "--mount", "true"], check=False).returncode == 0
    if not (may_mount and os.path.exists("/dev/loop-control")):
        pytest.skip("needs the right to mount file systems")


def in_mount_namespace(module, *arguments):
    """Run a module with mounts of its own, and return its last line."""
    done = subprocess.run(
        ["unshare", "--mount", sys.executable, "-m", module, *map(str, arguments)],
        env=os.environ | {"PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.strip().rpartition("\n")[2]
