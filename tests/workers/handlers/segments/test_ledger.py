"""A row that is lost, and was not deleted, costs no bytes."""

from contextlib import suppress

import pytest

from objects.maintenance import rewrite
from objstore_core.django_helpers import statements
from objstore_core.jobs.step import NotYet
from storage_nodes.maintenance import orphans
from tests.support.drives import ask, big
from tests.support.sparse import coded_packs, leave, state
from tests.support.work import perform, rounds_of
from workers.handlers.segments import collect, compact, encode, seal

pytestmark = pytest.mark.usefixtures("journaled", "at_once")

LOSE_AN_EXTENT = "DELETE FROM extent WHERE id = (SELECT max(id) FROM extent)"


def silently(statement):
    statements.changed(
        f"SET session_replication_role = replica; {statement}; RESET session_replication_role"
    )


@pytest.mark.parametrize(
    "damage",
    [
        "DELETE FROM extent",
        "DELETE FROM extent; DELETE FROM extent_delta; DELETE FROM segment_account",
        "UPDATE segment SET state = 'writing', owner = gen_random_uuid(), lease_until = now()",
    ],
)
def test_collection_keeps_the_files(drives, damage):
    coded_packs(drives, 1)
    before = drives.files()
    silently(damage)

    rounds_of(collect.collect, 3)

    assert drives.files() == before


@pytest.mark.parametrize("is_lost_meanwhile", [False, True])
def test_compaction_and_encoding_leave_nothing_out(drives, monkeypatch, is_lost_meanwhile):
    coded = coded_packs(drives, 2)
    for pack in coded:
        leave(pack, 2)
    silently(LOSE_AN_EXTENT)
    sealed = big(drives, seed=9)
    silently(LOSE_AN_EXTENT)
    if is_lost_meanwhile:
        monkeypatch.setattr(rewrite, "is_accounted", lambda _: True)

    perform(compact.compact)
    with suppress(NotYet):
        perform(encode.encode, sealed.id)

    assert (state(coded[1].id), state(sealed.id)) == ("stored", "sealed")
    assert ask("SELECT count(*) FROM job WHERE family = 'scrub_metadata'") == [(1,)]


def test_the_files_of_a_lost_segment_row_are_not_retired(drives):
    pack = big(drives)
    silently("DELETE FROM segment")

    assert orphans.retire(1, [(pack.id, 1, 0)]) == 0


@pytest.mark.parametrize("damage", [LOSE_AN_EXTENT, "DELETE FROM extent"])
def test_sealing_cuts_nothing_off(drives, monkeypatch, damage):
    monkeypatch.setattr(seal, "BATCH", 1)
    pack = big(drives)
    silently("UPDATE segment SET state = 'open', owner = 'gone', lease_until = now()")
    silently(damage)

    perform(seal.seal)

    assert state(pack.id) == "open"
    assert ask("SELECT count(*) FROM job WHERE family = 'scrub_metadata'") == [(1,)]


def test_the_sources_of_a_compaction_stay_while_the_row_of_its_target_is_lost(drives):
    for pack in coded_packs(drives, 2):
        leave(pack, 2)
    perform(compact.compact)
    before = drives.files()
    silently("DELETE FROM segment WHERE state = 'stored'")

    rounds_of(collect.collect, 2)

    assert drives.files() == before
