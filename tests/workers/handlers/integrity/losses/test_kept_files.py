"""Files that may still give lost bytes are neither replaced nor collected."""

import pytest

from objstore_core.base.config import override
from objstore_core.base.errors import NotEnoughShards
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import layouts, retired
from storage_nodes.models import KeptShard
from storage_nodes.salvage import losses
from tests.support.drives import ask
from tests.support.lost_data import (
    SECTOR,
    drain_shard,
    fail_reads,
    recorded,
    remove_file,
    run_repairs,
)
from tests.support.work import Claim, rounds_of
from workers.handlers.segments.collect import collect
from workers.handlers.segments.compact import rewrite_damaged
from workers.helpers import salvaging


@pytest.mark.parametrize(("sectors", "wait_s"), [(1, 3600.0), (1000, 0.0)])
def test_a_file_whose_read_errors_may_pass_is_not_replaced(bench, monkeypatch, sectors, wait_s):
    bench.fill("rep-1")
    fail_reads(monkeypatch, bench.files()[0], 2 * SECTOR, (2 + sectors) * SECTOR)
    with override(jobs={"trash_s": wait_s}):
        assert not rewrite_damaged(bench.row, "rep-1", bench.drives, Claim())


def test_replaced_copies_stay_while_their_successor_has_lost_data(bench):
    pack = bench.pack("ec-2-2", [20_000] * 20)
    bench.bodies = pack.payloads
    bench.spoil()
    bench.maintain()

    rounds_of(collect, 2)

    assert recorded()
    assert bench.drives.file(1, pack.id, 1, 0)


def test_a_sector_that_fails_after_the_assessment_is_not_replaced_by_zeros(bench, monkeypatch):
    bench.fill("ec-2-2")
    bench.spoil()
    found = salvaging.examine(bench.row, bench.drives)
    fail_reads(monkeypatch, bench.files()[0], 2 * SECTOR, 3 * SECTOR)
    with pytest.raises(NotEnoughShards, match="just readable"):
        salvaging.best_file(bench.row, 0, found, bench.drives)


def test_a_file_that_a_recovery_kept_is_quarantined_before_a_salvage_replaces_it(bench):
    bench.fill("rep-3")
    bench.spoil()
    row, file = bench.row, bench.files()[0]
    file[-60_000] ^= 1  # the other copies have this record
    before = bytes(file)
    KeptShard.objects.create(id=row.id, segment_id=row.id, epoch=1, index=0, drive=row.drives[0])

    bench.maintain()

    assert recorded()
    assert bench.drives.file(row.drives[0], row.id, 1, 0) != before
    assert bench.drives.everything[row.drives[0]].quarantined == [(ShardName(row.id, 1, 0), before)]


def test_a_drain_waits_for_read_errors_to_pass(bench, monkeypatch):
    bench.fill("rep-1", [60_000])
    fail_reads(monkeypatch, bench.files()[0], 2 * SECTOR, 3 * SECTOR)
    with override(jobs={"trash_s": 86_400.0}):
        assert not drain_shard(bench)
        ask("UPDATE segment SET lost_since = lost_since - interval '11 minutes' RETURNING 1")
        assert drain_shard(bench)


def test_files_from_several_rewrites_ago_stay_until_the_lost_versions_are_deleted(bench):
    bench.fill("rep-1", [20_000] * 3)
    first = bench.row
    for _ in range(2):
        assert rewrite_damaged(bench.row, "rep-1", bench.drives, Claim())
    ask(
        "UPDATE retired_layout SET trashed_at = 'epoch' WHERE segment_id <> %s RETURNING 1",
        first.id,
    )
    retired.forget(0, 100)
    bench.spoil()
    bench.maintain()
    held = bench.drives.everything[first.drives[0]].shards

    assert losses.has_intact_predecessor(bench.row)
    assert not drain_shard(bench)
    layouts.mended(bench.row, 0, bench.row.drives[0])
    rounds_of(collect, 2)
    assert ShardName(first.id, first.epoch, 0) in held

    bench.delete(recorded())
    bench.maintain()
    ask("UPDATE retired_layout SET not_before = now() RETURNING 1")
    rounds_of(collect, 2)
    assert ShardName(first.id, first.epoch, 0) not in held


def test_a_shard_that_was_replaced_while_away_is_waited_for_and_kept(bench):
    bench.fill("ec-2-2")
    bench.spoil()
    bench.maintain()
    row = bench.row
    bench.drives.miss(row.drives[2])
    layouts.noticed(row, 2, "missing")
    run_repairs()
    assert row.drives[2] not in bench.row.drives

    with override(jobs={"trash_s": 3600.0}):
        assert not rewrite_damaged(bench.row, row.policy, bench.drives, Claim())
    bench.drives.bring_back(row.drives[2])
    rounds_of(collect, 2)

    assert bench.drives.file(row.drives[2], row.id, row.epoch, 2)


def test_a_damaged_pack_that_lacks_extent_rows_is_not_copied_or_sealed(bench):
    bench.fill("rep-3", [20_000] * 3)
    bench.spoil()
    ask("UPDATE segment_account SET extents = extents + 1 RETURNING 1")
    bench.maintain()
    assert layouts.known_damage(bench.row)
    assert not drain_shard(bench)

    ask(
        "UPDATE segment SET state = 'open', owner = 'test', lease_until = now(),"
        " lost_ranges = NULL RETURNING 1"
    )
    assert bench.unreadable()
    assert bench.row.state == "open"


@pytest.mark.parametrize("kind", ["rep-3", "ec-2-2"])
@pytest.mark.parametrize("comes_back", [True, False])
def test_an_absent_file_is_waited_for_after_repair_has_filled_it_in(bench, kind, comes_back):
    bench.fill(kind, [20_000] * 4)
    saved = bytes(bench.files()[0])
    bench.spoil()
    remove_file(bench, 0)
    with override(jobs={"trash_s": 3600.0}):
        layouts.noticed(bench.row, 0, "missing")
        run_repairs()
        bench.maintain()
        assert recorded()
        assert bench.files()[0]

        assert not rewrite_damaged(bench.row, kind, bench.drives, Claim())
        if comes_back:
            bench.files()[0][:] = saved
        else:
            ask("UPDATE segment SET lost_since = lost_since - interval '2 hours' RETURNING 1")
        assert rewrite_damaged(bench.row, kind, bench.drives, Claim())
    assert len(bench.unreadable()) == (0 if comes_back else 1)


def test_a_rewrite_keeps_unverified_bytes_that_only_the_parity_has(bench):
    bench.fill_raw("raw")
    beside_damage = next(iter(bench.bodies.values()))[:SECTOR]
    bench.spoil()
    remove_file(bench, 0)
    bench.maintain()

    assert rewrite_damaged(bench.row, "ec-2-2", bench.drives, Claim())

    assert beside_damage in bench.files()[0]
    assert len(bench.unreadable()) == 1
