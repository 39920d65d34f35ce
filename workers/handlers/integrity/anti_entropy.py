"""Finds shards that the database expects and a drive's listing lacks, without reading any.

The opposite case, files that the database does not know, is handled by `collect`.
"""

import logging
from collections.abc import Iterator
from typing import Any

from objstore_core.base.config import config
from objstore_core.base.errors import (
    StoreError,
)
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import ANTI_ENTROPY
from objstore_core.jobs.step import Step
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance import layouts
from storage_nodes.maintenance.layouts import AT_REST
from storage_nodes.stores.base import ShardStore
from workers.helpers.storage import run, storage
from workers.runtime.context import Context
from workers.runtime.registry import handles

log = logging.getLogger(__name__)

# The shards of a drive within a range of its listing. The path is that of `ShardName.path`.
_EXPECTED = f"""
SELECT id, epoch, index FROM (
    SELECT id, epoch, replace(id::text, '-', '') AS hex,
           array_position(drives, %(drive)s::integer) - 1 AS index
      FROM segment WHERE {AT_REST} AND drives @> ARRAY[%(drive)s::integer]) shard
 WHERE concat('shards/', substr(hex, 31, 2), '/', substr(hex, 29, 2), '/', hex, '.', epoch, '.',
              index) COLLATE "C" BETWEEN %(first)s AND %(last)s
"""


@handles(ANTI_ENTROPY)
def anti_entropy(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One pass. Progress counts drives."""
    here = storage()
    first, position = cursor or (0, None)
    stores = sorted(here.stores.items())
    for done, (drive, store) in enumerate(stores):
        if drive < first:
            continue
        after = ShardName.parse(position) if position and drive == first else None
        try:
            while after := _compare_page(drive, store, after):
                yield Step(done=done, total=len(stores), cursor=[drive, str(after)])
        except (StoreError, OSError) as error:
            metrics.scrub_findings.add(("unreachable",))
            log.warning("Anti-entropy skipped a drive", extra={"drive": drive, "why": str(error)})
        yield Step(done=done + 1, total=len(stores), cursor=[drive + 1, None])


def _compare_page(drive: int, store: ShardStore, after: ShardName | None) -> ShardName | None:
    """Returns where to continue, or None at the end of the drive."""
    batch = config().jobs.anti_entropy_batch
    listed = run(_list(store, after, batch))
    last = listed[-1] if len(listed) == batch else None
    expected = statements.rows(
        _EXPECTED, drive=drive, first=after.path if after else "", last=last.path if last else "~"
    )
    for name in {ShardName(*row) for row in expected} - set(listed):
        # It may have been written or moved since the listing.
        found, row = run(store.stat(name)), layouts.segment(name.segment)
        if (found and not found.trashed) or row is None or row.epoch != name.epoch:
            continue
        if row.drives[name.index] == drive and layouts.noticed(row, name.index, "missing"):
            metrics.scrub_findings.add(("missing",))
    return last


async def _list(store: ShardStore, after: ShardName | None, batch: int) -> list[ShardName]:
    names = []
    async for name in store.names(after):
        names.append(name)
        if len(names) == batch:
            break
    return names
