"""What jobs do with a segment that is damaged beyond its redundancy."""

from __future__ import annotations

from objects.maintenance import rewrite
from objstore_core.base.config import config
from objstore_core.base.errors import NotEnoughShards
from objstore_core.django_helpers import statements
from storage_nodes.maintenance import retired
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.maintenance.rebuild import PIECE
from storage_nodes.salvage import losses, shards
from storage_nodes.salvage.assessment import Assessment
from storage_nodes.salvage.content import Content, Span
from storage_nodes.salvage.files import SegmentFiles
from storage_nodes.stores.base import ShardStore
from workers.helpers.storage import Storage, run

_FIRST_RETRY_S, _LONGEST_RETRY_S = 15.0, 3600.0
_AGE = "SELECT extract(epoch FROM now() - lost_since)::float8 FROM segment WHERE id = %s"


def retry_s(row: SegmentRow) -> float:
    """How long a job waits for lost data. It grows, since each attempt reads the whole segment."""
    age_s: float = statements.one(_AGE, row.id) or 0.0
    return min(max(_FIRST_RETRY_S, age_s / 4), _LONGEST_RETRY_S)


def examine(row: SegmentRow, here: Storage) -> Assessment | None:
    """Read the segment and record its losses. None if that cannot be decided now."""
    return losses.examine(row, here.stores.__getitem__, here.is_removed)


def for_rewrite(row: SegmentRow, here: Storage) -> Assessment:
    """All that is left of a segment. Raises `NotEnoughShards` if its files may yet give more."""
    found = examine(row, here)
    if found is None or not losses.may_replace_files(row.id, found, config().jobs.trash_s):
        raise NotEnoughShards(segment=row.id)
    if found.lacks_index or not found.files.readers:
        raise NotEnoughShards("A rewrite would keep nothing of the segment.", segment=row.id)
    if found.bounds and losses.has_intact_predecessor(row):
        raise NotEnoughShards("Older files may have the lost bytes.", segment=row.id)
    former = {drive for drives in retired.shards_of(row).values() for drive in drives}
    may_return = found.bounds and not former.isdisjoint(here.away())
    if may_return and not losses.has_lasted(row.id, config().jobs.trash_s):
        raise NotEnoughShards("A drive that is away may have the lost bytes.", segment=row.id)
    return found


def best_file(
    row: SegmentRow, index: int, found: Assessment, here: Storage
) -> tuple[bytearray, bool]:
    """A shard's file with all that can be restored, and whether it improves on the present one."""
    drives = [0 if here.is_removed(drive) else drive for drive in row.drives]

    async def read() -> tuple[bytearray, bool]:
        async with SegmentFiles(row.id, row.epoch, drives, here.stores.__getitem__) as files:
            return await shards.best_file(row, here.cluster, index, files, found)

    return run(read())


def copy_shard(row: SegmentRow, index: int, drive: int, here: Storage) -> bool:
    """Write what is left of a shard to another drive. False if its file may yet give more."""
    found = examine(row, here) if rewrite.is_accounted(row.id) else None
    if found is None or not losses.may_replace_files(row.id, found, losses.short_wait_s()):
        return False
    if index not in found.files.readers and len(found.files.readers) < row.rules.needed:
        return False  # a file of zeros would count as a shard
    if found.bounds and losses.has_intact_predecessor(row):
        return False
    image, _ = best_file(row, index, found, here)
    publish(found, index, image, here.stores[drive])
    return True


def publish(found: Assessment, index: int, image: bytearray, store: ShardStore) -> None:
    """Write a shard's best file."""
    files = found.files
    if found.bounds and (index not in files.readers or index in {*files.away, *files.bad_sectors}):
        losses.note_filling(files.names[index].segment)
    run(shards.publish(files.names[index], image, store))


async def is_blank(row: SegmentRow, gaps: list[Span], here: Storage) -> bool:
    """Whether these ranges of a coded segment hold only zeros."""
    async with SegmentFiles(row.id, row.epoch, row.drives, here.stores.__getitem__) as files:
        content = Content(files, row)
        for start, stop in gaps:
            for at in range(start, stop, PIECE):
                for variant in content.variants:
                    data, _ = await content.read(at, min(at + PIECE, stop), variant)
                    if data.count(0) < len(data):
                        return False
        return files.is_complete
