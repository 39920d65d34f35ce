"""Keeps a cell that has just started from serving with an outdated copy of the directory.

Its buckets may have failed over while it was down, and keys may have been revoked. The cell port's
process finds out whether the copy is current, and the other processes ask that one.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection, Coroutine
from dataclasses import replace
from time import monotonic
from typing import Any

from objects.store import Store
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import OperationNotImplemented, StoreError
from objstore_core.base.io.streams import Body
from objstore_features.namespace import downtime, membership
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

log = logging.getLogger("objstore_namespace.catching_up")

# How long all requests wait for an unconfirmed cell, which may be starting too.
ANSWER_WITHIN_S = 20.0
# Another cell may be ahead although the directory, which alone can send the changes, is lost.
MAX_WAIT_S = 60.0
POLL_S = 0.2
_CALL_S = 5.0
# A running cell asks the directory every second.
_CURRENT_S = 3.0

_waiting: asyncio.Task[None] | None = None


def hold_back(here: Membership | None) -> Membership | None:
    """The membership to serve with, which refuses requests until the cell has caught up."""
    if here is None or _waiting is None or _waiting.done():
        return here
    return replace(here, is_isolated=True, is_catching_up=True)


async def begin_at_cell_port(store: Store, here: Membership) -> None:
    """The other cells are asked in the background, since they may be asking this one."""
    standbys = [row[0] for row in await store.lanes.fetch(MISC, downtime.COUNTS, (here.others,))]
    _start(wait_for_other_cells(here.others if here.is_rejoining else standbys))


async def begin(here: Membership) -> None:
    """In another process that serves clients. It does not wait if the cell is already running."""
    is_behind = await _ask_cell_port(here)
    if is_behind is None:
        is_behind = here.is_rejoining or here.silent_s > _CURRENT_S
    if is_behind:
        _start(_wait_for_cell_port())


@operation
async def is_catching_up(store: Store, _: Body) -> bool:
    return _current().is_catching_up


async def wait_for_other_cells(awaited: Collection[str]) -> None:
    """Until this cell's copy is as new as theirs. The question changes nothing in those cells."""
    copies: dict[str, tuple[int, int]] = {}
    began = monotonic()
    while monotonic() < began + MAX_WAIT_S:
        unheard = [cell for cell in _current().others if cell not in copies]
        answers = await calls.call_all(
            _current(), unheard, "exchange_terms", timeout_s=_CALL_S, term=0, directory=""
        )
        for cell, answer in answers.items():
            copies[cell] = _parse(f"{answer['origin']}/{answer['position']}")
        here = _current()
        silent = sorted(here.unconfirmed.intersection(awaited))
        is_heard = not silent or monotonic() > began + ANSWER_WITHIN_S
        is_behind = any(here.is_rejoining or _parse(here.version) < one for one in copies.values())
        if is_heard and not is_behind:
            if silent:
                log.warning(
                    "Buckets with a standby in %s may have failed over, and stay closed for now",
                    ", ".join(silent),
                )
            return
        await asyncio.sleep(POLL_S)
    log.warning("The cell could not catch up with the directory, and serves with its own copy")


async def _wait_for_cell_port() -> None:
    """A port that answers has a limit of its own, which began later."""
    deadline = monotonic() + MAX_WAIT_S
    while (is_behind := await _ask_cell_port(_current())) is not False:
        if is_behind is None and monotonic() > deadline:
            log.warning("The cell port does not answer, so the directory's copy may be outdated")
            return
        await asyncio.sleep(POLL_S)


async def _ask_cell_port(here: Membership) -> bool | None:
    """None if it does not answer."""
    try:
        return bool(await calls.acall(here, here.cell, is_catching_up.__name__, timeout_s=_CALL_S))
    except OperationNotImplemented:  # it still runs 0.4.0
        return False
    except StoreError:
        return None


def _start(waiting: Coroutine[Any, Any, None]) -> None:
    global _waiting
    _waiting = asyncio.create_task(waiting)


def _current() -> Membership:
    assert membership.current is not None
    return membership.current


def _parse(version: str) -> tuple[int, int]:
    """The term starts a copy's origin, and the position follows it. Both may be missing."""
    return int(version.partition("/")[0] or 0), int(version.rpartition("/")[2] or 0)
