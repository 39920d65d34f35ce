"""A bucket's events from a cursor that the client keeps. Needs no target and no rules."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any

from buckets.values import BucketView
from objects.access.listings import authorize_listing
from objects.access.requester import Requester
from objects.store import Store
from objstore_core.base import clock
from objstore_core.base.errors import CursorExpired, InvalidArgument
from objstore_core.django_helpers import statements
from objstore_features.events import records
from storage_nodes.journal import feed
from storage_nodes.journal.changes import ObjectChange
from storage_nodes.journal.format import Place

# Changes are kept for at least this long.
KEPT_S = 3 * 86_400
# Changes of all buckets that one page examines.
_SCAN_ROWS = 5000
# Lineage, transaction, change, and when nothing came after it (0 if something did).
_CURSOR = re.compile(r"([0-9a-f]{0,8})-([0-9]{1,18})-([0-9]{1,18})-([0-9]{1,12})")
_IS_KEPT = "SELECT true FROM change WHERE xid = %s::text::xid8 AND id = %s"


@dataclass(frozen=True)
class EventPage:
    results: list[dict[str, Any]]
    next_cursor: str
    has_more: bool


async def read(store: Store, who: Requester, name: str, cursor: str, limit: int) -> EventPage:
    """An empty cursor starts at the oldest change that is kept, and `now` at the present."""
    _, bucket = await authorize_listing(store, who, "ListEvents", name)
    return await store.ask(_page, bucket, cursor, limit)


def _page(bucket: BucketView, cursor: str, limit: int) -> EventPage:
    lineage = statements.one("SELECT left(lineage::text, 8) FROM journal_state") or ""
    changes, end, has_more = feed.scan(
        _position(cursor, lineage), records.KINDS, _SCAN_ROWS, bucket.id
    )
    if len(changes) > limit:
        changes, end, has_more = changes[:limit], changes[limit - 1].position, True
    results = [
        records.record(change, event, bucket.name, bucket.canonical_id)
        for change in changes
        if isinstance(change, ObjectChange) and (event := records.event_name(change))
    ]
    caught_up_at = 0 if has_more else int(clock.timestamp())
    return EventPage(results, f"{lineage}-{end.xid}-{end.id}-{caught_up_at}", has_more)


def _position(cursor: str, lineage: str) -> Place:
    if cursor in ("", "now"):
        return Place(feed.horizon() if cursor else 0, 0)
    parts = _CURSOR.fullmatch(cursor)
    if parts is None:
        raise InvalidArgument("The cursor must be `now` or the next_cursor of an earlier page.")
    if parts[1] not in ("", lineage):
        raise CursorExpired(
            "The database was restored or failed over. Start again without a cursor."
        )
    position = Place(int(parts[2]), int(parts[3]))
    if int(parts[4]) < clock.timestamp() - KEPT_S and not statements.one(_IS_KEPT, *position):
        raise CursorExpired()
    return position
