"""Lists the versions, and the parts of open uploads, whose data is lost. Callers authorize."""

from typing import Any
from uuid import UUID

from objects.values.wire import shown
from objstore_core.django_helpers import statements

PAGE = 1000

_LOST = """
SELECT l.id, b.name, coalesce(v.key, u.key), v.is_null, u.id, p.number, coalesce(v.size, p.size)
  FROM (SELECT DISTINCT coalesce(version_id, part_id) AS id, version_id, part_id
          FROM lost_extents()) l
  LEFT JOIN version v ON v.id = l.version_id
  LEFT JOIN part p ON p.id = l.part_id LEFT JOIN upload u ON u.id = p.upload_id
  JOIN bucket b ON b.id = coalesce(v.bucket_id, u.bucket_id)
 WHERE l.id > %s ORDER BY l.id LIMIT %s
"""


def page(after: UUID | None = None, limit: int = PAGE) -> dict[str, Any]:
    """`lost` has up to `limit` entries. `next_after` is None on the last page."""
    rows = statements.rows(_LOST, after or UUID(int=0), limit + 1)
    lost = [
        {
            "bucket": bucket,
            "key": key,
            "version_id": None if upload else shown(own_id, is_null=is_null),
            "upload_id": upload and upload.hex,
            "part_number": number,
            "size_bytes": size,
        }
        for own_id, bucket, key, is_null, upload, number, size in rows[:limit]
    ]
    return {"lost": lost, "next_after": rows[limit - 1][0] if len(rows) > limit else None}


def everything() -> list[dict[str, Any]]:
    """The entries of all pages, by bucket and key."""
    lost, after = [], UUID(int=0)
    while after:
        found = page(after, 100 * PAGE)
        lost += found["lost"]
        after = found["next_after"]
    return sorted(lost, key=lambda one: (one["bucket"], one["key"]))
