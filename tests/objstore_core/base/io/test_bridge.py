"""The bridge between synchronous callers and the loop thread."""

from __future__ import annotations

import asyncio

import pytest

from objstore_core.base.errors import DeadlineExceeded, NoSuchKey
from objstore_core.base.io import bridge


async def _answer() -> int:
    return 42


async def _fail() -> None:
    raise NoSuchKey(key="a")


async def _cancelled() -> None:
    raise asyncio.CancelledError


def test_the_result_of_a_coroutine_comes_back() -> None:
    assert bridge.run(_answer()) == 42


def test_its_error_comes_back_too() -> None:
    with pytest.raises(NoSuchKey):
        bridge.run(_fail())


def test_cancelled_work_is_an_error_of_the_store() -> None:
    with pytest.raises(DeadlineExceeded):
        bridge.run(_cancelled())
