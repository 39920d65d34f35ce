"""Compacting: what is left in mostly dead segments moves, and their room is free again."""

from __future__ import annotations

import random
import threading
import time
from uuid import UUID

import pytest
from django.db import connection, transaction

from objects.maintenance import rewrite
from objstore_compat.memory_store import MemoryShardStore
from objstore_core.base import config as configuration
from objstore_core.base.io import bridge
from objstore_core.base.names import new_id
from storage_nodes.erasure.coded_layout import CodedLayout
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats.pack_format import RECORD_HEADER, aligned, record_length
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import encoder, layouts
from storage_nodes.maintenance.gather import Moved
from storage_nodes.policy import policy
from tests.support.coded import coded, content, payload_of
from tests.support.drives import CLUSTER, MemoryStorage, SealedPack, ask, forget, located
from tests.support.sparse import coded_packs, leave, state
from tests.support.work import perform, rounds_of
from workers.handlers.segments import collect, compact

pytestmark = pytest.mark.usefixtures("journaled", "at_once")


def test_what_is_left_of_several_segments_lies_in_one(drives):
    packs = coded_packs(drives, 3)
    left = leave(packs[0], 2) | leave(packs[1], 3) | packs[2].payloads

    perform(compact.compact)

    assert {version: payload_of(drives, version) for version in left} == left
    assert [state(pack.id) for pack in packs] == ["dead", "dead", "stored"]
    assert len({located(version)[0] for version in left}) == 2


@pytest.mark.parametrize("cell_size", [4 << 10, 96 << 10])
def test_cells_may_end_within_a_block(drives, cell_size):
    """What one checksum covers."""
    with configuration.override(coding={"cell_size": cell_size}):
        packs = coded_packs(drives, 2)
    left = leave(packs[0], 2) | leave(packs[1], 2)

    perform(compact.compact)

    assert {state(pack.id) for pack in packs} == {"dead"}
    assert {version: payload_of(drives, version) for version in left} == left


def test_what_is_all_deleted_meanwhile_is_left_to_collect(drives, monkeypatch):
    packs = coded_packs(drives, 2)
    left = leave(packs[0], 1) | leave(packs[1], 1)
    files, place = drives.files(), compact.targets.drives_for

    def deleted_late(*given):
        for version in left:
            ask("DELETE FROM extent WHERE version_id = %s RETURNING id", version)
        return place(*given)

    monkeypatch.setattr(compact.targets, "drives_for", deleted_late)
    perform(compact.compact)

    assert {state(pack.id) for pack in packs} == {"stored"}
    assert drives.files() == files


def test_the_room_of_what_was_deleted_is_free_again(drives):
    packs = coded_packs(drives, 2)
    left = leave(packs[0], 1) | leave(packs[1], 1)

    perform(compact.compact)
    rounds_of(collect.collect, 3)

    assert {version: payload_of(drives, version) for version in left} == left
    assert len(drives.files()) == 9


def test_room_comes_back_also_where_there_is_none(drives, monkeypatch):
    """Nobody can write, and deleting frees nothing but by moving what is left."""
    packs = coded_packs(drives, 2)
    left = leave(packs[0], 1) | leave(packs[1], 1)
    drives.fill(*drives.everything)
    purposes, create = set(), MemoryShardStore.create

    async def creating(store, name, *, purpose, **given):
        purposes.add(purpose)
        return await create(store, name, purpose=purpose, **given)

    monkeypatch.setattr(MemoryShardStore, "create", creating)
    perform(compact.compact)
    rounds_of(collect.collect, 3)

    assert {version: payload_of(drives, version) for version in left} == left
    assert len(drives.files()) == 9
    assert purposes == {"moved"}


def test_three_lost_drives_keep_nothing_from_being_moved(drives):
    packs = coded_packs(drives, 2)
    left = leave(packs[0], 2) | leave(packs[1], 2)
    row = layouts.segment(packs[0].id)
    drives.lose(*row.drives[:3])

    perform(compact.compact)

    assert {version: payload_of(drives, version) for version in left} == left
    assert "dead" in {state(pack.id) for pack in packs}


def test_a_segment_that_cannot_be_read_stays_and_its_repair_is_owed(drives):
    packs = coded_packs(drives, 2)
    leave(packs[0], 2)
    left = leave(packs[1], 2)
    row = layouts.segment(packs[0].id)
    for index in range(4):
        drives.file(row.drives[index], row.id, row.epoch, index)[5000] ^= 1

    perform(compact.compact)

    assert [state(pack.id) for pack in packs] == ["stored", "dead"]
    assert {version: payload_of(drives, version) for version in left} == left
    assert ask("SELECT key FROM job WHERE family = 'repair'") == [(str(packs[0].id),)]
    assert layouts.known_damage(row) == dict.fromkeys(range(4), "corrupt")


@pytest.mark.parametrize("place", [0, RECORD_HEADER], ids=["header", "payload"])
def test_a_segment_with_a_corrupt_record_is_kept_whole_while_others_move(drives, place, caplog):
    """Its shards pass their checksums, so only the record's own verification finds the damage."""
    corrupt, sound = coded_packs(drives, 2)
    intact, damaged = kept = leave(corrupt, 2)
    moved = leave(sound, 2)
    _corrupt_content(drives, corrupt.id, located(damaged)[1] + place)
    extents, shards = list(map(located, kept)), _shards_of(drives, corrupt.id)

    perform(compact.compact)
    rounds_of(collect.collect, 3)

    assert state(corrupt.id) == "stored"
    assert list(map(located, kept)) == extents
    assert _shards_of(drives, corrupt.id) == shards
    assert payload_of(drives, intact) == kept[intact]
    assert _shards_of(drives, sound.id) == {}
    assert {version: payload_of(drives, version) for version in moved} == moved
    assert _skipped(caplog) == [str(corrupt.id)]


def test_nothing_is_written_or_removed_when_every_segment_is_corrupt(drives, caplog):
    packs = coded_packs(drives, 2)
    for pack in packs:
        [version] = leave(pack, 1)
        _corrupt_content(drives, pack.id, located(version)[1] + RECORD_HEADER)
    files = drives.files()

    perform(compact.compact)
    rounds_of(collect.collect, 3)

    assert {state(pack.id) for pack in packs} == {"stored"}
    assert drives.files() == files
    assert sorted(_skipped(caplog)) == sorted(str(pack.id) for pack in packs)


def test_a_segment_of_which_every_block_can_be_had_is_moved(drives):
    """More shards are damaged than it may lose, each at another place."""
    with configuration.override(coding={"cell_size": 256 << 10}):
        packs = coded_packs(drives, 2)
    left = leave(packs[0], 2) | leave(packs[1], 2)
    row = layouts.segment(packs[0].id)
    for index in range(4):
        file = drives.file(row.drives[index], row.id, row.epoch, index)
        file[HEADER_SIZE + index * BLOCK] ^= 1

    perform(compact.compact)

    assert {state(pack.id) for pack in packs} == {"dead"}
    assert {version: payload_of(drives, version) for version in left} == left


def test_an_object_that_came_to_be_named_meanwhile_is_not_lost(drives, monkeypatch):
    """A copy shares an extent that was about to be left behind."""
    packs = coded_packs(drives, 2)
    left = leave(packs[0], 2) | leave(packs[1], 2)
    gone = list(packs[0].payloads)[5]
    move = compact.targets.move

    def moving_late(*given):
        name_again(packs[0], gone)
        return move(*given)

    monkeypatch.setattr(compact.targets, "move", moving_late)
    perform(compact.compact)

    assert {state(pack.id) for pack in packs} == {"stored"}
    left |= {gone: packs[0].payloads[gone]}
    assert {version: payload_of(drives, version) for version in left} == left


def test_bodies_that_were_coded_together_are_moved_as_well(drives):
    """They lie in their segment without a record around each."""
    bodies = [bytes([n]) * 300_000 for n in range(10)]
    segment, versions = _coded_together(drives, bodies)
    for version in versions[2:]:
        forget(version)

    perform(compact.compact)

    assert state(segment) == "dead"
    for version, body in zip(versions, bodies[:2], strict=False):
        place, offset, _ = located(version)
        assert content(drives, place)[offset : offset + len(body)] == body


def test_a_longer_copy_that_came_meanwhile_is_not_cut_short(drives, monkeypatch):
    """A copy of a part is what is left of an object; a copy of all of it is under way."""
    body = random.Random(1).randbytes(300_000)
    segment, [whole, *others] = _coded_together(drives, [body] * 10)
    for version in (whole, *others):
        forget(version)
    begins, late = new_id(), new_id()
    _name_bytes(begins, segment, 0, 100_000)
    move = compact.targets.move

    def moving_late(*given):
        _name_bytes(late, segment, 0, len(body))
        return move(*given)

    monkeypatch.setattr(compact.targets, "move", moving_late)
    perform(compact.compact)

    for version, length in ((begins, 100_000), (late, len(body))):
        place, offset, _ = located(version)
        assert content(drives, place)[offset : offset + length] == body[:length]


def test_who_deletes_many_objects_meanwhile_is_given_way(drives, monkeypatch):
    """A batch of deletes holds one extent, and wants others that are being moved."""
    packs = coded_packs(drives, 2)
    left = leave(packs[0], 3) | leave(packs[1], 3)
    first, *others, last = left
    begun = threading.Event()

    def delete_many():
        try:
            with transaction.atomic():
                forget(others[1])
                begun.set()
                time.sleep(0.3)
                for version in (first, others[0], others[2], others[3]):
                    forget(version)
        finally:
            connection.close()

    move = rewrite.move

    def moving_late(*given):
        deleting.start()
        begun.wait()
        return move(*given)

    deleting = threading.Thread(target=delete_many)
    monkeypatch.setattr(rewrite, "move", moving_late)
    perform(compact.compact)
    deleting.join()

    assert {state(pack.id) for pack in packs} == {"dead"}
    assert ask("SELECT version_id FROM extent") == [(last,)]
    assert payload_of(drives, last) == left[last]


@pytest.mark.parametrize(
    ("setting", "value"),
    [("plan_cache_mode", "force_generic_plan"), ("work_mem", "64kB")],
    ids=["on an old connection", "with little memory"],
)
def test_thousands_of_extents_move_in_a_moment(drives, setting, value):
    """PostgreSQL plans anew for the first calls only, and compares each with each rather than write
    a hash table to disk, where it believes that it will soon have found one.
    """
    number = 20_000
    segment, _ = _coded_together(drives, [b"one"])
    ask(
        'INSERT INTO extent (version_id, position, segment_id, "offset", skip, length)'
        " SELECT gen_random_uuid(), 0, %s, n, 0, 1 FROM generate_series(1, %s) n RETURNING id",
        segment,
        number,
    )
    with connection.cursor() as cursor:
        cursor.execute("ANALYZE extent")
    target, places = new_id(), list(range(number + 1))
    moved = Moved([segment] * len(places), places, places, [3] * len(places))
    layouts.open_target(target, "ec-6-3", owner="one", drives=[1] * 9, cell_size=4096, size=number)

    with transaction.atomic():
        ask("SELECT set_config(%s, %s, true)", setting, value)
        ask("SELECT set_config('statement_timeout', '5s', true)")
        assert rewrite.move([layouts.segment(segment)], target, moved, 60.0)


def name_again(pack: SealedPack, version: UUID) -> None:
    """An extent for an object of this segment that had lost its own."""
    place = 0
    for each, payload in pack.payloads.items():
        if each == version:
            break
        place = aligned(place + record_length(len(payload)))
    ask(
        'INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip, length)'
        " VALUES (%s, 0, %s, %s, %s, 0, %s) RETURNING id",
        version,
        pack.id,
        place,
        len(payload),
        len(payload),
    )


def _coded_together(drives: MemoryStorage, bodies: list[bytes]) -> tuple[UUID, list[UUID]]:
    space, wanted = b"".join(bodies), policy("ec-6-3")
    layout = CodedLayout(
        cluster=CLUSTER,
        segment=new_id(),
        epoch=1,
        policy=wanted,
        cell_size=64 << 10,
        size=len(space),
        drives=list(range(1, 10)),
    )
    bridge.run(encoder.write(layout, space, drives.stores))
    ask(
        "INSERT INTO segment (id, storage_policy, layout, state, epoch, size, drives, cell_size)"
        " VALUES (%s, 'ec-6-3', 'coded', 'stored', 1, %s, %s, %s) RETURNING id",
        layout.segment, layout.size, list(layout.drives), layout.cell_size,
    )  # fmt: skip
    versions, offset = [], 0
    for body in bodies:
        versions.append(new_id())
        _name_bytes(versions[-1], layout.segment, offset, len(body))
        offset += len(body)
    return layout.segment, versions


def _name_bytes(version: UUID, segment: UUID, offset: int, length: int) -> None:
    """An extent outside of records."""
    ask(
        'INSERT INTO extent (version_id, position, segment_id, "offset", skip, length)'
        " VALUES (%s, 0, %s, %s, 0, %s) RETURNING id",
        version,
        segment,
        offset,
        length,
    )


def _corrupt_content(drives: MemoryStorage, segment: UUID, offset: int) -> None:
    """Flip one bit of a segment's content, and write its shards again with valid checksums."""
    space = bytearray(content(drives, segment))
    space[offset] ^= 1
    for drive, name in _shards_of(drives, segment):
        del drives.everything[drive].shards[name]
    bridge.run(encoder.write(coded(layouts.segment(segment)), bytes(space), drives.stores))


def _shards_of(drives: MemoryStorage, segment: UUID) -> dict[tuple[int, ShardName], bytes]:
    return {
        (drive, name): bytes(file)
        for drive, store in drives.everything.items()
        for name, file in store.shards.items()
        if name.segment == segment
    }


def _skipped(caplog: pytest.LogCaptureFixture) -> list[str]:
    """The segments that compaction reported as corrupt."""
    return [one.segment for one in caplog.records if one.msg == "Segment skipped by compaction"]
