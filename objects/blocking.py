"""The object `Store` for blocking code: jobs, commands and Django views.

blocking.call(delete.delete, system(), "photos", "old.jpg")
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, ParamSpec, TypeVar

from objects.store import Store
from objstore_core.base.config import config
from objstore_core.base.io import bridge

P = ParamSpec("P")
T = TypeVar("T")

_lock = threading.Lock()
# By process id: a forked child must not use its parent's connections.
_stores: dict[int, Store] = {}


def store() -> Store:
    """This process's store, opened on first use. It lives on the loop of
    `objstore_core.base.io.bridge`.
    """
    with _lock:
        if os.getpid() not in _stores:
            _stores[os.getpid()] = bridge.run(Store.open(config()))
        return _stores[os.getpid()]


def call(
    service: Callable[Concatenate[Store, P], Coroutine[Any, Any, T]],
    *args: P.args,
    **kwargs: P.kwargs,
) -> T:
    """Run a service and wait for its result. It does not join the caller's transaction."""
    return bridge.run(service(store(), *args, **kwargs))


def install(opened: Store) -> None:
    """Use a store that is already open on the bridge's loop."""
    _stores[os.getpid()] = opened


def flush_access_logs() -> None:
    """Deliver the access log records that this process has buffered, within a few seconds."""
    if (opened := _stores.get(os.getpid())) is not None:
        bridge.run(opened.access_logs.flush())


def close() -> None:
    """Seal this process's open segments. Otherwise a job seals them when their leases end."""
    if (opened := _stores.pop(os.getpid(), None)) is not None:
        bridge.run(opened.close())
