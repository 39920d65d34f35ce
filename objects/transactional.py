"""Runs the services of bucket settings in the caller's Django transaction.

Several changes can then commit or roll back together. No drive is needed, and none is reachable.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any, TypeVar, cast

from buckets import control
from objects.metadata.found import Found, Question
from objects.store import Store

T = TypeVar("T")


class _TransactionStore:
    """The part of `Store` that those services use, for the system's credential."""

    async def look(self, question: Question) -> Found:
        assert question.access_key is None
        assert question.bucket is not None
        return Found(question, None, control.get(question.bucket), None, {})

    async def control(self, function: Callable[..., T], *args: Any, **kwargs: Any) -> T:
        return function(*args, **kwargs)

    ask = control


def call(service: Callable[..., Coroutine[Any, Any, T]], *args: Any, **kwargs: Any) -> T:
    """Like `blocking.call`, but on this thread. The service must await nothing but the store."""
    coroutine = service(cast("Store", _TransactionStore()), *args, **kwargs)
    try:
        coroutine.send(None)
    except StopIteration as finished:
        return cast("T", finished.value)
    coroutine.close()
    raise RuntimeError(f"{service.__qualname__} needs an event loop.")
