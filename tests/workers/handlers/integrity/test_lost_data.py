"""Damage beyond a segment's redundancy: what is recorded, what is read, and what jobs do."""

import asyncio
import errno
import os
from contextlib import suppress
from random import Random

import pytest

from objstore_compat.memory_store import MemoryShardReader
from objstore_core.base.config import override
from objstore_core.base.errors import DataLost, NotEnoughShards, ShardCorrupt
from objstore_core.base.io import bridge
from objstore_core.base.names import new_id
from objstore_core.jobs.models import Job
from objstore_core.jobs.step import NotYet
from storage_nodes.cluster import compression
from storage_nodes.cluster.balance import Move
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import layouts, retired
from storage_nodes.salvage import losses
from storage_nodes.salvage.content import Content
from tests.support.drives import SealedPack, ask, forget
from tests.support.job_bench import Bench, place
from tests.support.work import Claim, perform, rounds_of
from workers.handlers.integrity import scrub_metadata
from workers.handlers.integrity.repair import repair
from workers.handlers.integrity.scrub import scrub
from workers.handlers.placement import drain
from workers.handlers.placement.moves import move_shard
from workers.handlers.segments.collect import collect
from workers.handlers.segments.compact import compact, rewrite_damaged
from workers.handlers.segments.compress import compress
from workers.handlers.segments.encode import encode
from workers.handlers.segments.erase import erase
from workers.helpers import salvaging

pytestmark = pytest.mark.usefixtures("journaled", "at_once")
SECTOR, BLOCK = 4096, 65_536
KINDS = ["rep-1", "rep-3", "ec-2-2", "rep-1 compressed", "ec-2-2 compressed"]


class Damaged(Bench):
    """One segment, and the bodies of the versions in it."""

    def fill(self, kind, lengths=(20_000,) * 20):
        pack = self.pack(kind.split()[0], lengths)
        self.bodies = dict(pack.payloads)
        for unused in (2, 3) if kind.startswith("rep-1") else ():
            self.drives.everything[unused].shards.clear()
        self.settle(kind)

    def fill_raw(self, kind):
        """Six versions that share a coded segment without records."""
        body = Random(1).randbytes(900_000).hex().encode()
        whole = self.upload(body, "ec-2-2")
        starts = range(0, len(body), 300_000)
        self.bodies = {self.copy(whole, at, 300_000): body[at : at + 300_000] for at in starts}
        forget(whole)
        self.settle(kind)

    def copy(self, version, start, length):
        one = place(version)
        offset, skip = (one.offset, start) if one.record_size else (one.offset + start, 0)
        return ask(
            'INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip,'
            " length) VALUES (%s, 0, %s, %s, %s, %s, %s) RETURNING version_id",
            *(new_id(), one.segment_id, offset, one.record_size, skip, length),
        )[0][0]

    def settle(self, kind):
        if "compressed" in kind:
            compression.change(True, actor="test")
            perform(compress)
            assert self.row.stored_size
        rounds_of(collect, 2)

    @property
    def row(self):
        return layouts.segment(place(next(iter(self.bodies))).segment_id)

    def files(self):
        """One more than the policy can do without."""
        row = self.row
        indexes = [0, *range(row.rules.needed, len(row.drives))]
        return [self.drives.file(row.drives[at], row.id, row.epoch, at) for at in indexes]

    def spoil(self, at=HEADER_SIZE + 6 * SECTOR, length=SECTOR):
        for seed, file in enumerate(self.files()):
            start = at % len(file)
            file[start : start + length] = Random(seed).randbytes(length)

    def unreadable(self):
        found = set()
        self.segments.shards.forget_drives(self.drives.everything)
        for version, body in self.bodies.items():
            try:
                assert bridge.run(self.segments.read(place(version), 0, len(body))) == body
            except DataLost:
                found.add(version)
        bridge.run(self.segments.damage.close())
        return found

    def maintain(self):
        with override(jobs={"scrub_rate": 1 << 40}):
            perform(scrub, full=True)
        run_repairs()

    def delete(self, versions):
        for version in list(versions):
            forget(version)
            del self.bodies[version]


@pytest.fixture
def bench(drives, monkeypatch):
    monkeypatch.setattr(scrub_metadata, "scrub", pass_comparison)
    made = Damaged(drives)
    yield made
    bridge.run(made.segments.close())
    bridge.run(made.lanes.close())


def pass_comparison(*_):
    ask(
        "INSERT INTO metadata_check (compared) VALUES (clock_timestamp())"
        " ON CONFLICT (single) DO UPDATE SET compared = excluded.compared RETURNING 1"
    )


def drain_shard(bench):
    spare = max(bench.drives.everything.keys() - set(bench.row.drives))
    return move_shard(bench.row, Move(index=0, drive=spare, reason="drain"), bench.drives, Claim())


def remove_file(bench, index):
    row = bench.row
    del bench.drives.everything[row.drives[index]].shards[ShardName(row.id, row.epoch, index)]


def run_repairs():
    for job in Job.objects.filter(family="repair"):
        for _ in range(2):
            with suppress(NotYet):
                perform(repair, job.subject, **job.detail)
                job.delete()
                break


def recorded():
    return {version for (version,) in ask("SELECT version_id FROM lost_extents()")}


def fail_reads(monkeypatch, file, start, stop, number=errno.EIO):
    real = MemoryShardReader.read_now

    def read_now(self, offset, length):
        if self._held is file and offset < stop and start < offset + length:
            raise ShardCorrupt(f"The drive cannot read the shard: {os.strerror(number)}.")
        return real(self, offset, length)

    monkeypatch.setattr(MemoryShardReader, "read_now", read_now)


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


@pytest.mark.parametrize("kind", ["rep-1", "ec-2-2"])
def test_the_record_goes_when_the_bytes_come_back(bench, kind):
    bench.fill(kind)
    saved = [bytes(file) for file in bench.files()]
    bench.spoil()
    bench.maintain()
    assert recorded()

    for file, content in zip(bench.files(), saved, strict=True):
        file[:] = content
    bench.maintain()

    assert recorded() == bench.unreadable() == set()
    assert not layouts.known_damage(bench.row)


@pytest.mark.parametrize(
    ("kind", "at"),
    [
        ("rep-1", 0),
        ("rep-1", HEADER_SIZE),  # a record's header
        ("ec-2-2", -72),  # the checksum table
        ("rep-1 compressed", 0),
        ("rep-1 compressed", HEADER_SIZE),  # the frame index
        ("rep-1 compressed", -72),
        ("ec-2-2 compressed", HEADER_SIZE),
        ("raw", 0),
        ("raw", -64),  # the trailer
    ],
)
def test_damage_beside_the_objects_costs_none_and_is_repaired(bench, kind, at):
    (bench.fill_raw if kind == "raw" else bench.fill)(kind)
    bench.spoil(at, 64)
    assert not bench.unreadable()

    bench.maintain()
    perform(scrub, full=True)

    assert recorded() == bench.unreadable() == set()
    assert not layouts.known_damage(bench.row)


@pytest.mark.parametrize(("fault", "count"), [("zeros", 1), ("eio", 1), ("cut", 2), ("gone", 20)])
def test_each_fault_costs_only_the_objects_that_it_hits(bench, monkeypatch, fault, count):
    bench.fill("rep-1")
    [file] = bench.files()
    if fault == "zeros":
        file[2 * SECTOR : 3 * SECTOR] = bytes(SECTOR)
    elif fault == "eio":
        fail_reads(monkeypatch, file, 2 * SECTOR, 3 * SECTOR)
    elif fault == "cut":
        del file[-30_000:]
    else:
        del bench.drives.everything[1].shards[ShardName(bench.row.id, 1, 0)]

    bench.maintain()

    assert len(recorded()) == count
    assert bench.unreadable() == recorded()


@pytest.mark.parametrize("number", [errno.EACCES, errno.EMFILE])
def test_a_fault_of_the_environment_is_no_loss(bench, monkeypatch, number):
    bench.fill("rep-1")
    fail_reads(monkeypatch, bench.files()[0], 0, 1 << 30, number)
    bench.maintain()
    assert not recorded()
    with pytest.raises(NotEnoughShards):
        bench.unreadable()


def test_nothing_is_lost_while_a_drive_may_return(bench):
    bench.fill("rep-3")
    bench.spoil()
    bench.drives.miss(3)
    bench.maintain()
    assert not recorded()

    bench.drives.remove(3)
    bench.maintain()
    assert len(recorded()) == 1


@pytest.mark.parametrize(("sectors", "wait_s"), [(1, 3600.0), (1000, 0.0)])
def test_a_file_whose_read_errors_may_pass_is_not_replaced(bench, monkeypatch, sectors, wait_s):
    bench.fill("rep-1")
    fail_reads(monkeypatch, bench.files()[0], 2 * SECTOR, (2 + sectors) * SECTOR)
    with override(jobs={"trash_s": wait_s}):
        assert not rewrite_damaged(bench.row, "rep-1", bench.drives, Claim())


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


def test_replaced_copies_stay_while_their_successor_has_lost_data(bench):
    pack = bench.pack("ec-2-2", [20_000] * 20)
    bench.bodies = pack.payloads
    bench.spoil()
    bench.maintain()

    rounds_of(collect, 2)

    assert recorded()
    assert bench.drives.file(1, pack.id, 1, 0)


def test_absent_files_are_no_loss_until_a_later_comparison_has_passed(bench):
    bench.fill("rep-1", [20_000])
    pass_comparison()
    remove_file(bench, 0)

    with pytest.raises(NotEnoughShards):
        bench.unreadable()
    assert salvaging.examine(bench.row, bench.drives) is None
    assert not recorded()
    assert Job.objects.filter(family="scrub_metadata").exists()

    pass_comparison()
    assert not drain_shard(bench)
    assert recorded() == bench.unreadable() == set(bench.bodies)


def test_a_damaged_database_records_no_loss(bench):
    bench.fill("rep-1", [60_000])
    bench.spoil()
    ask("INSERT INTO metadata_check (damage) VALUES ('A row differs.') RETURNING 1")
    assert salvaging.examine(bench.row, bench.drives) is None
    assert not recorded()


def test_a_sector_that_fails_after_the_assessment_is_not_replaced_by_zeros(bench, monkeypatch):
    bench.fill("ec-2-2")
    bench.spoil()
    found = salvaging.examine(bench.row, bench.drives)
    fail_reads(monkeypatch, bench.files()[0], 2 * SECTOR, 3 * SECTOR)
    with pytest.raises(NotEnoughShards, match="just readable"):
        salvaging.best_file(bench.row, 0, found, bench.drives)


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


def test_files_that_already_had_a_loss_do_not_block_later_rewrites(bench):
    bench.fill("rep-1", [20_000] * 3)
    bench.spoil()
    bench.maintain()
    lost = recorded()

    for _ in range(3):
        assert rewrite_damaged(bench.row, "rep-1", bench.drives, Claim())

    assert lost
    assert recorded() == lost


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


def test_blocks_that_repair_filled_with_zeros_cost_no_readable_version(bench):
    bench.fill("ec-4-2", [10_000] * 40)
    row = bench.row
    bench.drives.file(row.drives[2], row.id, row.epoch, 2)[HEADER_SIZE + SECTOR] ^= 1
    for index in (0, 1):
        remove_file(bench, index)
    lost = bench.unreadable()

    bench.maintain()

    assert bench.drives.file(row.drives[0], row.id, row.epoch, 0)
    assert recorded() == bench.unreadable() == lost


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


def test_errors_in_every_sector_are_no_loss_until_they_have_lasted(bench, monkeypatch):
    bench.fill("rep-1")
    fail_reads(monkeypatch, bench.files()[0], 0, 1 << 30)
    with override(jobs={"trash_s": 86_400.0}):
        bench.maintain()
        assert not recorded()
        with pytest.raises(NotEnoughShards):
            bench.unreadable()

        ask("UPDATE segment_shard SET noticed = noticed - interval '11 minutes' RETURNING 1")
        bench.maintain()
    assert recorded() == bench.unreadable() == set(bench.bodies)


def test_only_a_few_reads_salvage_at_once(bench, monkeypatch):
    bench.fill("rep-1", [60_000])
    bench.spoil()
    located, running, counts = place(next(iter(bench.bodies))), set(), []

    async def extent(self, *_):
        running.add(self)
        counts.append(len(running))
        for _ in range(100):
            await asyncio.sleep(0)
        running.remove(self)
        return b"x"

    async def read_all():
        await asyncio.gather(*(bench.segments.reader._salvage(located, 0, 1) for _ in range(12)))

    monkeypatch.setattr(Content, "extent", extent)
    bridge.run(read_all())
    assert max(counts) == 4
