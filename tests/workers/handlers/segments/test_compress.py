"""Compression at rest, from the jobs to the reader, over real rows and drives in memory."""

from random import Random
from types import SimpleNamespace

import orjson
import pytest
from django.core.management import CommandError

from objects import blocking
from objects.services.versions import durability
from objstore_core.base import failpoints
from objstore_core.base.config import override
from objstore_core.base.errors import NotEnoughShards
from objstore_core.base.io import bridge
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import Job
from storage_nodes.cluster import compression, space
from storage_nodes.cluster.redundancy import redundancy
from storage_nodes.formats import frames
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.maintenance import coded_space, compressor, layouts
from storage_nodes.models import Segment
from storage_nodes.read import compressed
from tests.support.commands import run_json
from tests.support.compressible import text
from tests.support.drives import forget, located
from tests.support.job_bench import Bench, place
from tests.support.sparse import leave
from tests.support.work import Claim, perform, rounds_of
from workers.handlers.integrity.repair import repair
from workers.handlers.integrity.scrub import scrub
from workers.handlers.placement.moves import move_shard
from workers.handlers.segments.collect import collect
from workers.handlers.segments.compact import compact, read_space
from workers.handlers.segments.compress import compress
from workers.handlers.segments.erase import erase

pytestmark = pytest.mark.usefixtures("journaled", "at_once")
POLICIES = ["ec-6-3", "rep-3", "rep-1"]


@pytest.fixture
def bench(drives):
    made = Bench(drives)
    yield made
    bridge.run(made.segments.close())
    bridge.run(made.lanes.close())


def turn(enabled):
    compression.change(enabled, actor="test")


def compress_all():
    turn(True)
    perform(compress)
    rounds_of(collect, 2)


@pytest.mark.parametrize("policy", POLICIES)
def test_existing_data_shrinks_in_place_and_keeps_its_redundancy(bench, policy):
    pack = bench.pack(policy)
    version = next(iter(pack.payloads))

    def unchanged():
        one = place(version)
        return one.offset, one.size, one.drives, durability.of_locations([one]), redundancy()

    before, used = unchanged(), space.usage()["live_bytes"]
    compress_all()

    assert unchanged() == before
    bench.assert_reads(pack.payloads)
    row, usage = layouts.segment(pack.id), space.usage()
    files = [bench.drives.file(drive, row.id, row.epoch, n) for n, drive in enumerate(row.drives)]
    assert usage["live_bytes"] < sum(map(len, files)) < 0.7 * used
    assert usage["live_bytes"] + usage["saved_bytes"] == pytest.approx(used, rel=0.02)


def test_a_store_without_compression_queues_nothing_and_keeps_the_released_locations(bench):
    has_work = "SELECT slot_has_work('compress', '{\"compact_after_s\": 0}')"
    pack = bench.pack()
    perform(compress)
    [location] = orjson.loads(statements.one("SELECT locate(%s)", next(iter(pack.payloads))))
    assert len(location) == 14
    assert not statements.one(has_work)

    turn(True)
    assert not statements.one(has_work)  # a pass is queued already
    Job.objects.get(family="compress").delete()
    statements.changed(
        "INSERT INTO job_family (name, paused, last_slot, changed)"
        " VALUES ('compress', false, now(), now())"
    )
    assert statements.one(has_work)
    perform(compress)
    assert not statements.one(has_work)


def test_random_bytes_are_sampled_once_and_never_read_whole(bench, monkeypatch):
    before = layouts.segment(bench.pack(is_text=False).id)
    monkeypatch.delattr(coded_space, "read")
    compress_all()
    monkeypatch.delattr(compressor, "sampled_ratio")
    compress_all()

    assert layouts.segment(before.id) == before
    assert compression.describe()["incompressible_bytes"] == before.size


def test_encode_compresses_in_its_own_pass(bench):
    turn(True)
    pack, noise = bench.pack(), bench.pack(is_text=False)

    assert layouts.segment(pack.id).stored_size
    assert Segment.objects.get(is_incompressible=True).id == noise.id
    bench.assert_reads(pack.payloads | noise.payloads)


@pytest.mark.parametrize("policy", POLICIES)
@pytest.mark.parametrize("is_on", [True, False])
def test_compaction_compresses_and_does_not_unpack_when_it_is_off(bench, policy, is_on):
    packs = [bench.pack(policy, seed=seed) for seed in range(2)]
    if not is_on:
        compress_all()
    turn(is_on)
    left = leave(packs[0], 4) | leave(packs[1], 4)
    perform(compact)

    [target] = {located(version)[0] for version in left}
    assert layouts.segment(target).stored_size
    bench.assert_reads(left)


@pytest.mark.parametrize("fault", ["wrong frames", "encode.all-shards", "encode.swapping", "drive"])
def test_a_failed_attempt_changes_nothing_and_is_repeated(bench, monkeypatch, fault):
    pack, pack_frames = bench.pack(), frames.pack
    before = layouts.segment(pack.id)
    with monkeypatch.context() as patch:
        if fault == "wrong frames":
            patch.setattr(frames, "pack", lambda content, *rest: pack_frames(content[::-1], *rest))
        elif fault == "drive":
            bench.drives.hide(before.drives[-1])
        else:
            failpoints.arm(f"{fault}=raise:EIO")
        compress_all()
    assert layouts.segment(pack.id) == before
    bench.assert_reads(pack.payloads)

    failpoints.arm("")
    bench.drives.show(*before.drives)
    compress_all()
    assert layouts.segment(pack.id).stored_size


@pytest.mark.parametrize("policy", ["ec-6-3", "rep-3"])
def test_rot_and_lost_drives_are_read_around_and_repaired(bench, drives, policy):
    pack = bench.pack(policy)
    compress_all()
    row = layouts.segment(pack.id)
    files = [bytes(drives.file(drive, row.id, row.epoch, n)) for n, drive in enumerate(row.drives)]
    for at in (30, 20_000):  # the index and a frame
        drives.file(row.drives[0], row.id, row.epoch, 0)[HEADER_SIZE + at] ^= 1
    perform(scrub, full=True)
    assert layouts.known_damage(row) == {0: "corrupt"}
    drives.lose(*row.drives[1 : row.rules.parity])

    bench.assert_reads(pack.payloads)
    perform(repair, row.id)

    now = layouts.segment(row.id).drives
    assert [drives.file(drive, row.id, row.epoch, n) for n, drive in enumerate(now)] == files


def test_a_shard_that_is_drained_meanwhile_stays_on_its_new_drive(bench, drives, monkeypatch):
    pack, begin = bench.pack("rep-1"), layouts.begin_layout

    def drained_first(row, planned):
        assert move_shard(row, SimpleNamespace(index=0, drive=9, reason="drain"), drives, Claim())
        return begin(row, planned)

    monkeypatch.setattr(layouts, "begin_layout", drained_first)
    compress_all()
    drives.remove(1)

    bench.assert_reads(pack.payloads)


def test_rot_in_the_only_copy_fails_the_read_and_spares_distant_objects(bench, drives):
    pack = bench.pack("rep-1")
    compress_all()
    bench.assert_reads(pack.payloads)
    row = layouts.segment(pack.id)
    drives.file(1, row.id, row.epoch, 0)[HEADER_SIZE + row.stored_size - 20_000] ^= 1
    bench.segments.shards.forget_drives([1])

    with pytest.raises(NotEnoughShards):
        bench.assert_reads(dict([pack.payloads.popitem()]))
    bench.assert_reads(pack.payloads)


@pytest.mark.parametrize("policy", ["rep-1", "rep-3"])
@pytest.mark.parametrize(
    ("at", "lost"),
    [(HEADER_SIZE, [0]), (HEADER_SIZE + 40_960, [1]), (-512, [])],
    ids=["index", "block of the index", "footer"],
)
def test_a_bad_sector_in_the_last_copy_loses_only_its_frames(bench, drives, policy, at, lost):
    pack = bench.pack(policy, [50_000] * 8)
    compress_all()
    row = layouts.segment(pack.id)
    *others, last = row.drives
    drives.lose(*others)
    drives.file(last, row.id, row.epoch, len(others))[at : at + 512 or None] = bytes(512)

    for number, (version, body) in enumerate(pack.payloads.items()):
        if number in lost:
            with pytest.raises(NotEnoughShards):
                bench.assert_reads({version: body})
        else:
            bench.assert_reads({version: body})


@pytest.mark.parametrize("policy", POLICIES)
def test_random_ranges_read_back_while_segments_are_rewritten(bench, monkeypatch, policy):
    """Streams stay open across the jobs, which delete the files that they began with."""
    monkeypatch.setattr(compressed, "CACHE_BYTES", 1500)
    chance, bodies, deleted, streams = Random(policy), {}, [], []

    def advance():
        bench.segments.shards.forget_drives(bench.drives.everything)
        for _, stream, rest in streams:
            piece = bridge.run(stream.next())
            assert rest.startswith(piece)
            assert 0 < len(piece) <= stream.window
            del rest[: len(piece)]
        streams[:] = [one for one in streams if one[2]]

    for seed in range(4):
        turn(seed % 2 == 1)
        lengths = [chance.randrange(32, chance.choice([5000, 200_000])) for _ in range(10)]
        bodies |= bench.pack(policy, [70_000, *lengths], seed=seed).payloads
        large = text(chance, 1_500_000) + chance.randbytes(200_000)
        bodies[newest := bench.upload(large, policy)] = large
        turn(True)
        for job in chance.sample([compress, compact, erase], 3):
            for version in [newest, *chance.sample(list(bodies), 3)]:
                start, stop = sorted(chance.sample(range(len(bodies[version]) + 1), 2))
                wanted = bodies[version][start:stop]
                stream = bench.stream(version, start, stop)
                # With a larger window it would read ahead, at a time that the seed does not decide.
                stream.window = 64 << 10
                streams.append((version, stream, bytearray(wanted)))
                assert bridge.run(bench.segments.read(place(version), start, stop)) == wanted
            busy = {one[0] for one in streams}
            for version in [one for one in bodies if one not in busy and chance.random() < 0.2]:
                forget(version)
                deleted.append(bodies.pop(version)[:32])
            with override(jobs={"erase_within_s": 1e-6}):
                perform(job)
            rounds_of(collect, 2)
            advance()
    while streams:
        advance()
    with override(jobs={"erase_within_s": 1e-6}):
        perform(erase)

    bench.assert_reads(bodies)
    rows = layouts.segments(layouts.AT_REST)
    assert any(row.stored_size for row in rows)
    kept = b"".join(read_space(row, bench.drives, {}) for row in rows)
    assert deleted
    assert not any(one in kept for one in deleted)


def test_the_dry_run_predicts_the_saving_and_changes_nothing(bench, monkeypatch):
    monkeypatch.setattr(blocking, "store", lambda: bench)
    for policy in POLICIES:
        bench.pack(policy)
    bench.pack(lengths=[2_000_000], is_text=False)
    before = run_json("cluster", "compression")

    estimate = run_json("cluster", "compression", "on", "--dry-run")
    with pytest.raises(CommandError, match="cannot take"):
        run_json("cluster", "compression", "off", "--dry-run")

    assert run_json("cluster", "compression") == before
    assert run_json("cluster", "compression", "on")["enabled"]
    perform(compress)
    after = run_json("cluster", "compression")
    saved = after["original_bytes"] - after["stored_bytes"]
    assert estimate["saving_bytes"] == pytest.approx(saved, rel=0.1)
    assert (estimate["pending_bytes"], after["pending_bytes"]) == (before["pending_bytes"], 0)
