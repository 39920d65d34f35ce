"""Runs the built image under bubblewrap, with what a container engine gives it by default."""

import subprocess
import tempfile
from contextlib import suppress

import psutil

from tests.image.build import Image
from tests.support.local_store import wait_for

CAPABILITIES = ("chown", "dac_override", "fowner", "fsetid", "kill", "setgid", "setuid", "setpcap")
MC_READY = ("mc", "ready", "local")


class Container:
    """The command is process 1. The root file system is always read-only."""

    def __init__(self, command, *, volumes, variables, entry=None, user=(0, 0), has_tmp=True):
        self.image, self.user = Image.load(), user
        home = "/root" if user[0] == 0 else "/"
        self.variables = {"HOME": home, **self.image.variables, **variables}
        sandbox = ["bwrap", "--ro-bind", self.image.root, "/", "--dev", "/dev", "--proc", "/proc"]
        for place in ["/dev/shm", "/tmp"] if has_tmp else ["/dev/shm"]:
            sandbox += ["--perms", "1777", "--size", str(64 << 20), "--tmpfs", place]
        for inside, outside in volumes.items():
            self.image.path(inside).mkdir(parents=True, exist_ok=True)
            sandbox += ["--bind", outside, inside]
        sandbox += ["--unshare-pid", "--unshare-ipc", "--as-pid-1", "--chdir", self.image.directory]
        self.command = [*sandbox, *self._as_user(), *(entry or self.image.entry), *command]

    def __enter__(self):
        self.log = tempfile.TemporaryFile("a+", errors="replace")
        self.sandbox = subprocess.Popen(
            self.command,
            env=self.variables,
            stdin=subprocess.DEVNULL,
            stdout=self.log,
            stderr=self.log,
        )
        return self

    def __exit__(self, *error):
        with suppress(psutil.NoSuchProcess):
            for process in self.processes()[:1]:
                process.kill()
        self.sandbox.wait()
        print(self.output())
        self.log.close()

    def processes(self):
        is_running = self.sandbox.poll() is None
        return psutil.Process(self.sandbox.pid).children(recursive=True) if is_running else []

    def output(self):
        self.log.seek(0)
        return self.log.read()

    def execute(self, *command):
        """Like `docker exec`, this does not pass through the entry point."""
        enter = ["nsenter", f"--target={self.processes()[0].pid}", "-m", "-p", "-i", "-r", "-w"]
        return subprocess.run(
            [*enter, *self._as_user(), *command],
            env=self.variables,
            capture_output=True,
            text=True,
            timeout=300,
        )

    def wait_until_healthy(self, check=MC_READY):
        self.wait_for_line("Starting the store")

        def is_healthy():
            assert self.sandbox.poll() is None, self.output()
            return self.execute(*check).returncode == 0

        wait_for(is_healthy, "the health check", within_s=300, tail=self.output)

    def wait_for_line(self, text):
        wait_for(
            lambda: text in self.output() or self.sandbox.poll() is not None, text, within_s=300
        )
        assert text in self.output()

    def stop(self):
        """Like `docker stop`, which signals only process 1."""
        self.processes()[0].terminate()
        return self.sandbox.wait(120)

    def _as_user(self):
        uid, gid = self.user
        limits = ["--inh-caps=-all", f"--bounding-set=-all,+{',+'.join(CAPABILITIES)}"]
        return ["setpriv", *limits, f"--reuid={uid}", f"--regid={gid}", "--clear-groups"]
