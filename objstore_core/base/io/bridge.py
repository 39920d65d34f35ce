"""Between the two worlds: synchronous code that needs the async data path.

One loop thread per process, started on first use and therefore after any fork. Job handlers and
commands come through here; nothing else mixes the worlds.
"""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import Coroutine
from concurrent.futures import CancelledError
from typing import Any, TypeVar

import uvloop

from objstore_core.base.errors import DeadlineExceeded

Result = TypeVar("Result")

_FREEZE_TIMEOUT_S = 2

_lock = threading.Lock()
_loop: asyncio.AbstractEventLoop | None = None
_pid = 0


def loop() -> asyncio.AbstractEventLoop:
    """The process's loop, running in its thread."""
    global _loop, _pid
    with _lock:
        if _loop is None or _pid != os.getpid() or _loop.is_closed():
            _loop, _pid = uvloop.new_event_loop(), os.getpid()
            threading.Thread(target=_run_forever, args=(_loop,), name="bridge", daemon=True).start()
        return _loop


def adopt(running: asyncio.AbstractEventLoop) -> None:
    """Use a loop that this process already runs. Its own thread must never call `run`."""
    global _loop, _pid
    with _lock:
        _loop, _pid = running, os.getpid()


def run(work: Coroutine[Any, Any, Result]) -> Result:
    """The result of `work`, waited for in this thread. `DeadlineExceeded` when it was cancelled."""
    future = asyncio.run_coroutine_threadsafe(work, loop())
    try:
        return future.result()
    except CancelledError:
        raise DeadlineExceeded("The work was cancelled.") from None
    except BaseException:
        future.cancel()  # this thread was told to go; harmless after the work's own error
        raise


def stop() -> None:
    """End the loop thread of this process, if there is one."""
    global _loop
    with _lock:
        running, _loop = _loop, None
        if running is not None and _pid == os.getpid():
            running.call_soon_threadsafe(running.stop)


def freeze() -> None:
    """Block the loop thread for good, as the last thing before Python exits.

    uvloop crashes the process if a timer or a socket wakes it once the interpreter is gone. `stop`
    would avoid that too, but makes asyncio report every unfinished task.
    """
    running, frozen = _loop, threading.Event()

    def block() -> None:
        frozen.set()
        threading.Event().wait()

    if running is not None and _pid == os.getpid() and running.is_running():
        running.call_soon_threadsafe(block)
        frozen.wait(_FREEZE_TIMEOUT_S)


def _run_forever(running: asyncio.AbstractEventLoop) -> None:
    asyncio.set_event_loop(running)
    try:
        running.run_forever()
    finally:
        running.close()
