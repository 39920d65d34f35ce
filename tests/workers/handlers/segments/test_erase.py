"""Deleted bytes leave their segments in time, and segments without any stay as they are."""

from __future__ import annotations

import pytest

from objects.maintenance import erasure
from objects.models import SegmentErasure
from objstore_core.base.config import override
from objstore_core.django_helpers import statements
from objstore_core.jobs.step import NotYet
from storage_nodes.maintenance import layouts
from tests.support.drives import SealedPack, forget, located
from tests.support.holds import held
from tests.support.sparse import state
from tests.support.work import perform, rounds_of
from workers.handlers.segments import collect, compact, encode, erase
from workers.helpers import targets
from workers.helpers.storage import storage

pytestmark = pytest.mark.usefixtures("journaled", "at_once")
POLICIES = pytest.mark.parametrize("policy", ["ec-6-3", "rep-3"])


def pack_with_a_small_object(drives, policy="ec-6-3"):
    pack = SealedPack(drives, [400_000, 40, 400_000, 400_000], policy=policy)
    perform(encode.encode, pack.id)
    rounds_of(collect.collect, 2)
    return pack, list(pack.payloads)[1]


def let_pass(days):
    statements.changed("UPDATE segment SET created = created - make_interval(days => %s)", days)
    statements.changed(
        "UPDATE segment_erasure SET checked = checked - make_interval(days => %s)", days
    )


def is_on_drives(drives, content):
    stores = drives.everything.values()
    return any(content in file for store in stores for file in store.shards.values())


@POLICIES
def test_a_small_object_among_live_ones_is_erased_in_time(drives, policy, monkeypatch):
    pack, small = pack_with_a_small_object(drives, policy)
    secret = pack.payloads.pop(small)
    forget(small)
    monkeypatch.setattr(targets, "MOST_EXTENTS", 2)
    let_pass(20)
    perform(compact.compact)
    perform(erase.erase)
    assert is_on_drives(drives, secret)

    let_pass(3)
    perform(erase.erase)
    rounds_of(collect.collect, 2)

    assert not is_on_drives(drives, secret)
    for version, payload in pack.payloads.items():
        assert payload in compact.read_space(layouts.segment(located(version)[0]), storage(), {})
    assert erasure.count_overdue() == 0


@POLICIES
def test_a_segment_is_rewritten_only_after_a_delete(drives, policy):
    pack, small = pack_with_a_small_object(drives, policy)
    for _ in range(2):
        let_pass(31)
        assert erasure.count_overdue() == 1
        perform(erase.erase)
        assert (located(small)[0], erasure.count_overdue()) == (pack.id, 0)

    forget(small)
    let_pass(23)
    perform(erase.erase)

    assert state(pack.id) == "dead"
    assert not SegmentErasure.objects.exists()


def test_a_segment_stays_overdue_until_it_is_rewritten_and_collected(drives, monkeypatch):
    pack, small = pack_with_a_small_object(drives)
    forget(small)
    let_pass(31)
    with monkeypatch.context() as full:
        full.setattr(targets, "drives_for", lambda *given: [])
        perform(erase.erase)
    assert (state(pack.id), erasure.count_overdue()) == ("stored", 1)

    perform(erase.erase)
    assert erasure.count_overdue() == 0
    statements.changed("UPDATE retired_layout SET not_before = now() - interval '8 days'")
    assert erasure.count_overdue() == 1
    rounds_of(collect.collect, 2)
    assert erasure.count_overdue() == 0


def test_it_can_be_turned_off(drives):
    pack, small = pack_with_a_small_object(drives)
    forget(small)
    let_pass(400)
    with override(jobs={"erase_within_s": 0}):
        perform(erase.erase)
        assert (state(pack.id), erasure.count_overdue()) == ("stored", 0)


def test_the_last_record_of_a_pack_that_its_gateway_never_sealed_is_erased(drives):
    pack = SealedPack(drives, [5000, 40], policy="rep-3")
    statements.changed(
        "UPDATE segment SET state = 'open', size = 0, owner = 'killed', lease_until = now()"
    )
    last, secret = pack.payloads.popitem()
    forget(last)
    layouts.seal(pack.id, 1)
    let_pass(23)

    perform(erase.erase)
    rounds_of(collect.collect, 2)

    assert not is_on_drives(drives, secret)
    assert all(is_on_drives(drives, payload) for payload in pack.payloads.values())


def test_files_that_collection_keeps_putting_off_are_overdue(drives):
    pack, _ = pack_with_a_small_object(drives)
    for version in pack.payloads:
        forget(version)
    drives.hide(layouts.segment(pack.id).drives[0])
    rounds_of(collect.collect, 2)
    assert erasure.count_overdue() == 0

    statements.changed("UPDATE segment SET changed = changed - interval '8 days'")

    assert erasure.count_overdue() == 1


@pytest.mark.parametrize("job", [erase.erase, compact.compact])
def test_nothing_is_rewritten_while_the_old_files_could_not_be_collected(drives, job):
    pack, small = pack_with_a_small_object(drives)
    forget(small)
    let_pass(23)

    with held(), pytest.raises(NotYet, match="objstore reconcile"):
        perform(job)

    assert state(pack.id) == "stored"
