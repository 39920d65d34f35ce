"""How far each copy is behind: the age of the oldest acknowledged change that it lacks."""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from objstore_core.base import clock
from objstore_core.django_helpers import statements
from objstore_features.namespace.mirror import tracking

# A change is pending, or still in the change feed, or only a comparison can find it. Changes
# beyond those that are read here are no older than the last of them.
_LACKS_SINCE = """
WITH unread AS MATERIALIZED (
    SELECT mirror_bucket_of(c.bucket_id, c.kind, c.body) AS bucket_id, c.at
    FROM feed_cursor f, LATERAL (
        SELECT * FROM change WHERE (xid, id) > (f.xid::text::xid8, f.change_id)
        ORDER BY xid, id LIMIT %(most)s) c
    WHERE f.name = %(consumer)s
), oldest AS (SELECT bucket_id, min(at) AS at FROM unread GROUP BY 1)
SELECT m.id, least(
    (SELECT min(since) FROM namespace_pending WHERE mirror_id = m.id), m.behind_since, oldest.at,
    (SELECT max(at) FROM unread HAVING count(*) = %(most)s),
    (SELECT updated FROM feed_cursor WHERE name = %(consumer)s AND state <> 'active'))
FROM namespace_mirror m LEFT JOIN oldest USING (bucket_id)
WHERE m.purpose IN ('standby', 'move', 'merge')
  AND (%(bucket)s::uuid IS NULL OR m.bucket_id = %(bucket)s)
"""
_MOST_UNREAD = 10_000


def lacks_since(bucket_id: UUID | None = None) -> dict[UUID, datetime | None]:
    """By the id of each mirror that sends; None if the other copy has everything."""
    named = {"consumer": tracking.CONSUMER, "most": _MOST_UNREAD, "bucket": bucket_id}
    return dict(statements.rows(_LACKS_SINCE, **named))


def of_mirrors(bucket_id: UUID | None = None) -> dict[UUID, float]:
    """In seconds."""
    found, now = lacks_since(bucket_id), clock.now()
    return {
        id_: round(max((now - (since or now)).total_seconds(), 0), 1)
        for id_, since in found.items()
    }
