"""How much data rebalancing moves."""

from collections import Counter
from dataclasses import replace
from uuid import UUID

import pytest

from storage_nodes.cluster import balance
from storage_nodes.cluster.placement import place
from storage_nodes.maintenance import layouts
from storage_nodes.policy import policy
from tests.support.segments import MemoryDrive


def rebalanced(fleet, rows):
    held = Counter(drive for row in rows for drive in row.drives)
    loads = balance.loads(fleet, {drive: (n * 100, n * 100**2) for drive, n in held.items()})
    planner, moves = balance.Planner({one.id: one for one in fleet}, fleet, loads), []
    for at in range(len(rows)):
        while move := planner.next_move(rows[at]):
            planner.moved(rows[at], move)
            drives = list(rows[at].drives)
            drives[move.index] = move.drive
            rows[at] = replace(rows[at], drives=tuple(drives))
            moves.append(move)
    return moves


@pytest.mark.parametrize(("zones", "added"), [(1, 1), (3, 1), (3, 3), (4, 1)])
def test_new_drives_get_about_their_fair_share_and_nothing_else_moves(zones, added):
    fleet = [MemoryDrive(n, f"z{n % zones}", host=f"n{n % zones}") for n in range(1, 13 + added)]
    rows = [
        layouts.SegmentRow(
            id=UUID(int=n),
            policy="ec-6-3",
            layout="coded",
            state="stored",
            epoch=1,
            size=600,
            drives=tuple(place(fleet[:12], policy("ec-6-3"), UUID(int=n))),
            cell_size=1,
            confirmed=None,
            sealed_at=None,
            successor=None,
        )
        for n in range(400)
    ]
    assert not rebalanced(fleet[:12], rows)

    moves = rebalanced(fleet, rows)

    assert 0.8 <= len(moves) / (400 * 9 * added / len(fleet)) <= 1.3
    assert min(move.drive for move in moves) == 13
    most = max(max(Counter(drive % zones for drive in row.drives).values()) for row in rows)
    assert most == (9 if zones == 1 else 3)
    assert not rebalanced(fleet, rows)
