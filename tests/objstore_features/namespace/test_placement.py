import pytest

from objstore_core.base.errors import CellUnavailable
from objstore_features.namespace.directory import placement
from objstore_features.namespace.membership import CellView, Membership

FILLS = {"a1": 0.5, "a2": 0.3, "b1": 0.9, "b2": 0.7, "closed": 0.0}


def seen_from(cell, default_standby=""):
    cells = {
        name: CellView(name, name[0], (), name != "closed", default_standby)
        for name in (*FILLS, "b-silent")
    }
    constant = {"id": "", "secret": b"", "directory": "a1", "term": 1, "version": ""}
    return Membership(cell=cell, cells=cells, silent_s=0, is_isolated=False, **constant)


@pytest.mark.parametrize(
    ("cell", "region", "home"),
    [("a1", None, "a2"), ("a1", "b", "b2"), ("b1", None, "b2"), ("closed", None, "a2")],
)
def test_a_bucket_goes_to_the_emptiest_reachable_cell_of_the_region(cell, region, home):
    assert placement.home_for(seen_from(cell), region, FILLS) == home


def test_the_receiving_cell_wins_a_near_tie():
    assert placement.home_for(seen_from("a1"), None, {"a1": 0.305, "a2": 0.301}) == "a1"


def test_a_region_that_was_asked_for_is_never_replaced_by_another():
    with pytest.raises(CellUnavailable, match="region c"):
        placement.home_for(seen_from("a1"), "c", FILLS)


@pytest.mark.parametrize(
    ("default", "standby"), [("", None), ("auto", "b2"), ("a2", "a2"), ("a1", None), ("gone", None)]
)
def test_the_default_standby_is_another_cell_and_auto_prefers_another_region(default, standby):
    assert placement.standby_for(seen_from("a1", default), FILLS) == standby
