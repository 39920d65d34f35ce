"""Runs the slow password hashes of a first start on another core, while the schema is created."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, TypeVar

Result = TypeVar("Result")

_started: dict[tuple[object, str], Future[Any]] = {}


def start(derive: Callable[[str], object], secret: str) -> None:
    """Begin `derive(secret)` on a thread, unless the secret is empty."""
    if secret:
        thread = ThreadPoolExecutor(1)
        _started[derive, secret] = thread.submit(derive, secret)
        thread.shutdown(wait=False)


def result(derive: Callable[[str], Result], secret: str) -> Result:
    """`derive(secret)`. One that was started is used only once, so no salt is reused."""
    future: Future[Result] | None = _started.pop((derive, secret), None)
    return future.result() if future else derive(secret)
