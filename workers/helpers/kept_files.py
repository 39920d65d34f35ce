"""Protects the files that a recovery kept in place from repairs and moves."""

import logging
from collections.abc import Collection

from objstore_core.base.errors import StoreError
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.models import KeptShard
from workers.helpers.storage import Storage, run

log = logging.getLogger(__name__)


def release_name(row: SegmentRow, index: int, drive: int, here: Storage) -> bool:
    """Whether the shard may be written to the drive, replacing a file of its name.

    A kept file is quarantined first. False if the drive cannot do that now.
    """
    kept = KeptShard.objects.filter(segment_id=row.id, epoch=row.epoch, index=index, drive=drive)
    if (first := kept.first()) is None:
        return True
    try:
        run(here.stores[drive].quarantine(ShardName(row.id, row.epoch, index), first.reason))
    except (StoreError, OSError, KeyError) as error:
        log.warning(
            "A kept file cannot be quarantined, so it is not replaced",
            extra={"drive": drive, "path": first.path, "why": str(error)},
        )
        return False
    kept.delete()
    return True


def describe(row: SegmentRow, indexes: Collection[int], here: Storage) -> str:
    """The kept files that are in the way of these shards. Empty if there are none."""
    usable = {drive.id for drive in here.writable()}
    usable -= {drive for at, drive in enumerate(row.drives) if at not in indexes}
    kept = KeptShard.objects.filter(
        segment_id=row.id, epoch=row.epoch, index__in=indexes, drive__in=usable
    )
    return " or ".join(map(str, kept.order_by("drive", "index")))
