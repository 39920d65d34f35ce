"""Tells a cell from its copies: the cell is the instance that answers at its address."""

from __future__ import annotations

import asyncio

from objstore_core.base import clock
from objstore_core.base.errors import NotOwner, StoreError
from objstore_core.base.io import bridge
from objstore_core.jobs import instance
from objstore_features.namespace import membership
from objstore_features.namespace.directory import marks, terms
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.pool import pool_of

_TIMEOUT_S, _VALID_S = 2.0, 60.0
_valid_until = float("-inf")


def refuse_in_copy() -> None:
    """`require_owner` for a known copy. Any other instance makes no call."""
    if instance.is_copy():
        require_owner()


def require_owner() -> None:
    """Raises `NotOwner` if another instance answers, or if none does and this is a known copy."""
    global _valid_until
    if clock.monotonic() < _valid_until:
        return
    here = membership.require()
    try:
        answer = bridge.run(_ask(here))
    except StoreError, TimeoutError:  # in some networks, a cell cannot reach itself
        answer = None
    if answer is None:
        instance.refuse_in_copy()
    elif answer != marks.own()["history"]:
        raise NotOwner(
            f"Another instance of the cell {here.cell} answers at its address, so this one"
            " changes no bucket in other cells. If it replaces that instance, stop that one."
        )
    else:
        instance.forget_harmless_copy(answers_as_cell=True)
    _valid_until = clock.monotonic() + _VALID_S


async def _ask(here: membership.Membership) -> object:
    """The database history that runs at the address. Releases up to 0.5.0 name none."""
    pool = pool_of(here, here.cell, or_locally=False)
    async with asyncio.timeout(_TIMEOUT_S):
        response = await calls.request(pool, terms.exchange_terms.__name__, terms.describe(here))
        return (await response.json()).get("history")
