"""Chooses the home of a new bucket, and its standby. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from objstore_core.base.errors import CellUnavailable
from objstore_features.namespace.membership import CellView, Membership
from objstore_features.namespace.models import Cell

# A cell that has not reported for this long counts as unreachable.
SILENT_S = 15
# The fill of each cell that is reachable, from 0 to 1.
FILLS = f"""
SELECT name, (report ->> 'fill')::float8 FROM namespace_cell_status
WHERE seen > now() - interval '{SILENT_S} seconds'
"""


def home_for(here: Membership, region: str | None, fills: Mapping[str, float]) -> str:
    """The emptiest cell of the region. Without one, this cell's region is preferred."""
    open_cells = [
        cell
        for cell in here.cells.values()
        if cell.accepts_buckets and (cell.name in fills or cell.name == here.cell)
    ]
    wanted = region or here.cells[here.cell].region
    candidates = [cell for cell in open_cells if cell.region == wanted]
    if not (candidates := candidates or ([] if region else open_cells)):
        raise CellUnavailable(f"No cell in the region {wanted} accepts new buckets now.")
    return _emptiest(here, candidates, fills)


def standby_for(here: Membership, fills: Mapping[str, float]) -> str | None:
    """The default standby of this cell's new buckets. `auto` prefers another region."""
    own = here.cells[here.cell]
    if own.default_standby != Cell.AUTOMATIC:
        return own.default_standby if own.default_standby in here.others else None
    others = [here.cells[name] for name in here.others if here.cells[name].accepts_buckets]
    candidates = [cell for cell in others if cell.region != own.region] or others
    return _emptiest(here, candidates, fills) if candidates else None


def _emptiest(here: Membership, cells: Iterable[CellView], fills: Mapping[str, float]) -> str:
    """Among cells within a percent of each other, this one wins: it saves forwarding."""

    def order(cell: CellView) -> tuple[int, bool, float, str]:
        fill = fills.get(cell.name, 0.0 if cell.name == here.cell else 1.0)
        return int(fill * 100), cell.name != here.cell, fill, cell.name

    return min(cells, key=order).name
