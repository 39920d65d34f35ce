"""How much buckets hold right now."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from uuid import UUID

from buckets.directory import IS_AT_HOME
from objstore_core.django_helpers import statements

# One statement, so a concurrent fold is counted exactly once.
_TOTALS = """
SELECT b.{column}, sum(u.bytes)::bigint, sum(u.objects)::bigint, sum(u.versions)::bigint
FROM (SELECT bucket_id, bytes, objects, versions FROM usage
      UNION ALL SELECT bucket_id, bytes, objects, versions FROM usage_delta) u
JOIN bucket b ON b.id = u.bucket_id
WHERE b.{column} = ANY (%(ids)s::uuid[]) AND {condition} GROUP BY 1
"""


@dataclass(frozen=True)
class Totals:
    bytes: int = 0
    objects: int = 0
    versions: int = 0


def of_buckets(ids: Iterable[UUID]) -> dict[UUID, Totals]:
    return _totals("id", list(ids))


def of_tenants(ids: Iterable[UUID]) -> dict[UUID, Totals]:
    """In a namespace, of the buckets whose home is this cell."""
    return _totals("tenant_id", list(ids), IS_AT_HOME)


def _totals(column: str, ids: list[UUID], condition: str = "true") -> dict[UUID, Totals]:
    rows = statements.rows(_TOTALS.format(column=column, condition=condition), ids=ids)
    return dict.fromkeys(ids, Totals()) | {row[0]: Totals(*row[1:]) for row in rows}
