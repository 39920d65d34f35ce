"""What a holder of a descriptor owes before it counts a copy."""

import errno
import os
from uuid import uuid4

import pytest

from objstore_core.base.errors import DriveFenced, DriveFull, NodeUnreachable, ShardMissing
from objstore_core.base.io.malloc import page_aligned
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.stores.base import ShardStore
from tests.support.disks import TestDisk
from tests.support.nodes import RunningNode, opened
from tests.support.shard_stores import publish

pytestmark = pytest.mark.cluster


def called(disk: TestDisk) -> list[str]:
    return [entry.split()[0] for entry in disk.trace]


async def is_fenced(store: ShardStore) -> None:
    """The node itself says so, to anybody."""
    with pytest.raises(DriveFenced):
        await store.create(ShardName(uuid4(), 1, 0), purpose="shard")


async def test_a_removed_pack_does_not_count_as_durable(
    shared: RunningNode, name: ShardName
) -> None:
    async with opened(shared) as store:
        file = await store.create(name, purpose="pack", header=b"head")
        (shared.paths[0] / name.path).unlink()

        with pytest.raises(ShardMissing, match="removed"):
            await file.write(4, [bytearray(b"more")], sync=True)


async def test_what_is_appended_to_a_durable_file_is_written_durably_in_one_call(
    shared: RunningNode, name: ShardName
) -> None:
    # A build of Python without the flag needs a second system call.
    calls = ["write_durably"] if hasattr(os, "RWF_DSYNC") else ["write_durably", "fdatasync"]
    disk = TestDisk()
    async with opened(shared, 0, disk) as store:
        file = await store.create(name, purpose="pack", header=b"head")
        await file.write(4, [bytearray(b"more")], sync=True)
        await file.write(8, [bytearray(b"and"), bytearray(b" more")], sync=True)

        assert called(disk) == calls * 2
        assert await (await store.open(name)).read(0, 16) == b"headmoreand more"


async def test_unaligned_writes_fall_back_to_the_page_cache(
    shared: RunningNode, name: ShardName
) -> None:
    async with opened(shared) as store:
        file = await store.create(name, purpose="pack", header=b"head", uncached=True)
        await file.write(4, [bytearray(b"odd")], sync=True)
        await file.write(7, [b"read-only"], sync=True)

        assert await (await store.open(name)).read(0, 16) == b"headoddread-only"


async def test_where_the_cache_cannot_be_passed_by_a_thread_writes(
    shared: RunningNode, name: ShardName
) -> None:

    class Cached(TestDisk):
        def bypass_cache(self, fd: int) -> bool:
            return False

    disk = Cached()
    async with opened(shared, 0, disk) as store:
        file = await store.create(name, purpose="shard", header=bytes(4096), uncached=True)
        await file.write(4096, [page_aligned(4096)])
        await file.publish()

    assert called(disk) == ["write", "fdatasync"]


async def test_a_sync_covers_earlier_unsynced_writes(shared: RunningNode, name: ShardName) -> None:
    disk = TestDisk()
    async with opened(shared, 0, disk) as store:
        file = await store.create(name, purpose="pack", header=b"head")
        await file.write(4, [bytearray(b"more")])
        await file.write(8, [bytearray(b"last")], sync=True)

    assert called(disk) == ["write", "write", "fdatasync"]


async def test_a_draft_is_synced_whole_because_its_header_was_not(
    shared: RunningNode, name: ShardName
) -> None:
    disk = TestDisk()
    async with opened(shared, 0, disk) as store:
        file = await store.create(name, purpose="shard", header=b"head")
        await file.write(4, [b"more"], sync=True)

    assert called(disk) == ["write", "fdatasync"]


async def test_a_failed_sync_fences_the_drive_at_its_node(
    shared: RunningNode, name: ShardName
) -> None:
    disk = TestDisk()
    async with opened(shared, 1, disk) as store, opened(shared, 1) as other:
        file = await store.create(name, purpose="pack", header=b"head")
        await file.write(4, [b"unsynced"])
        disk.fail("fdatasync", errno.EIO)
        with pytest.raises(DriveFenced):
            await file.write(4, [b"more"], sync=True)
        disk.faults.clear()

        await is_fenced(other)
        with pytest.raises(ShardMissing, match="closed"):
            await file.sync()


async def test_a_failed_durable_write_fences_the_drive_at_its_node(
    shared: RunningNode, name: ShardName
) -> None:
    disk = TestDisk()
    drive = 6
    async with opened(shared, drive, disk) as store, opened(shared, drive) as other:
        file = await store.create(name, purpose="pack", header=b"head")
        disk.fail("write_durably", errno.EIO)
        with pytest.raises(DriveFenced):
            await file.write(4, [bytearray(b"more")], sync=True)
        disk.faults.clear()

        await is_fenced(other)
        with pytest.raises(ShardMissing, match="closed"):
            await file.sync()


async def test_a_writer_short_of_memory_fences_nobody(shared: RunningNode, name: ShardName) -> None:
    disk = TestDisk()
    disk.fail("write_durably", errno.ENOMEM)
    async with opened(shared, disk=disk) as store, opened(shared) as other:
        file = await store.create(name, purpose="pack", header=bytes(4096))
        with pytest.raises(NodeUnreachable):
            await file.write(4096, [b"bytes"], sync=True)

        await publish(other, ShardName(name.segment, 2, 0), b"bytes")


async def test_a_failed_write_fences_the_drive(shared: RunningNode, name: ShardName) -> None:
    disk = TestDisk()
    async with opened(shared, 2, disk) as store:
        file = await store.create(name, purpose="shard")
        disk.fail("write", errno.EIO)
        with pytest.raises(DriveFenced):
            await file.write(0, [bytearray(b"bytes")])

        await is_fenced(store)


async def test_a_fsync_without_space_fences_the_drive(shared: RunningNode, name: ShardName) -> None:
    disk = TestDisk()
    async with opened(shared, 3, disk) as store:
        file = await store.create(name, purpose="shard")
        disk.fail("fdatasync", errno.ENOSPC)
        with pytest.raises(DriveFenced):
            await file.sync()

        await is_fenced(store)


async def test_a_durable_write_without_space_fences_nothing(
    shared: RunningNode, name: ShardName
) -> None:
    disk = TestDisk()
    async with opened(shared, 0, disk) as store:
        file = await store.create(name, purpose="pack", header=b"head")
        disk.fail("write_durably", errno.ENOSPC)
        with pytest.raises(DriveFull):
            await file.write(4, [bytearray(b"more")], sync=True)
        disk.faults.clear()

        await (await store.create(name, purpose="shard")).abandon()


async def test_a_write_without_space_fences_nothing(shared: RunningNode, name: ShardName) -> None:
    disk = TestDisk()
    async with opened(shared, 0, disk) as store:
        file = await store.create(name, purpose="shard")
        disk.fail("write", errno.ENOSPC)
        with pytest.raises(DriveFull):
            await file.write(0, [b"bytes"])
        disk.faults.clear()

        await (await store.create(name, purpose="shard")).abandon()


async def test_a_fence_stops_every_other_writer_before_it_counts(
    shared: RunningNode, name: ShardName
) -> None:
    drive = 4
    async with opened(shared, drive) as one, opened(shared, drive) as other:
        file = await one.create(name, purpose="pack", header=b"head")
        await other.report_error(name, errno.EIO)

        with pytest.raises(DriveFenced):
            await file.write(4, [bytearray(b"more")], sync=True)


async def test_a_published_shard_was_synced_by_its_writer_too(
    shared: RunningNode, name: ShardName
) -> None:
    disk = TestDisk()
    async with opened(shared, 0, disk) as store:
        file = await store.create(name, purpose="shard")
        await file.write(0, [b"bytes"])
        await file.publish()

    assert called(disk) == ["write", "fdatasync"]


@pytest.mark.parametrize(("pause_s", "begun"), [(0, 2), (1000, 0)])
async def test_drives_begin_early_with_what_arrives_slowly(
    shared: RunningNode,
    name: ShardName,
    monkeypatch: pytest.MonkeyPatch,
    pause_s: float,
    begun: int,
) -> None:
    monkeypatch.setattr("storage_nodes.stores.local_file._PAUSE_S", pause_s)
    disk = TestDisk()
    async with opened(shared, 0, disk) as store:
        file = await store.create(name, purpose="shard", header=b"head")
        await file.write(4, [b"more"])
        await file.write(8, [b" and"])
        await file.write(12, [b" end"], sync=True)

    assert disk.begun_early == begun
