"""Taking files off drives: into the trash first, out of it later.

Here: the byte side of collecting. Not here: the decision that nobody names a file (`layouts`,
`objects.maintenance.rewrite`), which is made under locks before any of this is called.

Promise: everything here may be repeated, and may stop anywhere; until `empty` has run, every file
can be restored by its node.
"""

import asyncio
from collections.abc import Mapping, Sequence

from objstore_core.base.errors import StoreError
from objstore_core.base.failpoints import declare
from storage_nodes.formats.shard_file import HEADER_SIZE
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.maintenance.orphans import File
from storage_nodes.maintenance.retired import RetiredRow
from storage_nodes.stores.base import ShardStore

TRASHED = declare(
    "collect.trashed", point="C13", doc="files renamed into trash, the row not updated"
)
UNLINKING = declare("collect.unlinking", point="C13", doc="before trash is unlinked")

# A drive lists this many files between two questions to the database.
PAGE = 500
_MOST_PADDING = 4096


async def trash(
    row: RetiredRow,
    drives: Sequence[int],
    stores: Mapping[int, ShardStore],
    *,
    is_replaced: bool = False,
) -> bool:
    """Trash the row's files on these drives (by index; 0: none). False: some could not be asked."""

    async def one(index: int, drive: int) -> bool:
        try:
            await stores[drive].trash(
                ShardName(row.segment, row.epoch, index), is_replaced=is_replaced
            )
        except StoreError, OSError, KeyError:
            return False
        return True

    done = await asyncio.gather(*(one(i, drive) for i, drive in enumerate(drives) if drive))
    await TRASHED.reach()
    return all(done)


async def is_replaced(
    row: RetiredRow, now: SegmentRow | None, stores: Mapping[int, ShardStore]
) -> bool:
    """Whether no restore needs the files. Encoding cuts off the deleted records at a pack's end."""
    if now is None or now.id != row.segment or now.state == "dead":
        return False
    if now.epoch == row.epoch:
        return True

    async def has_more(index: int, drive: int) -> bool:
        reader = await stores[drive].open(ShardName(row.segment, row.epoch, index))
        try:
            rest = reader.size - (end := HEADER_SIZE + now.size)
            return rest > _MOST_PADDING or (rest > 0 and any(await reader.read(end, rest)))
        finally:
            await reader.close()

    try:
        return not any([await has_more(*one) for one in enumerate(row.drives) if one[1]])
    except StoreError, OSError, KeyError:
        return False


async def present(row: SegmentRow, stores: Mapping[int, ShardStore]) -> set[int]:
    """Which shards of the present layout are where the row says."""

    async def is_there(index: int, drive: int) -> bool:
        try:
            stat = await stores[drive].stat(ShardName(row.id, row.epoch, index))
        except StoreError, OSError, KeyError:
            return False
        return stat is not None and not stat.trashed

    answers = await asyncio.gather(*(is_there(i, drive) for i, drive in enumerate(row.drives)))
    return {index for index, answer in enumerate(answers) if answer}


async def empty(store: ShardStore, *, keep_s: float, least_s: float, fraction: float) -> int:
    """Unlink what has lain in a drive's trash for `keep_s`, and how many files went.

    While the trash takes more than `fraction` of the drive, the oldest go earlier, but nothing
    younger than `least_s`.
    """
    await UNLINKING.reach()
    gone = await store.empty_trash(keep_s)
    while keep_s > least_s and fraction < 1:
        space = await store.space()
        if space.trash_bytes <= fraction * space.size_bytes:
            break
        keep_s = max(least_s, keep_s / 2)
        gone += await store.empty_trash(keep_s)
    return gone


async def page_of_names(store: ShardStore, after: ShardName | None) -> list[File]:
    """The next files of a drive as (segment, epoch, index); empty at the end."""
    page: list[File] = []
    async for name in store.names(after):
        page.append((name.segment, name.epoch, name.index))
        if len(page) == PAGE:
            break
    return page


async def untouched(store: ShardStore, files: Sequence[File], for_s: float) -> list[File]:
    """Those of a drive's files that were last written so long ago, by the drive's own clock."""
    found = await asyncio.gather(*(store.stat(ShardName(*file)) for file in files))
    ages_s = [stat.age_s if stat else None for stat in found]
    return [file for file, age_s in zip(files, ages_s, strict=True) if age_s and age_s > for_s]
