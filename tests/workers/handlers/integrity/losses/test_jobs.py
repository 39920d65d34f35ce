"""Repair, compaction, erasure, encoding and drains go on around lost versions."""

import pytest

from objstore_core.base.config import override
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.maintenance import layouts
from tests.support.drives import SealedPack
from tests.support.lost_data import BLOCK, SECTOR, drain_shard, recorded, run_repairs
from tests.support.work import Claim, perform, rounds_of
from workers.handlers.integrity.scrub import scrub
from workers.handlers.placement import drain
from workers.handlers.segments.collect import collect
from workers.handlers.segments.compact import compact, rewrite_damaged
from workers.handlers.segments.encode import encode
from workers.handlers.segments.erase import erase

KINDS = ["rep-1", "rep-3", "ec-2-2", "rep-1 compressed", "ec-2-2 compressed"]


@pytest.mark.parametrize("kind", [*KINDS, "raw", "raw compressed"])
def test_jobs_go_on_around_lost_versions_until_those_are_deleted(bench, kind):
    (bench.fill_raw if "raw" in kind else bench.fill)(kind)
    bench.spoil()
    lost = bench.unreadable()
    run_repairs()
    assert 1 <= len(lost) <= (3 if "compressed" in kind else 1)
    assert (recorded(), layouts.known_damage(bench.row)) == (lost, {})

    drained = bench.row.drives[0]
    assert drain_shard(bench)
    bench.drives.remove(drained)
    assert bench.unreadable() == lost

    before, deleted = bench.row, list(bench.bodies)[3:5]
    lost -= set(deleted)
    secret = bench.bodies[deleted[1]][:40]
    bench.delete(deleted)
    with override(jobs={"erase_within_s": 0.001}):
        perform(erase)
    assert bench.row.id != before.id
    assert recorded() == bench.unreadable() == lost
    bench.maintain()
    rounds_of(collect, 2)
    assert recorded() == lost
    for drive in {*before.drives, *bench.row.drives}:
        assert not any(secret in file for file in bench.drives.everything[drive].shards.values())

    bench.delete(lost)
    assert not recorded()
    perform(collect)
    run_repairs()
    assert not bench.row.lost_ranges
    perform(scrub, full=True)
    assert not layouts.known_damage(bench.row)
    assert not bench.unreadable()


def test_compaction_keeps_the_readable_blocks_of_a_lost_version(bench):
    bench.fill("rep-1", [3 * BLOCK, 2 << 20])
    (version, body), (other, _) = bench.bodies.items()
    hit, spared = bench.copy(version, 10, 10), bench.copy(version, BLOCK, 2 * BLOCK)
    bench.bodies |= {hit: body[10:20], spared: body[BLOCK:]}
    bench.spoil()
    bench.delete([other])
    bench.maintain()

    perform(compact)

    assert bench.row.size < 4 * BLOCK
    assert recorded() == bench.unreadable() == {version, hit}
    assert body[:SECTOR] in bench.files()[0]


def test_a_pack_with_a_lost_record_is_encoded(bench):
    pack = SealedPack(bench.drives, [20_000] * 5)
    bench.bodies = pack.payloads
    bench.spoil()
    bench.maintain()

    perform(encode, pack.id)

    assert bench.row.layout == "coded"
    assert recorded() == bench.unreadable() == {list(pack.payloads)[1]}


def test_the_intact_neighbours_get_their_redundancy_back(bench):
    bench.fill("ec-2-2")
    bench.spoil()
    bench.maintain()
    lost = recorded()

    for index in (2, 3):
        bench.drives.lose(gone := bench.row.drives[index])
        layouts.noticed(bench.row, index, "missing")
        run_repairs()
        assert gone not in bench.row.drives
    bench.files()[0][HEADER_SIZE + BLOCK] ^= 1

    assert bench.unreadable() == lost


def test_a_drain_fits_a_damaged_segment_to_fewer_drives(bench, monkeypatch):
    bench.fill("ec-2-2")
    bench.spoil()
    bench.maintain()
    monkeypatch.setattr(drain.default_policy, "current", lambda: "rep-3")
    lost = recorded()

    assert drain._narrow(bench.row, set(range(4, 13)), bench.drives, Claim())

    assert bench.row.policy == "rep-3"
    assert recorded() == bench.unreadable() == lost


def test_files_that_already_had_a_loss_do_not_block_later_rewrites(bench):
    bench.fill("rep-1", [20_000] * 3)
    bench.spoil()
    bench.maintain()
    lost = recorded()

    for _ in range(3):
        assert rewrite_damaged(bench.row, "rep-1", bench.drives, Claim())

    assert lost
    assert recorded() == lost
