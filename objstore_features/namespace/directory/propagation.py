"""After a change at the directory: wait until every reachable cell has applied it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import CellUnavailable
from objstore_core.base.io import bridge
from objstore_core.django_helpers import statements
from objstore_features.namespace import membership
from objstore_features.namespace.directory import terms
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.transport import calls

if TYPE_CHECKING:
    from objects.store import Store

BEHIND_HEADER = "X-Objstore-Cells-Behind"
# The operation that has a cell pull its changes; `objstore_features.namespace.upkeep` offers it.
CATCH_UP = "catch_up_with_directory"
TIMEOUT_S = 8.0

_STATE = f"""
SELECT ({membership.SNAPSHOT}), namespace_origin(), (SELECT position FROM namespace_state)
"""
# The position that each cell was last seen at.
_applied: dict[str, tuple[str, int]] = {}


def propagate() -> list[str]:
    """The names of the cells that do not have the directory's changes yet. Blocking."""
    behind, newer = bridge.run(_wait_for_cells(*statements.rows(_STATE)[0]))
    if newer is not None:
        terms.adopt(*newer)
        raise _superseded(newer[1])
    return behind


async def apropagate(store: Store) -> list[str]:
    behind, newer = await _wait_for_cells(*(await store.lanes.fetch(MISC, _STATE))[0])
    if newer is not None:
        await store.control(terms.adopt, *newer)
        raise _superseded(newer[1])
    return behind


def warning(behind: list[str]) -> str:
    return (
        f"Not applied yet in: {', '.join(behind)}. Until a cell reaches the directory again, it"
        " keeps serving with its earlier identities."
    )


async def _wait_for_cells(
    snapshot: str, origin: str, position: int
) -> tuple[list[str], tuple[int, str] | None]:
    """The cells that are behind, and a newer term if one of them knows of it."""
    here = membership.parse(snapshot)
    assert here is not None
    if not here.is_directory:
        return [], (here.term, here.directory)
    asked = [cell for cell in here.others if not _has(cell, origin, position)]
    answers = await calls.call_all(
        here,
        asked,
        CATCH_UP,
        timeout_s=TIMEOUT_S,
        origin=origin,
        position=position,
        **terms.describe(here),
    )
    for cell, answer in answers.items():
        _applied[cell] = (answer["origin"], answer["position"])
    behind = [cell for cell in asked if not _has(cell, origin, position)]
    return behind, _newer_term(here, answers)


def _has(cell: str, origin: str, position: int) -> bool:
    known_origin, known_position = _applied.get(cell, ("", 0))
    return known_origin == origin and known_position >= position


def _newer_term(here: Membership, answers: dict[str, Any]) -> tuple[int, str] | None:
    own = (here.term, here.directory)
    newest = max(((one["term"], one["directory"]) for one in answers.values()), default=own)
    return newest if newest > own else None


def _superseded(directory: str) -> CellUnavailable:
    return CellUnavailable(
        f"The directory has moved to the cell {directory}, so this change may not last. Repeat it."
    )
