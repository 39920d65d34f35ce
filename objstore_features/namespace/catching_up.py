"""Keeps a process that has just started from serving with an outdated copy of the directory.

Its buckets may have failed over while the cell was down, and keys may have been revoked. The cell
port's process fetches those changes. A cell that reaches no other one serves with what it has.
"""

from __future__ import annotations

import logging
from dataclasses import replace
from time import monotonic
from typing import NamedTuple

from objstore_features.namespace.membership import Membership
from objstore_features.namespace.transport import calls

log = logging.getLogger("objstore_namespace.catching_up")

# The other cells may be ahead although the directory, which alone can send the changes, is lost.
MAX_WAIT_S = 60.0
_ASK_WITHIN_S = 5.0
# A running cell asks the directory every second.
_CURRENT_S = 3.0


class _Target(NamedTuple):
    term_and_position: tuple[int, int]
    deadline: float


_target: _Target | None = None


async def begin(here: Membership) -> None:
    """Ask the other cells how far their copies reach. The question changes nothing there."""
    global _target
    if here.silent_s < _CURRENT_S and not here.is_rejoining:
        return
    answers = await calls.call_all(
        here, here.others, "exchange_terms", timeout_s=_ASK_WITHIN_S, term=0, directory=""
    )
    if answers:
        newest = max(_parse(f"{one['origin']}/{one['position']}") for one in answers.values())
        _target = _Target(newest, monotonic() + MAX_WAIT_S)


def hold_back(here: Membership | None) -> Membership | None:
    """The membership to serve with, which refuses requests until the cell has caught up."""
    global _target
    if (target := _target) is None or here is None:
        return here
    if here.is_rejoining or _parse(here.version) < target.term_and_position:
        if monotonic() < target.deadline:
            return replace(here, is_isolated=True, is_catching_up=True)
        log.warning("The cell could not catch up with the directory, and serves with its own copy")
    _target = None
    return here


def _parse(version: str) -> tuple[int, int]:
    """The term starts a copy's origin, and the position follows it. Both may be missing."""
    return int(version.partition("/")[0] or 0), int(version.rpartition("/")[2] or 0)
