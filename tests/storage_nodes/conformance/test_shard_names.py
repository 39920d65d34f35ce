"""Names in every ShardStore: trashed and brought back, listed, of shards and of journal files."""

from uuid import UUID

import pytest

from objstore_core.base.errors import ShardMissing
from storage_nodes.formats.shard_name import JournalName, ShardName
from storage_nodes.stores.base import ShardStore
from tests.support.shard_stores import BLOCK, content, publish


async def test_a_trashed_shard_is_missing_and_comes_back(
    store: ShardStore, name: ShardName
) -> None:
    await publish(store, name, BLOCK)

    assert await store.trash(name)
    with pytest.raises(ShardMissing):
        await store.open(name)
    trashed = await store.stat(name)
    assert trashed is not None
    assert trashed.trashed

    assert await store.restore(name)
    assert await content(store, name) == BLOCK


async def test_who_reads_what_was_deleted_gets_it_from_the_trash(
    store: ShardStore, name: ShardName
) -> None:
    await publish(store, name, BLOCK)
    await store.trash(name)

    reader = await store.open(name, trashed=True)

    assert await reader.read(0, len(BLOCK)) == BLOCK
    assert await reader.read(10, 5) == BLOCK[10:15]
    await reader.close()
    with pytest.raises(ShardMissing):
        await store.open(name)


async def test_what_has_its_name_is_read_before_what_lies_in_the_trash(
    store: ShardStore, name: ShardName
) -> None:
    await publish(store, name, BLOCK)
    await store.trash(name)
    await publish(store, name, BLOCK[::-1])

    reader = await store.open(name, trashed=True)

    assert await reader.read(0, len(BLOCK)) == BLOCK[::-1]
    await reader.close()


async def test_trashing_and_restoring_may_be_repeated(store: ShardStore, name: ShardName) -> None:
    await publish(store, name, BLOCK)

    assert await store.trash(name)
    assert not await store.trash(name)
    assert await store.restore(name)
    assert await store.restore(name)
    assert await content(store, name) == BLOCK


async def test_restoring_what_was_never_there_does_nothing(
    store: ShardStore, name: ShardName
) -> None:
    assert not await store.restore(name)
    assert await store.stat(name) is None


async def test_only_old_trash_is_unlinked(store: ShardStore, name: ShardName) -> None:
    await publish(store, name, BLOCK)
    await store.trash(name)

    assert await store.empty_trash(3600) == 0
    assert await store.stat(name) is not None
    assert await store.empty_trash(0) >= 1
    assert await store.stat(name) is None
    assert not await store.restore(name)


async def test_a_drive_tells_how_long_ago_a_shard_was_written(
    store: ShardStore, name: ShardName
) -> None:
    await publish(store, name, BLOCK)

    found = await store.stat(name)

    assert found is not None
    assert found.age_s is not None
    assert -1 < found.age_s < 60


async def test_names_lists_what_is_published_and_goes_on_behind_any_of_them(
    store: ShardStore,
) -> None:
    made = {ShardName(UUID(int=number << 40 | number), 1, 0) for number in range(1, 30)}
    for each in made:
        await publish(store, each, b"x")

    listed = [each async for each in store.names()]
    assert made <= set(listed)
    assert len(listed) == len(set(listed))
    behind = [each async for each in store.names(after=listed[10])]
    assert behind == listed[11:]


async def test_names_leaves_out_the_trash(store: ShardStore, name: ShardName) -> None:
    await publish(store, name, BLOCK)
    await store.trash(name)

    assert name not in [each async for each in store.names()]


async def test_a_journal_file_is_kept_like_a_shard_and_is_none(store: ShardStore) -> None:
    name = JournalName(77, 1 << 63, "jrn")
    await publish(store, name, BLOCK, b"tail")

    assert await content(store, name) == BLOCK + b"tail"
    assert name in [each async for each in store.journal_names()]
    assert name not in [each async for each in store.names()]


async def test_journal_files_are_listed_by_number(store: ShardStore) -> None:
    made = [JournalName(1000 + n, 9 - n, "snap" if n == 3 else "jrn") for n in range(6)]
    for each in reversed(made):
        await publish(store, each, b"x")

    listed = [each async for each in store.journal_names()]
    assert [each for each in listed if each.number >= 1000] == made


async def test_a_trashed_journal_file_comes_back(store: ShardStore) -> None:
    name = JournalName(78, 1, "snap")
    await publish(store, name, BLOCK)

    assert await store.trash(name)
    assert name not in [each async for each in store.journal_names()]
    assert await store.restore(name)
    assert await content(store, name) == BLOCK
