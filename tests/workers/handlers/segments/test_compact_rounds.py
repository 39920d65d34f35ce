"""What a round of compacting takes on, and how long it goes on."""

from __future__ import annotations

from uuid import UUID

import pytest

from objstore_core.base import config as configuration
from objstore_core.base.errors import DriveFull
from objstore_core.jobs.models import Job
from tests.support.coded import payload_of
from tests.support.drives import SealedPack, located
from tests.support.sparse import coded_packs, leave, state
from tests.support.work import Claim, perform
from workers.handlers.segments import compact, encode
from workers.helpers import targets

pytestmark = pytest.mark.usefixtures("journaled", "at_once")


def test_a_round_goes_on_while_there_is_something_to_move(drives, monkeypatch):
    packs = coded_packs(drives, 5)
    for pack, count in zip(packs, (1, 1, 2, 1, 1), strict=True):
        leave(pack, count)
    settings = {"PAGE": 1, "ROUND_S": 0.0, "WORTH_BYTES": 0}
    for name, value in settings.items():
        monkeypatch.setattr(compact, name, value)
    monkeypatch.setattr(targets, "MOST_EXTENTS", 1)

    perform(compact.compact)

    assert [state(pack.id) for pack in packs] == ["dead"] * 2 + ["stored"] * 3


def test_what_cannot_be_written_keeps_nothing_else_from_being_moved(drives, monkeypatch):
    """A policy may need the one drive that fails."""
    packs = [SealedPack(drives, [90_000] * 12, seed=n, policy=f"ec-{4 + n}-2") for n in range(3)]
    for pack in packs:
        perform(encode.encode, pack.id)
        leave(pack, 1)
    monkeypatch.setattr(compact, "WORTH_BYTES", 0)
    move = targets.move

    def failing(gathering, taken, drives, wanted, *given):
        if wanted.name == "ec-4-2":
            raise DriveFull(drive=1)
        return move(gathering, taken, drives, wanted, *given)

    monkeypatch.setattr(targets, "move", failing)
    perform(compact.compact)

    assert [state(pack.id) for pack in packs] == ["stored", "dead", "dead"]


def test_only_so_many_extents_move_at_once(drives, monkeypatch):
    """Who deletes one of them waits for all."""
    packs = coded_packs(drives, 4)
    left: dict[UUID, bytes] = {}
    for pack, count in zip(packs, (1, 2, 1, 4), strict=True):
        left |= leave(pack, count)
    monkeypatch.setattr(targets, "MOST_EXTENTS", 3)

    perform(compact.compact)

    assert [state(pack.id) for pack in packs] == ["dead", "dead", "stored", "stored"]
    assert len({located(version)[0] for version in left}) == 3
    assert {version: payload_of(drives, version) for version in left} == left


def test_young_segments_and_those_in_use_stay_as_they_are(drives):
    packs = coded_packs(drives, 2)
    leave(packs[0], 11)
    files = drives.files()

    perform(compact.compact)
    with configuration.override(jobs={"compact_after_s": 60.0}):
        leave(packs[1], 1)
        perform(compact.compact)

    assert drives.files() == files


def test_it_rests_for_clients_after_progress_unless_space_is_short(drives, monkeypatch):
    packs = coded_packs(drives, 3)
    for pack in packs:
        leave(pack, 1)
    monkeypatch.setattr(compact, "WORTH_BYTES", 0)
    monkeypatch.setattr(targets, "MOST_EXTENTS", 1)
    monkeypatch.setattr(compact.DiskShare, "rest_s", lambda _: 8.0)
    monkeypatch.setattr(compact, "_ROOM", "SELECT 100, 30")
    assert next(compact.compact("", None, Claim())).rest_s == 8
    assert [state(pack.id) for pack in packs] == ["dead", "stored", "stored"]

    monkeypatch.setattr(compact, "_ROOM", "SELECT 100, 20")
    assert not any(step.rest_s for step in compact.compact("", None, Claim()))
    assert [state(pack.id) for pack in packs] == ["dead"] * 3


def test_its_count_continues_after_a_rest(drives):
    Job.objects.create(id=Claim.job_id, family="compact", done=7)
    assert [step.done for step in compact.compact("", str(UUID(int=0)), Claim())] == [7]
