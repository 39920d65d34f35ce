"""Closes the ORM connections that pool threads have stopped using."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from django.db import DEFAULT_DB_ALIAS, connections
from django.db.backends.base.base import BaseDatabaseWrapper

from objstore_core.base.db import pools


class IdleConnections:
    """Django checks a connection's age only at its next use, which may never come."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._idle: set[BaseDatabaseWrapper] = set()
        self._timer: asyncio.TimerHandle | None = None

    @contextmanager
    def in_use(self) -> Iterator[None]:
        """Wraps all that a thread does with its connection."""
        own = connections[DEFAULT_DB_ALIAS]
        with self._lock:
            self._idle.discard(own)
        try:
            yield
        finally:
            with self._lock:
                self._idle.add(own)

    def close_later(self) -> None:
        """Called on the event loop after each use."""
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(pools.IDLE_CLOSE_S, self._start_closing)

    def _start_closing(self) -> None:
        # Django refuses to close a connection on an event loop.
        threading.Thread(target=self._close, name="idle connections", daemon=True).start()

    def _close(self) -> None:
        with self._lock:
            while self._idle:
                one = self._idle.pop()
                one.inc_thread_sharing()
                try:
                    one.close()
                finally:
                    one.dec_thread_sharing()
