"""Compares two copies of a bucket a page at a time: the versions, the uploads, then side tables."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.errors import OperationAborted
from objstore_core.base.version import (
    MIRROR_2,
)
from objstore_features.namespace.mirror import copies, items, side_tables, tombstones
from objstore_features.namespace.mirror.items import Row
from objstore_features.namespace.mirror.sender import Sender
from objstore_features.namespace.models import Mirror, PendingItem
from objstore_features.replication.configuration import handover

SCAN_PAGE = 1000
_NO_ID, _LAST_ID = str(UUID(int=0)), str(UUID(int=(1 << 128) - 1))


def steps(sender: Sender) -> Iterator[None]:
    """Until the comparison is over, and one batch has held all that was due."""
    while True:
        is_backlog_empty = sender.send_batch()
        if is_backlog_empty and not _compare_page(sender):
            return
        yield


def reads_since(time: datetime) -> Row:
    """The position from which only access times are sent. They count in whole days."""
    return _start_of(side_tables.ACCESS) | {"since": time.date().isoformat() + "T00:00:00+14:00"}


def send_side_table(sender: Sender, position: Row) -> Row | None:
    """One page. Returns the next position, or None after the last table."""
    name, bucket_id, merges = position["table"], sender.mirror.bucket_id, sender.merges
    since = position.get("since")
    rows = side_tables.read(name, bucket_id, position["after"], merges=merges, since=since)
    if rows and MIRROR_2 in sender.features:
        sender.call(
            side_tables.take_rows, table=name, bucket_id=bucket_id, rows=rows, merges=merges
        )
    if len(rows) == side_tables.PAGE:
        return position | {"after": rows[-1][side_tables.TABLES[name].key]}
    names = list(side_tables.TABLES)
    return _start_of(names[names.index(name) + 1]) if name != names[-1] else None


def _start_of(table: str) -> Row:
    # A worker of 0.3.0 takes this for the end of the uploads.
    return {"upload": _LAST_ID, "table": table, "after": _NO_ID}


def _compare_page(sender: Sender) -> bool:
    """Make the differences of one page pending. False if no comparison is due."""
    rows = Mirror.objects.filter(pk=sender.mirror.pk)
    position = rows.values_list("scan", flat=True).first()
    if position is None or sender.mirror.state == Mirror.State.VERIFYING:
        return False
    if "table" in position:
        following = send_side_table(sender, position)
    elif "upload" in position:
        following = _compare_uploads(sender, position)
    else:
        following = _compare_versions(sender, position)
    finished: dict[str, object] = {} if following else {"access_sent": clock.now()}
    if not following and "since" not in position:
        finished |= {"scanned": clock.now(), "behind_since": None}
        finished |= {"handovers": Mirror.Handovers.CURRENT} if sender.hands_over else {}
    rows.filter(scan=position).update(scan=following, **finished)
    return True


def _compare_versions(sender: Sender, after: Row) -> Row:
    own = items.version_range(sender.mirror.bucket_id, after, None, SCAN_PAGE)
    last = {"key": own[-1]["key"], "rank": own[-1]["rank"]} if len(own) == SCAN_PAGE else None
    with_dates = MIRROR_2 in sender.features and not sender.merges
    options = {"with_dates": True} if with_dates else {}
    if sender.hands_over:
        options["with_destinations"] = True
        handover.add_destinations(own)
    sender.note_uses(own)
    answer = sender.call(
        copies.compare_versions,
        bucket_id=sender.mirror.bucket_id,
        after=after,
        last=last,
        fingerprints={row["id"]: items.fingerprint(row, with_date=with_dates) for row in own},
        limit=2 * SCAN_PAGE,
        **options,
    )
    different = set(answer["different"])
    entries = [(row["id"], row["key"], row["size"]) for row in own if row["id"] in different]
    entries += [(id_, key, 0) for id_, key in _to_delete(sender, answer["extra"])]
    sender.add(PendingItem.VERSION, entries)
    return answer["stopped_at"] or last or {"upload": _NO_ID}


def _to_delete(sender: Sender, extra: list[list[str]]) -> list[list[str]]:
    """Of the versions that only the other copy has in a page, those that are to be sent."""
    mirror = sender.mirror
    if sender.merges:
        by_job = tombstones.find(mirror.bucket_id, extra)
        return [one for one in extra if by_job.get(one[0]) is False]
    if extra and (mirror.purpose == Mirror.Purpose.STANDBY or mirror.keeps_copy):
        ids = [one[0] for one in extra]
        # In this order, since a version that is deleted meanwhile then has its tombstone.
        known = {*items.versions(mirror.bucket_id, ids), *tombstones.find(mirror.bucket_id, extra)}
        pending = sender.pending.filter(item_id__in=ids).values_list("item_id", flat=True)
        if set(ids) - known - set(map(str, pending)):
            Mirror.objects.filter(pk=mirror.pk).update(went_back=True)
            raise OperationAborted(
                "The standby has versions that this cell lost, and returns them."
            )
    return extra


def _compare_uploads(sender: Sender, position: Row) -> Row:
    """Every open upload of either side is offered, which sends only the parts that differ."""
    page = {"bucket_id": sender.mirror.bucket_id, "after": position["upload"], "limit": SCAN_PAGE}
    sides = [items.upload_ids(**page)]
    if not sender.merges:
        sides.append(sender.call(copies.list_uploads, **page))
    sender.add(PendingItem.UPLOAD, [(id_, key, 0) for side in sides for id_, key in side])
    ends = [side[-1][0] for side in sides if len(side) == SCAN_PAGE]
    return {"upload": min(ends)} if ends else _start_of(next(iter(side_tables.TABLES)))
