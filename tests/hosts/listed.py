"""Listed hosts with ext4 disks of their own. It needs root, and mount and network namespaces."""

import json
import os
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil
import urllib3

from tests.support.accident_host import PASSWORD, USER, shell
from tests.support.accounts import client_for
from tests.support.local_store import wait_for


class Disk:
    def __init__(self, path, size="30G"):
        self.path, self.image, self.size = path, path.with_suffix(".img"), size
        self.snapshot = path.with_suffix(".snapshot")
        path.mkdir(parents=True)
        self._format()
        self._mount()

    def wipe(self):
        with self._unmounted():
            self._format()

    def take_snapshot(self):
        with self.frozen():
            shell("cp", "--sparse=always", self.image, self.snapshot)

    def roll_back(self):
        with self._unmounted():
            self.snapshot.rename(self.image)

    def make_read_only(self):
        """As the kernel does after an error, although files are open."""
        device = self.path.stat().st_dev
        name = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}").resolve().name
        Path("/sys/fs/ext4", name, "trigger_fs_error").write_text("campaign")

    def check(self):
        with self._unmounted():
            subprocess.run(["e2fsck", "-fy", self.image], capture_output=True, check=False)

    @contextmanager
    def frozen(self):
        shell("fsfreeze", "--freeze", self.path)
        try:
            yield
        finally:
            shell("fsfreeze", "--unfreeze", self.path)

    @contextmanager
    def full(self):
        """ext4 keeps what a failed allocation has got."""
        with (file := self.path / "neighbour").open("wb") as opened, suppress(OSError):
            os.posix_fallocate(opened.fileno(), 0, 1 << 40)
        yield
        file.unlink()

    def unmount(self):
        command = ["umount", self.path]
        wait_for(lambda: not subprocess.call(command, stderr=subprocess.DEVNULL), "the unmount")

    @contextmanager
    def _unmounted(self):
        self.unmount()
        yield
        self._mount()

    def _format(self):
        self.image.unlink(missing_ok=True)
        shell("mkfs.ext4", "-q", "-m0", "-Jsize=16", "-eremount-ro", self.image, self.size)

    def _mount(self):
        shell("mount", "-o", "loop,discard,noinit_itable", self.image, self.path)


class Host:
    """It is only ever started with the same command. The first of its `disks` has the home."""

    disk_size = "30G"

    def __init__(self, root, name, ip, urls, names):
        self.name, self.ip, self.log = name, ip, root / f"{name}.log"
        self.disks = [Disk(root / name / one, self.disk_size) for one in names]
        self.home = self.disks[0].path / "objstore-home"
        self._words = ["server", f"--address={name}:9000", f"--console-address={name}:9001"]
        self.volumes, self._process = urls, None
        self._environment = {
            "PATH": os.environ["PATH"],
            "MINIO_ROOT_USER": USER,
            "MINIO_ROOT_PASSWORD": PASSWORD,
            "CAMPAIGN_HOST": str(self.home),
            **({"OBJSTORE_HOME": str(self.home)} if "system" in names else {}),
            "OBJSTORE_METRICS_HOST": name,
            "OBJSTORE_NODES_DESCRIPTORS": "false",  # separate machines could pass none
        }
        self.s3 = client_for(f"http://{name}:9000", USER, PASSWORD, retries={"max_attempts": 1})

    @property
    def is_running(self):
        return self._process is not None and self._process.poll() is None

    def start(self):
        if not self.is_running:
            with self.log.open("a") as log:
                self._process = subprocess.Popen(
                    [sys.executable, "manage.py", *self._words, *self.volumes],
                    env=self._environment,
                    stdout=log,
                    stderr=log,
                )

    def processes(self):
        """All inherit the home's name, apart from those that have changed their title."""
        found, names = set(), {str(self.home), self._environment["CAMPAIGN_HOST"]}
        for process in psutil.process_iter():
            with suppress(psutil.Error):
                is_inside = Path(process.cwd()).is_relative_to(self.home)
                if is_inside or not names.isdisjoint(process.environ().values()):
                    found |= {process, *process.children(recursive=True)}
        return found

    def signal(self, number):
        for process in self.processes():
            with suppress(psutil.Error):
                process.send_signal(number)

    def kill(self):
        self.signal(signal.SIGSTOP)
        self.signal(signal.SIGKILL)
        if self._process:
            self._process.wait()

    def is_ready(self):
        with suppress(urllib3.exceptions.HTTPError):
            url = f"http://{self.name}:9000/ready"
            return urllib3.request("GET", url, timeout=5, retries=False).status == 200
        return False

    def ask(self, *words):
        """A command's JSON, or else its error."""
        command = [sys.executable, "manage.py", *words, "--json", f"--home={self.home}"]
        done = subprocess.run(
            command,
            env=self._environment,
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
            start_new_session=True,  # a niced command would starve beside our other processes
        )
        return json.loads(done.stdout) if done.stdout.strip() else {"error": done.stderr}


class Cluster:
    def __init__(self, root, has_system_disk=True):
        names, self._names_file = ("h1", "h2", "h3"), root / "hosts"
        urls = [f"http://{name}{root}/{name}/d{{1...2}}" for name in names]
        disks = ("system", "d1", "d2") if has_system_disk else ("d1", "d2")
        self.hosts = [Host(root, name, f"127.0.2.{name[1]}", urls, disks) for name in names]
        self.publish_names()
        shell("mount", "--bind", self._names_file, "/etc/hosts")
        shell("ip", "link", "set", "lo", "up")

    def publish_names(self):
        lines = ["127.0.0.1 localhost", *(f"{one.ip} {one.name}" for one in self.hosts)]
        self._names_file.write_text("\n".join(lines) + "\n")

    def close(self):
        shell("umount", "--lazy", "/etc/hosts")
        for host in self.hosts:
            host.kill()
        for disk in (disk for host in self.hosts for disk in host.disks):
            disk.unmount()
