"""A cell that starts refuses requests while another one may have a newer copy of the directory."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest

from objstore_core.base.errors import CellUnavailable, OperationNotImplemented
from objstore_features.namespace import catching_up, membership
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.routing import isolation_error
from objstore_features.namespace.transport import calls

WEST = Membership(
    id="", secret=b"", cell="west", directory="east", term=2, version="2/east/a/b/40",
    silent_s=600, cells=dict.fromkeys(["east", "north", "west"]), is_isolated=False,
    unconfirmed=frozenset({"east", "north"}),
)  # fmt: skip
SAME = {"origin": "2/east/a/b", "position": 40}


@pytest.fixture
async def answers(monkeypatch):
    """What each cell answers or raises. The others are unreachable."""
    given = {}

    async def answer(here, cell, name, **arguments):
        if isinstance(found := given.get(cell, CellUnavailable()), Exception):
            raise found
        return found

    monkeypatch.setattr(calls, "acall", answer)
    monkeypatch.setattr(catching_up, "POLL_S", 0)
    monkeypatch.setattr(catching_up, "_waiting", None)
    monkeypatch.setattr(membership, "current", WEST)
    yield given
    if catching_up._waiting:
        catching_up._waiting.cancel()


async def start_cell_port(*standbys):
    async def fetch(*_):
        return [(cell,) for cell in standbys]

    store = SimpleNamespace(lanes=SimpleNamespace(fetch=fetch))
    await catching_up.begin_at_cell_port(store, membership.current)


async def is_refusing(**changes):
    """After several rounds of asking, with these changes of the membership."""
    membership.current = replace(membership.current, **changes)
    for _ in range(30):
        await asyncio.sleep(0)
    return catching_up.hold_back(membership.current).is_isolated


@pytest.mark.parametrize(("origin", "position"), [("2/east/a/b", 41), ("10/north/c/d", 0)])
async def test_requests_wait_for_the_newest_copy(answers, origin, position):
    answers.update(east=SAME, north={"origin": origin, "position": position})
    await start_cell_port()

    assert await is_refusing()
    assert "catching up" in isolation_error(catching_up.hold_back(WEST)).message
    assert await is_refusing(version="/99")
    assert not await is_refusing(version=f"{origin}/{position}")
    # A later comparison of the whole copy clears its origin, and must not refuse requests again.
    assert not await is_refusing(version="/99")


async def test_a_cell_that_went_back_waits_until_it_has_rejoined(answers):
    answers.update(east=SAME, north=SAME)
    membership.current = replace(WEST, is_rejoining=True)
    await start_cell_port()

    assert await is_refusing()
    assert not await is_refusing(is_rejoining=False, unconfirmed=frozenset())


@pytest.mark.parametrize("origin", ["1/north/a/b", ""])
async def test_an_older_copy_and_a_silent_cell_without_standbys_cause_no_wait(answers, origin):
    answers["east"] = {"origin": origin, "position": 99}
    await start_cell_port("east")

    assert not await is_refusing(unconfirmed=frozenset({"north"}))


async def test_a_cell_with_its_standbys_is_awaited_until_it_is_confirmed(answers):
    answers["east"] = SAME
    await start_cell_port("north")
    assert await is_refusing()

    answers["north"] = SAME
    assert await is_refusing()
    assert not await is_refusing(unconfirmed=frozenset({"east"}))


async def test_a_cell_that_is_cut_off_serves_in_the_end(answers, monkeypatch, caplog):
    membership.current = replace(WEST, is_rejoining=True)
    await start_cell_port()
    assert await is_refusing()

    monkeypatch.setattr(catching_up, "ANSWER_WITHIN_S", 0)
    assert not await is_refusing()
    assert "a standby in east, north" in caplog.text


async def test_the_wait_for_a_newer_copy_has_a_limit(answers, monkeypatch, caplog):
    answers["north"] = SAME | {"position": 41}
    await start_cell_port()
    assert await is_refusing()

    monkeypatch.setattr(catching_up, "MAX_WAIT_S", 0)
    assert not await is_refusing()
    assert "could not catch up" in caplog.text


async def test_another_process_waits_until_the_cell_port_has_caught_up(answers):
    await catching_up.begin(WEST)
    assert await is_refusing(silent_s=0)

    answers["west"] = True
    assert await is_refusing()
    answers["west"] = False
    assert not await is_refusing()


@pytest.mark.parametrize(
    ("answer", "silent_s"), [(False, 600), (OperationNotImplemented(), 600), (CellUnavailable(), 1)]
)
async def test_a_new_process_of_a_running_cell_serves_at_once(answers, answer, silent_s):
    answers["west"] = answer
    await catching_up.begin(here := replace(WEST, silent_s=silent_s))

    assert not catching_up.hold_back(here).is_isolated


async def test_the_wait_for_the_cell_port_has_a_limit(answers, monkeypatch, caplog):
    monkeypatch.setattr(catching_up, "MAX_WAIT_S", 0)
    await catching_up.begin(WEST)

    assert not await is_refusing()
    assert "does not answer" in caplog.text
