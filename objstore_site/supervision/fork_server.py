"""Processes forked from one that has loaded what all of them need.

Loading Django, Celery and the jobs takes a process a second of a core and 60 MB of its own. Here
that happens once. Django is loaded while the servers start, what S3 needs while the database is
prepared, and the rest afterwards.

Here: both ends, `ForkServer` for the runner and `main` for the process itself. Not here: which
processes are started so (`plan`). The gateway and the nodes must outlive the fork server, so the
runner adopts them (`Independent`).

Promise: whatever ends the fork server ends its children, and whatever ends the runner ends it.
"""

from __future__ import annotations

import atexit
import gc
import importlib
import json
import logging
import os
import runpy
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from types import FrameType

from setproctitle import setproctitle

from objstore_core.base import activation
from objstore_site.supervision import adoption
from objstore_site.supervision.interpreter import Interpreter, Process
from objstore_site.system import privileges

# Loaded before anything is forked. None of them starts a thread or opens a connection.
LOADED_FIRST = (
    "objstore_site.processes.django_apps",
    "objstore_site.home.membership",
    "objstore_site.processes.usable",
    "objstore_core.django_helpers.commands",
    "objstore_features.events.targets",
    "objstore_site.startup.copies",
)
_SERVERS = (
    "workers.runtime.dispatcher",
    "storage_nodes.node.daemon",
    "objstore_site.processes.gateway",
    "objstore_site.processes.readiness",
    "objstore_site.processes.safety",
    "objstore_site.processes.worker_pools",
    "objstore_site.s3_asgi",
    "awscrt.checksums",
)
_CELERY = (*_SERVERS, "objstore_site.celery", "workers.runtime.tasks")
LOADED = (
    *LOADED_FIRST,
    *_CELERY,
    "celery.bin.celery",
    "celery.concurrency.prefork",
    "celery.concurrency.thread",
    "celery.worker.consumer",
    "celery.apps.worker",
    "kombu.transport.redis",
    "workers.runtime.scaling",
    "workers.runtime.watchdog",
)
_MOST_BYTES = 64 << 10
_MAX_DESCRIPTORS = 64
_LOAD_REST, _LOAD_SERVERS, _LOAD_CELERY = b"load", b"load servers", b"load celery"
_STAGES = {_LOAD_SERVERS: _SERVERS, _LOAD_CELERY: _CELERY, _LOAD_REST: LOADED}


@dataclass
class Forked:
    """A child of the fork server, asked like a `subprocess.Popen`."""

    pid: int
    _news: socket.socket
    returncode: int | None = None

    def poll(self) -> int | None:
        """Its exit code, or None while it lives."""
        return self._hear(within_s=0)

    def wait(self, timeout: float | None = None) -> int:
        """Its exit code; TimeoutExpired when it lives on for `timeout` seconds."""
        code = self._hear(within_s=timeout)
        if code is None:
            raise subprocess.TimeoutExpired(f"process {self.pid}", timeout or 0)
        return code

    def terminate(self) -> None:
        """SIGTERM, unless it has ended."""
        if self.poll() is None:
            os.kill(self.pid, signal.SIGTERM)

    def descriptors(self) -> list[socket.socket]:
        """The socket that becomes readable when it exits."""
        return [self._news] if self.returncode is None else []

    def _hear(self, *, within_s: float | None) -> int | None:
        if self.returncode is None:
            self._news.settimeout(within_s)
            try:
                told = self._news.recv(_MOST_BYTES)
            except BlockingIOError, TimeoutError:
                return None
            # Nothing: the fork server died, and its children with it.
            self.returncode = int(told) if told else -signal.SIGTERM
            self._news.close()
        return self.returncode


class ForkServer:
    """The runner's end. The process begins when told to or needed, and anew should it have died."""

    def __init__(self, interpreter: Interpreter, log: Path) -> None:
        self._interpreter = interpreter
        self._log = log
        self._process: subprocess.Popen[bytes] | None = None
        self._orders: socket.socket | None = None
        self._wants_rest = False

    def begin(self) -> socket.socket:
        """Let it load; where orders go."""
        if self._orders is None or self._process is None or self._process.poll() is not None:
            self.end()
            self._orders, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
            with theirs:
                command = ["objstore_site.supervision.fork_server"]
                self._process = self._interpreter.start(command, self._log, theirs.fileno())
            if self._wants_rest:
                with suppress(OSError):
                    self._orders.send(_LOAD_REST)
        return self._orders

    def load_servers(self, *, with_celery: bool) -> None:
        """Let it load what the gateway, the nodes and the dispatcher share. This does not wait."""
        with suppress(OSError):  # the next `start` reports that it has died
            self.begin().send(_LOAD_CELERY if with_celery else _LOAD_SERVERS)

    def load_rest(self, *, wait: bool) -> None:
        """Let it load what the workers share. It forks nothing meanwhile."""
        orders, self._wants_rest = self.begin(), True
        ours, theirs = socket.socketpair()
        with ours, suppress(OSError):  # the next `start` reports that it has died
            with theirs:
                socket.send_fds(orders, [_LOAD_REST], [theirs.fileno()])
            if wait:
                ours.recv(1)

    def start(
        self,
        command: Sequence[str],
        log: Path,
        *handover: int,
        sockets: Sequence[socket.socket] = (),
    ) -> Forked:
        """The same as `Interpreter.start`, once everything is loaded.

        Given the descriptor of a `handover` socket, the child waits there to be adopted.
        It finds `sockets` in `activation.sockets`.
        """
        orders = self.begin()
        ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        order = json.dumps(
            {"command": list(command), "log": str(log), "sockets": len(sockets)}
        ).encode()
        passed = [*handover, *(one.fileno() for one in sockets)]
        with theirs, suppress(OSError):  # nobody there: heard at once
            socket.send_fds(orders, [order], [theirs.fileno(), *passed])
        if born := ours.recv(_MOST_BYTES):
            return Forked(int(born), ours)
        assert self._process is not None
        code = self._process.wait()
        with log.open("a") as output:
            output.write(f"Error: the fork server ended with exit code {code}; see {self._log}\n")
        return Forked(self._process.pid, ours, returncode=1)

    def end(self) -> None:
        """End it, and all that was forked from it."""
        if self._orders is not None:
            self._orders.close()
        if self._process is not None:
            self._process.kill()  # the others get SIGTERM, as at the end of any parent
            self._process.wait()
        self._orders = self._process = None


class Independent:
    """Starts one process that shares the fork server's memory, but does not depend on it.

    A restart uses a new interpreter, so that it works whatever state the fork server is in.
    """

    def __init__(self, server: ForkServer, interpreter: Interpreter) -> None:
        self._server: ForkServer | None = server
        self._interpreter = interpreter

    def start(self, command: Sequence[str], log: Path) -> Process:
        """The same as `Interpreter.start`."""
        server, self._server = self._server, None
        if server is not None:
            ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
            with ours:
                with theirs:
                    intermediate = server.start(command, log, theirs.fileno())
                if (adopted := adoption.adopt(intermediate, ours)) is not None:
                    return adopted
        return self._interpreter.start(command, log)


def main() -> None:
    """Load, fork as ordered, and in each child be the program that was asked for."""
    exit_codes: list[int] = []
    atexit.register(_exit_at_once, exit_codes)  # registered first, so it runs last
    _load(LOADED_FIRST)
    command = _fork_as_ordered(socket.socket(fileno=sys.stdin.fileno()))
    if command:
        # As long as the command line of the fork server, at most.
        setproctitle(" ".join(["objstore", *command[1:]]))
        sys.argv[1:] = command[1:]
        try:
            runpy.run_module(command[0], run_name="__main__", alter_sys=True)
        except SystemExit as error:
            code = error.code
            exit_codes.append(code if isinstance(code, int) else int(code is not None))
            raise
        exit_codes.append(0)


def _exit_at_once(exit_codes: list[int]) -> None:
    """Skip the interpreter's teardown, which would copy every shared page only to free it."""
    if exit_codes:
        logging.shutdown()
        with suppress(OSError, ValueError):
            sys.stdout.flush()
            sys.stderr.flush()
        os._exit(exit_codes[0])


def _load(modules: Sequence[str], *, with_handlers: bool = False) -> None:
    # Collections would take time, and leave holes that each child writes into.
    gc.disable()
    for name in modules:
        importlib.import_module(name)
    if with_handlers:
        importlib.import_module("workers.runtime.tasks").load_handlers()
    gc.freeze()
    gc.enable()


def _fork_as_ordered(orders: socket.socket) -> list[str]:
    """Returns in each child, with its command; in the fork server only at the end, with none."""
    news: dict[int, socket.socket] = {}

    def tell_deaths(signum: int, frame: FrameType | None) -> None:
        for pid in list(news):
            try:
                ended, status = os.waitpid(pid, os.WNOHANG)
            except ChildProcessError:  # another signal has interrupted this handler
                continue
            if ended:
                with news.pop(pid) as line, suppress(OSError):
                    line.send(str(os.waitstatus_to_exitcode(status)).encode())

    dying_with_us = privileges.dying_with(os.getpid(), signal.SIGTERM)
    signal.signal(signal.SIGCHLD, tell_deaths)
    # Python would not run the handler of a signal that arrives just before a blocking call.
    woken, wake = os.pipe2(os.O_NONBLOCK)
    signal.set_wakeup_fd(wake, warn_on_full_buffer=False)
    while True:
        while woken in select.select([orders, woken], [], [])[0]:
            os.read(woken, _MOST_BYTES)
        order, lines, _, _ = socket.recv_fds(orders, _MOST_BYTES, _MAX_DESCRIPTORS)
        if not order:
            return []
        if order in _STAGES:
            _load(_STAGES[order], with_handlers=order == _LOAD_REST)
            for waiting in lines:
                os.close(waiting)
            continue
        news_of_it = socket.socket(fileno=lines[0])
        # A child that dies at once is told of after its birth.
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGCHLD})
        pid = os.fork()
        if not pid:
            break
        news[pid] = news_of_it
        for handover in lines[1:]:
            os.close(handover)
        with suppress(OSError):
            news_of_it.send(str(pid).encode())
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGCHLD})
    signal.set_wakeup_fd(-1)
    os.close(woken)
    os.close(wake)
    dying_with_us()
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGCHLD})
    for line in (news_of_it, *news.values()):
        line.close()
    told = json.loads(order)
    _settle(orders, Path(told["log"]))
    for _ in range(told["sockets"]):
        activation.sockets.insert(0, socket.socket(fileno=lines.pop()))
        activation.sockets[0].set_inheritable(False)
    if len(lines) > 1:
        adoption.leave_parent(socket.socket(fileno=lines[1]))
    return list(told["command"])


def _settle(orders: socket.socket, log: Path) -> None:
    """What `Interpreter.start` does for other processes."""
    os.setsid()
    with open(os.devnull, "rb") as nothing, log.open("ab") as output:
        os.dup2(nothing.fileno(), orders.detach())
        os.dup2(output.fileno(), sys.stdout.fileno())
        os.dup2(output.fileno(), sys.stderr.fileno())


if __name__ == "__main__":
    main()
