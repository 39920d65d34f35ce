"""`make run-cluster`: three hosts on loopback addresses, set up with the usual commands."""

from __future__ import annotations

import argparse
import ipaddress
import queue
import shlex
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import psutil
import urllib3

from objstore_core.base.config import environment
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.isolation import python_command
from objstore_site.failover.reports import read_view
from objstore_site.home import membership
from objstore_site.supervision.terminal import Terminal
from objstore_site.system import marks
from objstore_site.system.complaint import Complaint

_HOSTS, _DRIVES = 3, 2
_S3_PORT, _CONSOLE_PORT = 9000, 9001
_USAGE = "Type `kill N`, `stop N` or `start N`, where N is 1, 2 or 3, or `members`."


class Interrupted(Exception):
    """A signal asked for the cluster to stop."""


class Host:
    """One host, with its own address, zone, home and drives."""

    def __init__(self, root: Path, number: int, address: str) -> None:
        self.label, self.zone = f"host {number}", f"zone-{number}"
        self.directory = root / f"host{number}"
        self.home, self.log = self.directory / "home", self.directory / "run.log"
        self.drives = [self.directory / f"disk{n}" for n in range(1, _DRIVES + 1)]
        known = membership.read(self.home)
        self.address = known.address if known else address
        self.endpoint = f"http://{self.address}:{_S3_PORT}"
        self._process: subprocess.Popen[bytes] | None = None
        # An inherited setting could give the hosts the same database or drives.
        self._environment = {
            variable: value
            for variable, value in environment().items()
            if not variable.startswith(("OBJSTORE_", "DATABASE_URL", "REDIS_URL"))
        } | {"OBJSTORE_HOME": str(self.home)}

    @property
    def is_set_up(self) -> bool:
        return membership.read(self.home) is not None

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def cluster(self, *words: str | Path) -> str:
        """Run `objstore cluster ...` on this host, and return its output."""
        done = subprocess.run(
            [*python_command("objstore_site.manage"), "cluster", *map(str, words)],
            env=self._environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
            start_new_session=True,
        )
        if done.returncode:
            raise Complaint(f"`cluster {words[0]}` failed on {self.label}: {done.stderr.strip()}")
        return done.stdout.strip()

    def set_up(self, inviting: Host | None) -> None:
        """Found the cluster, or join that of `inviting`."""
        for drive in self.drives:
            drive.mkdir(parents=True, exist_ok=True)
        place = ("--address", self.address, "--zone", self.zone)
        if inviting is None:
            self.cluster("init", *place)
        else:
            self.cluster("join", inviting.cluster("token"), *place, *self.drives)

    def start(self) -> None:
        settings = [f"{role}.host={self.address}" for role in ("s3", "console", "metrics")]
        # Separate hosts could not pass file descriptors to each other.
        settings += ["nodes.descriptors=false", "s3.workers=1", "jobs.workers=1"]
        flags = [word for setting in settings for word in ("--set", setting)]
        drives = [] if membership.has_joined(self.home) else map(str, self.drives)
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(
                [*python_command("objstore_site.local"), *flags, *drives],
                env=self._environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def require_running(self) -> None:
        if not self.is_running:
            last = self.log.read_text(errors="replace").strip().rpartition("\n")[2]
            raise Complaint(f"The start of {self.label} failed; see {self.log}.\n{last}")

    def is_ready(self) -> bool:
        try:
            answer = urllib3.request("GET", f"{self.endpoint}/ready", timeout=5, retries=False)
        except urllib3.exceptions.HTTPError:
            return False
        # The port could also be that of another cluster at the same address.
        return answer.status == 200 and read_view(self.home) is not None

    def can_fail_over(self) -> bool:
        view = read_view(self.home)
        return self.is_ready() and bool(view and view.primary and not view.roster.anchor)

    def terminate(self) -> None:
        if self._process is not None:
            self._process.terminate()

    def wait(self) -> None:
        if self._process is not None:
            self._process.wait()

    def kill(self) -> None:
        """End every process of the host without warning."""
        if self._process is not None:
            processes = marks.marked(self.home)
            self._process.kill()
            for process in processes:
                with suppress(psutil.NoSuchProcess):
                    process.kill()
            self.wait()


class LocalCluster:
    def __init__(self, root: Path, first: ipaddress.IPv4Address, stopping: threading.Event) -> None:
        self._hosts = [Host(root, n + 1, str(first + n)) for n in range(_HOSTS)]
        self._stopping, self._terminal = stopping, Terminal()

    def run(self) -> None:
        try:
            with suppress(Interrupted):
                self._start()
                self._describe()
                self._serve()
        finally:
            for host in self._hosts:
                host.terminate()
            for host in self._hosts:
                host.wait()

    def _start(self) -> None:
        first = self._hosts[0]
        self._terminal.say(f"Starting three hosts in {first.directory.parent}")
        # No host of an existing cluster becomes ready alone.
        for host in self._hosts:
            if host.is_set_up:
                host.start()
        for host in self._hosts:
            if not host.is_set_up:
                host.set_up(None if host is first else first)
                host.start()
            self._wait_for(host.is_ready)
            self._terminal.step(host.label, f"ready; its output is in {host.log}")
        self._wait_for(first.can_fail_over)
        self._terminal.step("database", "has two standbys")

    def _wait_for(self, condition: Callable[[], bool]) -> None:
        while not condition():
            for host in self._hosts:
                if host.is_set_up:
                    host.require_running()
            if self._stopping.wait(0.5):
                raise Interrupted

    def _describe(self) -> None:
        first, second = self._hosts[:2]
        keys = shlex.quote(str(first.home / "credentials.json"))
        places = "\n".join(
            f"  {host.label}   S3 {host.endpoint}   console http://{host.address}:{_CONSOLE_PORT}/"
            for host in self._hosts
        )
        self._terminal.say(
            f"""
{places}

The access key and the console's password are in {keys}. Try, in another terminal:

  export AWS_ACCESS_KEY_ID=$(jq -r .access_key {keys})
  export AWS_SECRET_ACCESS_KEY=$(jq -r .secret_key {keys})
  .venv/bin/aws --endpoint-url {second.endpoint} s3 mb s3://photos
  .venv/bin/python manage.py --home {shlex.quote(str(second.home))} cluster status

To try a failover, wait until that status says that the service survives the loss of a host.
Then type `members` here to find the primary, `kill 1` if it is on host 1, and use another host.
`start 1` brings it back, and `stop 1` shuts it down cleanly.
Ctrl-C stops all hosts; the next start continues with the same data.
"""
        )

    def _serve(self) -> None:
        lines: queue.Queue[str] = queue.Queue(maxsize=16)
        threading.Thread(target=_read_lines, args=(lines,), daemon=True).start()
        running = set(self._hosts)
        while not self._stopping.is_set():
            with suppress(queue.Empty):
                try:
                    self._obey(lines.get(timeout=0.5).lower().split())
                except Complaint as error:
                    self._terminal.complain(str(error))
            before, running = running, {host for host in self._hosts if host.is_running}
            for host in before - running:
                number = self._hosts.index(host) + 1
                self._terminal.step(host.label, f"is down; `start {number}` starts it again")

    def _obey(self, words: list[str]) -> None:
        match words:
            case []:
                pass
            case ["members"]:
                asked = next((host for host in self._hosts if host.is_running), self._hosts[0])
                self._terminal.say(asked.cluster("members"))
            case ["kill" | "stop" | "start" as verb, "1" | "2" | "3" as number]:
                host = self._hosts[int(number) - 1]
                if host.is_running == (verb == "start"):
                    state = "already running" if host.is_running else "not running"
                    raise Complaint(f"Host {number} is {state}.")
                {"kill": host.kill, "stop": host.terminate, "start": host.start}[verb]()
                if verb == "start":
                    self._terminal.step(host.label, "is starting")
            case _:
                raise Complaint(_USAGE)


def _read_lines(lines: queue.Queue[str]) -> None:
    # Unbuffered: a daemon thread that holds the lock of `sys.stdin` aborts the interpreter's exit.
    with suppress(OSError), open(0, "rb", buffering=0, closefd=False) as typed:
        for line in typed:
            lines.put(line.decode(errors="replace"))


def _loopback(text: str) -> ipaddress.IPv4Address:
    with suppress(ValueError):
        address = ipaddress.IPv4Address(text.strip())
        if address.is_loopback and (address + _HOSTS).is_loopback:
            return address
    raise argparse.ArgumentTypeError(f"not a loopback address such as 127.0.9.1: {text}")


def main() -> int:
    parser = argparse.ArgumentParser(prog="make run-cluster", description=__doc__)
    parser.add_argument("--home", type=Path, default=Path("var-cluster"), help="Holds the hosts.")
    parser.add_argument(
        "--address",
        type=_loopback,
        default="127.0.9.1",
        help="The first of three addresses. Existing hosts keep theirs.",
    )
    arguments = parser.parse_args()
    stopping = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: stopping.set())
    # Reading the terminal must not suspend a run in the background.
    signal.signal(signal.SIGTTIN, signal.SIG_IGN)
    try:
        LocalCluster(arguments.home.resolve(), arguments.address, stopping).run()
    except (Complaint, ConfigurationError, OSError) as error:
        Terminal().complain(str(error))
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
