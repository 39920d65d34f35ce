"""Examines a drive that was away during a recovery, and has returned with newer data.

The store goes on serving unless that data has access rules or locks. Every health check that sees
the drive queues the job, until there is a verdict.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Generator, Iterator, Sequence
from functools import cache
from pathlib import Path
from uuid import UUID

from django.db.models import F

from buckets.models import Bucket
from objstore_core.base.config import config
from objstore_core.base.errors import OutdatedDatabase, StoreError
from objstore_core.django_helpers import statements
from objstore_core.jobs.step import Step
from storage_nodes.formats.shard_name import JournalName
from storage_nodes.journal import newer_rules
from storage_nodes.journal.folder import JournalFolder
from storage_nodes.journal.format import Entry
from storage_nodes.models import DatabaseHistory, Drive, DriveCoverage
from storage_nodes.node.keyfile import load
from storage_nodes.stores.http import HttpNode, HttpShardStore
from workers.helpers.storage import run

log = logging.getLogger(__name__)
_TIMEOUT_S = 30.0
# Both histories draw the same ids, so the time tells their changes apart.
_HAS_CHANGE = """
SELECT EXISTS (SELECT FROM change WHERE xid = %s::text::xid8 AND id = %s AND at = %s::timestamptz)
"""
# The last transaction that a merge has taken from this journal; see `divergence.remember_merge`.
_MERGED_UP_TO = """
SELECT coalesce(max((digests ->> 'reached')::bigint), 0) FROM diverged_row
 WHERE operation = 'source' AND (digests ->> 'lineage')::uuid = %s
"""


def examine(drive_id: int, cursor: int | None) -> Iterator[Step]:
    """The cursor is the number of the last file that was read."""
    undecided = DriveCoverage.objects.filter(
        pk=drive_id, state=DriveCoverage.State.AHEAD, has_newer_rules=None
    )
    if (row := undecided.first()) is None or row.journal_number is None:
        return
    drive = row.drive
    node = run(_connect(drive.node.address))
    try:
        store, reached = HttpShardStore(drive.uuid, node), _reached(node, drive)
        found = yield from _search(store, row.journal_number, reached, cursor or 0, row.lineage)
    except StoreError as error:
        log.warning("Failed to examine a drive", extra={"drive": drive_id, "why": str(error)})
        return
    finally:
        run(node.close())
    undecided.update(has_newer_rules=found)
    if found:
        log.error(OutdatedDatabase().message, extra={"drive": drive_id})


def has_newer_rules(
    path: Path, known: int, reached: int, lineage: UUID | None, others: Sequence[Path]
) -> bool:
    """The same examination for a host that is starting. `others` are its other drives."""
    steps = _search(
        JournalFolder(path), known, reached, 0, lineage, [JournalFolder(one) for one in others]
    )
    while True:
        try:
            next(steps)
        except StopIteration as end:
            return bool(end.value)


async def _connect(address: str) -> HttpNode:
    """The inventory has no route to a drive that was marked as gone during its absence."""
    return HttpNode(address, secret=load(config().nodes.key_file).secret, timeout_s=_TIMEOUT_S)


def _reached(node: HttpNode, drive: Drive) -> int:
    """How far the database knows the drive's history, perhaps by a merge from another host."""
    lines = run(node.drives(drive.node.name))["drives"]
    marks = [line.get("mark") for line in lines if line["uuid"] == str(drive.uuid)]
    history = DatabaseHistory.objects.filter(pk__in=[one["history"] for one in marks if one])
    return max(history.values_list("position", flat=True), default=0)


def _from_any_drive(name: JournalName, local: Sequence[JournalFolder]) -> list[Entry] | None:
    """A journal file is written to several drives. None if no reachable copy is intact."""
    for folder in local:
        if (entries := run(newer_rules.entries_of(folder, name))) is not None:
            return entries
    drives = Drive.objects.exclude(state=Drive.State.REMOVED)
    drives = drives.order_by(F("last_seen").desc(nulls_last=True))
    for uuid, address in drives.values_list("uuid", "node__address"):
        node = run(_connect(address))
        try:
            entries = run(newer_rules.entries_of(HttpShardStore(uuid, node), name))
        except StoreError:
            continue
        finally:
            run(node.close())
        if entries is not None:
            return entries
    return None


def _has_change(entry: Entry) -> bool:
    """A standby or a backup has rows for its changes. A merge adds none."""
    at = json.loads(entry.payload, parse_int=str).get("at")
    return bool(statements.one(_HAS_CHANGE, str(entry.xid), entry.id, at))


def _search(
    store: newer_rules.Source,
    known: int,
    reached: int,
    done: int,
    lineage: UUID | None = None,
    local: Sequence[JournalFolder] = (),
) -> Generator[Step, None, bool]:
    """`lineage` is that of the drive's mark."""

    @cache
    def has_bucket(bucket_id: str) -> bool:
        return Bucket.objects.filter(pk=bucket_id).exists()

    @cache
    def merged_up_to(name: JournalName) -> int:
        return int(statements.one(_MERGED_UP_TO, run(newer_rules.lineage_of(store, name))))

    def is_contained(name: JournalName, entry: Entry) -> bool:
        """The position alone is no evidence: a recovery also accepts marks beyond its journal."""
        return entry.xid <= reached and (_has_change(entry) or entry.xid <= merged_up_to(name))

    if lineage and not done and run(newer_rules.is_out_of_range(store, known, lineage)):
        return True
    files = run(newer_rules.unknown_files(store, known))
    lacks_beginning = not done and newer_rules.are_trimmed(files, known)
    for name in files:
        if name.kind != "jrn" or name.number <= done:
            continue
        entries = run(newer_rules.entries_of(store, name))
        if entries is None and (entries := _from_any_drive(name, local)) is None:
            return True  # it may have held a revocation
        for entry in entries:
            if lacks_beginning or newer_rules.may_restrict(entry, has_bucket):
                if not is_contained(name, entry):
                    return True
                lacks_beginning = False
        if not lacks_beginning:
            yield Step(done=name.number - known, cursor=name.number)
    return lacks_beginning
