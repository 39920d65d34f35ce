"""Fetches the metrics of other homes, such as containers, that share no directory with this one."""

from __future__ import annotations

import logging
import socket
import threading
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from typing import Any
from urllib.parse import urlsplit

import orjson

log = logging.getLogger("core.observability.peers")

Rows = dict[str, list[Any]]

PATH = "/metrics.json"
DEFAULT_PORT = 9091
TIMEOUT_S = 2
_MAX_BYTES = 32 << 20
_MAX_REMEMBERED = 1000


class Peers:
    """Remembers each home's last answer, so that counters do not fall while one is away."""

    def __init__(self) -> None:
        self._last: dict[str, Rows] = {}
        self._lock = threading.Lock()

    def collect(self, names: Sequence[str]) -> list[tuple[str, Rows, bool]]:
        """Each home's id and rows, and whether it answered now. A name may have many addresses."""
        with self._lock, ThreadPoolExecutor(16) as pool:
            addresses = {address for found in pool.map(_resolve, names) for address in found}
            answers = dict(filter(None, pool.map(_fetch, addresses)))
            away = [item for item in self._last.items() if item[0] not in answers]
            self._last = dict(away[-_MAX_REMEMBERED:]) | answers
            return [(home, rows, home in answers) for home, rows in self._last.items()]


def _resolve(name: str) -> list[tuple[str, int]]:
    try:
        url = urlsplit(f"//{name}")
        port = url.port or DEFAULT_PORT
        found = socket.getaddrinfo(url.hostname, port, type=socket.SOCK_STREAM)
    except (OSError, ValueError) as error:
        log.warning("Metrics peer %s cannot be resolved: %s", name, error)
        return []
    return [(str(address[0]), port) for *_, address in found]


def _fetch(address: tuple[str, int]) -> tuple[str, Rows] | None:
    try:
        with closing(HTTPConnection(*address, timeout=TIMEOUT_S)) as connection:
            connection.request("GET", PATH)
            answer = orjson.loads(connection.getresponse().read(_MAX_BYTES))
        return str(answer["id"]), dict(answer["metrics"])
    except (OSError, HTTPException, ValueError, KeyError, TypeError) as error:
        log.warning("Metrics peer %s:%d gave no metrics: %s", *address, error)
        return None
