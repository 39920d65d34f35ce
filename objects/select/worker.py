"""The worker process, which runs one query at a time until its socket is closed."""

from __future__ import annotations

import math
import os
import pickle
import resource
import signal
import socket
from dataclasses import astuple

from objects.select.engine import Execution
from objects.select.events import Progress, Records
from objects.select.protocol import COUNTERS, HEADER, RANGE, Kind
from objstore_core.base import errors

# Requests for objects come before queries when the cores are busy.
_NICENESS = 5
# The server enforces the time limit. The alarm ends a worker whose server has been killed.
_ALARM_AFTER_LIMIT_S = 5
# Thread pools and allocators that reserve memory ahead of use would exhaust the limit.
_LIBRARY_SETTINGS = {
    "ARROW_DEFAULT_MEMORY_POOL": "system",
    "OMP_NUM_THREADS": "1",
    "OPENBLAS_NUM_THREADS": "1",
}


class _Server:
    """The worker's end of the socket. It exits when the server has gone."""

    def __init__(self, descriptor: int) -> None:
        self._socket = socket.socket(fileno=descriptor)
        self._input = self._socket.makefile("rb")

    def receive(self) -> bytes:
        _, length = HEADER.unpack(self._read(HEADER.size))
        return self._read(length)

    def send(self, kind: Kind, payload: bytes) -> None:
        try:
            self._socket.sendall(HEADER.pack(kind, len(payload)) + payload)
        except OSError:
            os._exit(0)

    def fetch(self, start: int, stop: int) -> bytes:
        self.send(Kind.READ, RANGE.pack(start, stop))
        return self.receive()

    def emit(self, event: Records | Progress) -> None:
        if isinstance(event, Records):
            self.send(Kind.RECORDS, event.data)
        else:
            self.send(Kind.PROGRESS, COUNTERS.pack(*astuple(event)))

    def _read(self, length: int) -> bytes:
        try:
            data = self._input.read(length)
        except OSError:
            os._exit(0)
        if len(data) < length:
            os._exit(0)
        return data


def serve(descriptor: int, memory_bytes: int) -> None:
    """An unexpected exception ends the process, and its traceback goes to the server's log."""
    os.nice(_NICENESS)
    os.environ.update(_LIBRARY_SETTINGS)  # noqa: TID251
    _lower_limit(resource.RLIMIT_DATA, memory_bytes)
    _lower_limit(resource.RLIMIT_CORE, 0)  # a core file would hold plaintext
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    server = _Server(descriptor)
    while True:
        request, size, timeout_s = pickle.loads(server.receive())
        signal.alarm(math.ceil(timeout_s) + _ALARM_AFTER_LIMIT_S)
        outcome = _run(Execution(request, size, server.fetch, server.emit))
        signal.alarm(0)
        server.send(*outcome)


def _lower_limit(kind: int, limit: int) -> None:
    _, ceiling = resource.getrlimit(kind)
    if ceiling != resource.RLIM_INFINITY:
        limit = min(limit, ceiling)
    resource.setrlimit(kind, (limit, limit))


def _run(execution: Execution) -> tuple[Kind, bytes]:
    try:
        return Kind.DONE, COUNTERS.pack(*astuple(execution.run()))
    except errors.StoreError as error:
        code, message = error.code, error.message
    except MemoryError:
        code, message = errors.QueryMemoryExceeded.code, errors.QueryMemoryExceeded.says
    return Kind.FAILED, f"{code} {message:.2000}".encode(errors="replace")
