"""The gateway's processes: one that listens and watches, and as many that serve.

Here: the listening socket, the workers and their replacement, stopping without breaking requests.
Not here: HTTP on a connection (objstore_api.s3.http.connection), S3 (objstore_api.s3.gateway).

Every worker accepts from the one socket its parent opened, so connections go to whoever is free,
and none is lost while a dead worker is being replaced: at once, but ever later when its successors
die young. A worker whose parent dies stops as well.
"""

from __future__ import annotations

import asyncio
import gc
import importlib
import logging
import os
import signal
import socket
import ssl
import sys
import time
from dataclasses import dataclass
from types import FrameType
from typing import Any, NoReturn

import uvloop

from objstore_api.s3.http.acceptor import Acceptor
from objstore_api.s3.http.connections import PLAIN_BYTES, TLS_BYTES, Connections
from objstore_core.base import activation, backoff, memory_plan
from objstore_core.base.config import Config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import budget, descriptors, malloc
from objstore_core.base.proxies import behind_proxies
from objstore_core.base.tls import server_context
from objstore_site.processes import listeners
from objstore_site.processes.usable import refuse_unusable_sftp
from objstore_site.system import exit_codes, privileges

log = logging.getLogger("objstore.gateway")

# A gateway that is told to stop finishes its requests and hands its segments over within this.
STOP_WITHIN_S = 25
_BROKEN_STOP_S = 5
# A worker that died is replaced at once; one that had replaced it and died young after this, twice
# this, and so on up to the longest. Clients wait meanwhile: shorter than for a whole process.
AGAIN_AFTER_S = 0.2
LONGEST_AGAIN_AFTER_S = 10.0
# Having lived this long, a worker did not die young.
SETTLED_AFTER_S = 5.0
# While somebody is to be replaced later, deaths of others are looked for this often.
_LOOK_EVERY_S = 0.1
# A thread back from the disk waits at most this long for the loop to hand it the interpreter; with
# Python's own 5 ms a durable write was often there long before anybody heard of it.
_TURN_S = 0.0005
# The exit code of a worker that could not start. When none ever could, the gateway ends.
_CANNOT_START = 3
_NO_SERVER = exit_codes.ExitCode.SERVER_UNAVAILABLE
# The exit code of an idle worker of a server that starts on demand. The others follow at once,
# unless a client has come meanwhile; then it is replaced after `SETTLED_AFTER_S`.
_IDLE = 4
# How long the head of a request may take to come.
_HEAD_S = 30.0
_HANDSHAKE_TIMEOUT_S = 10.0
_TRIM_AFTER_S, _IDLE_CPU_SHARE = 15.0, 0.01


@dataclass(frozen=True)
class _Listener:
    """Created before forking, so a worker can start while the certificate files are invalid."""

    tls: ssl.SSLContext | None
    sockets: list[socket.socket]
    idle: activation.IdleTimer | None = None


def serve(config: Config) -> None:
    """Serve S3 until told to stop."""
    s3 = config.s3
    run(config, "objstore_site.s3_asgi", s3.host, s3.port, s3.workers, server_context(config.tls))


def serve_swift(config: Config) -> None:
    """Serve the Swift API until told to stop."""
    swift = config.swift
    if swift.port is None:
        raise ConfigurationError("Set OBJSTORE_SWIFT_PORT to serve the Swift API.")
    host, tls = swift.host or config.s3.host, server_context(config.tls)
    run(config, "objstore_site.swift_asgi", host, swift.port, swift.workers, tls)


def serve_sftp(config: Config) -> None:
    """Serve SFTP until told to stop."""
    sftp = config.sftp
    if sftp.port is None:
        raise ConfigurationError("Set OBJSTORE_SFTP_PORT to serve SFTP.")
    refuse_unusable_sftp(config)
    host = sftp.host or config.s3.host
    run(config, "objstore_site.sftp_app", host, sftp.port, sftp.workers, None)


def run(
    config: Config, module: str, host: str, port: int, workers: int, tls: ssl.SSLContext | None
) -> None:
    """Serve the `app` of a module until told to stop."""
    descriptors.allow_many()
    sockets = activation.sockets or [
        _listen(host, port, config.s3.backlog),
        *listeners.ipv6_sockets(config, port),
    ]
    idle = activation.IdleTimer(config.cluster.idle_s) if activation.sockets else None
    listener = _Listener(tls, sockets, idle)
    # By name: models cannot be imported before Django's registry is filled. Before the workers
    # are forked: they share its memory, and one that is replaced is ready at once.
    application = importlib.import_module(module).app
    gc.collect()
    gc.freeze()
    _Parent(config, listener, application, workers).run()


class _Worker:
    """One worker, and whoever comes after it when it dies. `pid` is 0 while there is none."""

    def __init__(self) -> None:
        self.pid = 0
        self.start_at = 0.0
        self._started_at = 0.0
        self._deaths = 0

    def started(self, pid: int, now: float) -> None:
        """A worker has been started."""
        self.pid = pid
        self._started_at = now

    def has_settled(self, now: float) -> bool:
        """Whether it has lived long enough not to die young."""
        return now - self._started_at >= SETTLED_AFTER_S

    def ended(self, now: float) -> float:
        """The worker died: in how many seconds the next is to be started."""
        self.pid = 0
        if self.has_settled(now):
            self._deaths = 0
        wait = 0.0
        if self._deaths:
            wait = backoff.delay_s(self._deaths, AGAIN_AFTER_S, LONGEST_AGAIN_AFTER_S)
        self._deaths += 1
        self.start_at = now + wait
        return wait


class _Parent:
    """Starts workers and replaces those that die. Where none could ever start, it ends; later, what
    they need is merely away.
    """

    def __init__(self, config: Config, listener: _Listener, application: Any, workers: int) -> None:
        self._config = config
        self._listener = listener
        self._application = application
        self._workers = [_Worker() for _ in range(workers)]
        self._is_stopping = False
        self._has_served = False
        self._status = 0

    def run(self) -> None:
        """Until every worker has ended; their failure to start is ours."""
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, self._stop)
        signal.signal(signal.SIGALRM, self._insist)
        while not self._is_stopping or any(worker.pid for worker in self._workers):
            for worker in self._workers:
                if not worker.pid and worker.start_at <= time.monotonic():
                    self._start(worker)
            pid, status = self._wait()
            for worker in self._workers:
                if pid and worker.pid == pid:
                    self._ended(worker, os.waitstatus_to_exitcode(status))
        sys.exit(self._status)

    def _wait(self) -> tuple[int, int]:
        """The next worker that ended and its status; (0, 0) when one may be due to be started."""
        alive = [worker for worker in self._workers if worker.pid]
        if alive and (self._is_stopping or len(alive) == len(self._workers)):
            return os.wait()
        ended = os.waitpid(-1, os.WNOHANG) if alive else (0, 0)
        if not ended[0]:
            time.sleep(_LOOK_EVERY_S)
        return ended

    def _ended(self, worker: _Worker, code: int) -> None:
        pid, now = worker.pid, time.monotonic()
        if code != _CANNOT_START and worker.has_settled(now):
            self._has_served = True
        wait = worker.ended(now)
        if self._is_stopping:
            return
        is_alone = not any(each.pid for each in self._workers)
        if code == _IDLE:
            worker.start_at = now + SETTLED_AFTER_S
            if is_alone:
                self._stop()
            return
        if code in (_CANNOT_START, _NO_SERVER) and is_alone and not self._has_served:
            self._status = code if code == _NO_SERVER else 1
            self._stop()
            return
        told = {"worker": pid, "code": code, "again_after_s": wait}
        log.error("Gateway worker exited", extra=told)

    def _start(self, worker: _Worker) -> None:
        parent = os.getpid()
        # A signal that came between would find a parent's handler in the child.
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM, signal.SIGINT})
        pid = 0 if self._is_stopping else os.fork()
        if pid == 0 and not self._is_stopping:
            _work(self._config, self._listener, self._application, parent)
        if pid:
            worker.started(pid, time.monotonic())
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGTERM, signal.SIGINT})

    def _stop(self, *_: int | FrameType | None) -> None:
        self._is_stopping = True
        self._tell(signal.SIGTERM)
        # Workers need a moment more than they give their requests.
        signal.alarm(STOP_WITHIN_S + 3)

    def _insist(self, *_: int | FrameType | None) -> None:
        self._tell(signal.SIGKILL)

    def _tell(self, number: signal.Signals) -> None:
        for worker in self._workers:
            try:
                if worker.pid:
                    os.kill(worker.pid, number)
            except ProcessLookupError:
                continue


def _listen(host: str, port: int, backlog: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        return socket.create_server((host, port), family=family, backlog=backlog)
    except OSError as why:
        raise ConfigurationError(
            f"The gateway cannot listen on {host} port {port}: {why.strerror}."
        ) from why


def _work(config: Config, listener: _Listener, application: Any, parent: int) -> NoReturn:
    """The life of a worker process; never returns to its parent's code."""
    code = 1
    try:
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGALRM):
            signal.signal(number, signal.SIG_DFL)
        privileges.dying_with(parent, signal.SIGTERM)()
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGTERM, signal.SIGINT})
        sys.setswitchinterval(_TURN_S)
        code = uvloop.run(_serve(config, listener, application))
    except BaseException:
        log.exception("a gateway worker failed")
    finally:
        logging.shutdown()
        os._exit(code)


async def _release_memory() -> None:
    """Cycles are collected only after a busy period. Health probes do not make a worker busy."""
    was_busy = True
    while True:
        before_s = time.process_time()
        await asyncio.sleep(_TRIM_AFTER_S)
        is_busy = time.process_time() - before_s > _TRIM_AFTER_S * _IDLE_CPU_SHARE
        if was_busy and not is_busy:
            gc.collect()
        malloc.release_freed_buffers()
        was_busy = is_busy


async def _listen_for_http(
    config: Config, listener: _Listener, application: Any
) -> tuple[Connections, list[Acceptor]]:
    budget.current()  # its metrics are there from the start
    connections = Connections(
        behind_proxies(application, config.proxy.trusted),
        keep_alive_s=config.s3.keep_alive_s,
        head_s=min(_HEAD_S, config.s3.keep_alive_s),
        stall_s=config.s3.idle_timeout_s,
        refusing=behind_proxies(application.refuse, config.proxy.trusted),
        limit=memory_plan.transfer_bytes(config) // (TLS_BYTES if listener.tls else PLAIN_BYTES),
    )
    tls: dict[str, Any] = {}
    if listener.tls is not None:
        tls = {
            "ssl": listener.tls,
            "ssl_handshake_timeout": _HANDSHAKE_TIMEOUT_S,
            "ssl_shutdown_timeout": config.s3.idle_timeout_s,
        }
    for sock in listener.sockets:
        sock.listen(config.s3.backlog)
    on_accept = None if listener.idle is None else listener.idle.touch
    return connections, [Acceptor(sock, connections, on_accept, tls) for sock in listener.sockets]


async def _serve(config: Config, listener: _Listener, application: Any) -> int:
    """Open the store, serve its port, close it again; the exit code."""
    told = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, told.set)
    try:
        await application.open(config)
    except ConfigurationError as error:
        log.error("the gateway cannot start: %s", error.message)
        return _CANNOT_START
    except Exception as error:
        log.exception("the gateway cannot start")
        return _NO_SERVER if exit_codes.of(error) is _NO_SERVER else _CANNOT_START
    if hasattr(application, "listen"):  # it has a protocol other than HTTP
        connections, servers = await application.listen(listener.sockets, listener.idle)
    else:
        connections, servers = await _listen_for_http(config, listener, application)
    watching = asyncio.create_task(connections.watch())
    trimming = asyncio.create_task(_release_memory())
    broken = asyncio.create_task(application.wait_until_broken())
    broken.add_done_callback(lambda _: told.set())
    idle = None
    if listener.idle is not None:
        listener.idle.touch()
        closing = listener.idle.close_when_idle(lambda: servers, lambda: bool(connections.open))
        idle = asyncio.create_task(closing)
        idle.add_done_callback(lambda _: told.set())
    await told.wait()
    for server in servers:
        server.close()
    if broken.done():
        # Its requests and its shutdown may hang like its writes, and its successor waits.
        loop.call_later(_BROKEN_STOP_S, os._exit, 1)
        broken.result()
    broken.cancel()
    watching.cancel()
    trimming.cancel()
    if hasattr(application, "end_streams"):
        application.end_streams()
    try:
        await asyncio.wait_for(connections.stop(), STOP_WITHIN_S)
    except TimeoutError:
        log.warning(
            "Shutdown timed out; aborting active requests",
            extra={"connections": len(connections.open)},
        )
    await application.close()
    return _IDLE if idle is not None and idle.done() else 0
