"""A process that starts refuses requests while another cell has a newer copy of the directory."""

from dataclasses import replace

import pytest

from objstore_features.namespace import catching_up
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import isolation_error
from objstore_features.namespace.transport import calls

WEST = Membership(
    id="", secret=b"", cell="west", directory="east", term=2, version="2/east/a/b/40",
    silent_s=600, cells=dict.fromkeys(["east", "north", "west"]), is_isolated=False,
)  # fmt: skip


@pytest.fixture
def copies(monkeypatch):
    """The origin and position of each cell that answers."""
    answering = {}

    async def answer(here, cells, name, **arguments):
        return {cell: {"origin": at[0], "position": at[1]} for cell, at in answering.items()}

    monkeypatch.setattr(calls, "call_all", answer)
    monkeypatch.setattr(catching_up, "_target", None)
    return answering


def is_refusing(here):
    return catching_up.hold_back(here).is_isolated


@pytest.mark.parametrize(
    ("theirs", "caught_up"),
    [(("2/east/a/b", 41), "2/east/a/b/41"), (("10/north/c/d", 0), "10/north/c/d/3")],
)
async def test_requests_wait_for_the_newest_copy(copies, theirs, caught_up):
    copies.update(east=("2/east/a/b", 39), north=theirs)
    await catching_up.begin(WEST)

    assert "catching up" in isolation_error(catching_up.hold_back(WEST)).message
    assert is_refusing(replace(WEST, version="/40"))
    assert not is_refusing(replace(WEST, version=caught_up))
    # A later comparison of the whole copy clears its origin, and must not refuse requests again.
    assert not is_refusing(replace(WEST, version="/41"))


async def test_a_cell_that_went_back_waits_until_it_has_rejoined(copies):
    copies["east"] = ("2/east/a/b", 40)
    await catching_up.begin(rebuilt := replace(WEST, is_rejoining=True, silent_s=0))

    assert is_refusing(rebuilt)
    assert not is_refusing(WEST)


@pytest.mark.parametrize("theirs", [("2/east/a/b", 40), ("1/north/a/b", 99), ("", 99)])
async def test_a_cell_that_has_missed_nothing_serves_at_once(copies, theirs):
    copies["east"] = theirs
    await catching_up.begin(WEST)

    assert not is_refusing(WEST)


async def test_a_cell_that_reaches_no_other_one_serves_at_once(copies):
    await catching_up.begin(rebuilt := replace(WEST, is_rejoining=True))

    assert not is_refusing(rebuilt)


async def test_a_new_worker_of_a_running_cell_does_not_wait(copies):
    copies["east"] = ("2/east/a/b", 41)
    await catching_up.begin(running := replace(WEST, silent_s=0.5))

    assert not is_refusing(running)


async def test_the_wait_has_a_limit(copies, monkeypatch, caplog):
    copies["north"] = ("2/east/a/b", 41)
    monkeypatch.setattr(catching_up, "MAX_WAIT_S", 0)
    await catching_up.begin(WEST)

    assert not is_refusing(WEST)
    assert "could not catch up" in caplog.text
