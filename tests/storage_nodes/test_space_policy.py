"""The order in which a filling drive gives things up."""

import pytest

from storage_nodes.space_policy import allowance


@pytest.mark.parametrize(
    ("room", "expected"),
    [(900, (50, 650, 0.6)), (200, (40, 40, 0.6)), (90, (18, 18, 0.8)), (0, (0, 0, 0.8))],
)
def test_less_room_allows_less(room, expected):
    assert allowance(1000, room) == expected


def test_an_operators_settings_apply():
    assert allowance(1000, 900, trash_fraction=0.01) == (10, 10, 0.6)
    assert allowance(1000, 0, compact_below=0.3).compact_below == 0.3
