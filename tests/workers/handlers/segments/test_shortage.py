"""A shortage of space cuts grace periods short, but spares what anything still needs."""

from unittest.mock import Mock

import pytest

from objects.maintenance import rewrite
from objstore_core.base.config import override
from objstore_core.base.errors import DriveFull, NodeUnreachable
from objstore_core.jobs.catalogue import RECLAIM
from objstore_core.jobs.models import JobFamily
from storage_nodes.maintenance import encoder, layouts
from tests.support.coded import payload_of
from tests.support.drives import ask, big, forget
from tests.support.sparse import coded_packs, leave
from tests.support.work import owe, perform
from workers.handlers.segments import encode, reclaim, shortage
from workers.runtime.runner import run_job


@pytest.fixture(autouse=True)
def short(drives, journaled, monkeypatch):
    for name in ("READERS_S", "JOURNAL_S", "RESTED_S"):
        monkeypatch.setattr(shortage, name, 0)
    resize(drives, 100 << 20)
    with override(jobs={"grace_s": 600.0, "trash_s": 86400.0}):
        yield


def resize(drives, size_bytes):
    for store in drives.everything.values():
        store.size_bytes = size_bytes


def relieve(drives):
    """The segments that still have files, in the trash or outside it."""
    perform(reclaim.reclaim, "shortage")
    return [name.segment for one in drives.everything.values() for name in one.shards | one.trashed]


def deleted(drives):
    pack = big(drives)
    for version in pack.payloads:
        forget(version)
    return pack


def test_deleted_data_is_gone_at_once(drives):
    deleted(drives)
    assert relieve(drives) == []


def test_staged_copies_make_way_for_shards(drives):
    pack = big(drives)
    assert relieve(drives) == [pack.id] * 9
    assert {one: payload_of(drives, one) for one in pack.payloads} == pack.payloads


def test_partly_deleted_segments_are_compacted(drives):
    packs = coded_packs(drives, 2)
    left = leave(packs[0], 2) | leave(packs[1], 2)
    assert len(relieve(drives)) == 9
    assert {one: payload_of(drives, one) for one in left} == left


@pytest.mark.parametrize("reason", ["reader", "journal", "pause", "enough space"])
def test_deleted_data_stays_for(drives, reason):
    pack = deleted(drives)
    rewrite.bury(pack.id, 600)
    if reason == "reader":
        ask("UPDATE segment SET lease_until = now() + interval '1 hour' RETURNING id")
    elif reason == "journal":
        ask("UPDATE journal_state SET xid = '0' RETURNING number")
    elif reason == "pause":
        JobFamily.objects.update_or_create(name="collect", defaults={"paused": True})
    else:
        resize(drives, 1 << 40)
    assert relieve(drives) == [pack.id] * 3


def test_a_layout_that_a_job_is_writing_is_left_alone(drives):
    epoch = layouts.begin_layout(layouts.segment(big(drives).id), list(range(1, 10)))
    JobFamily.objects.update_or_create(name="encode", defaults={"paused": True})
    relieve(drives)
    assert ask("SELECT id FROM retired_layout WHERE epoch = %s AND not_before > now()", epoch)


def test_an_encode_without_enough_space_takes_none_and_is_not_repeated_for_ever(drives):
    pack = big(drives)
    for store in list(drives.everything.values())[::2]:
        store.size_bytes = 1
    with pytest.raises(DriveFull):
        perform(encode.encode, pack.id)
    assert len(drives.files()) == 3
    assert relieve(drives) == [pack.id] * 3


def test_a_failing_encode_does_not_keep_deleted_data(drives, monkeypatch):
    pack = big(drives)
    deleted(drives)
    monkeypatch.setattr(encoder, "write", Mock(side_effect=NodeUnreachable()))
    assert relieve(drives) == [pack.id] * 3


def test_a_long_search_is_repeated_only_after_a_change(drives, monkeypatch):
    big(drives)
    relieve(drives)
    monkeypatch.setattr(shortage, "REWRITE_S", -1)  # one page in each round
    monkeypatch.setattr(rewrite, "sparse", search := Mock(wraps=rewrite.sparse))

    def searches():
        search.reset_mock()
        assert run_job(owe(RECLAIM, "shortage")) == "done"
        return search.called

    assert searches()
    assert not searches()
    ask("SELECT nextval('version_seq')")
    assert searches()
