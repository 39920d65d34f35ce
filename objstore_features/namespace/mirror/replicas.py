"""Finds replicas in another cell that would block a bucket's copy there.

A replica keeps the id of its source, and a cell stores each version id only once.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from uuid import UUID

from buckets.models import Bucket
from objects.models import Version
from objstore_core.base.errors import InvalidBucketState, OperationNotImplemented
from objstore_core.django_helpers import statements
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.models import Holding
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

# The sender recognizes a conflict by this start of the receiver's error, which 0.4.0 sends too.
CONFLICT = "Another bucket of that cell has a replica with its version id."
# Why such a standby is incomplete.
BLOCKED = "replicas in another bucket of its cell block some of its versions"
# A conflict that is not found in this time is reported by the copy's status.
SEARCH_S = 5.0
PAGE = 10_000
# The column `replication` has no index. The last row of a page says where the next one starts.
_REPLICATED = """
SELECT id, key, rank, is_replicated FROM (
    SELECT id, key, rank, replication IS NOT NULL AS is_replicated, row_number() OVER () AS number
    FROM (SELECT id, key, rank, replication FROM version
          WHERE same(bucket_id, %(bucket)s) AND (key, rank) > (%(key)s, %(rank)s)
          ORDER BY key, rank LIMIT %(page)s) page) v
WHERE is_replicated OR number = %(page)s ORDER BY number
"""


def require_no_conflict(here: Membership, bucket: Bucket, cell: str) -> None:
    """Refuse a move or a standby if another bucket of that cell has one of this bucket's ids."""
    for ids in _replicated_ids(bucket.id):
        try:
            other = calls.call(
                here, cell, find_other_bucket.__name__, bucket_id=bucket.id, version_ids=ids
            )
        except OperationNotImplemented:  # a cell of 0.4.0
            return
        if other:
            raise InvalidBucketState(
                f"The bucket {other} in the cell {cell} shares replicated versions with"
                f" {bucket.name}, and a cell can store a version only once. Choose another cell."
            )


@operation
def find_other_bucket(bucket_id: str, version_ids: list[str]) -> str | None:
    """The name of a bucket of this cell, other than the given one, that has any of the versions."""
    versions = Version.objects.filter(pk__in=version_ids).exclude(bucket_id=bucket_id)
    return next(iter(versions.values_list("bucket__name", flat=True)[:1]), None)


def mark_blocked(bucket_id: UUID, ticket: str) -> None:
    """At the copy, in case its home is lost before it reports the conflict itself."""
    Holding.objects.filter(pk=bucket_id, ticket=ticket, lacks="").update(lacks=BLOCKED)


def _replicated_ids(bucket_id: UUID) -> Iterator[list[UUID]]:
    after, deadline = {"key": "", "rank": 0}, time.monotonic() + SEARCH_S
    while rows := statements.rows(_REPLICATED, bucket=bucket_id, page=PAGE, **after):
        if ids := [id_ for id_, _, _, is_replicated in rows if is_replicated]:
            yield ids
        if time.monotonic() > deadline:
            return
        after = {"key": rows[-1][1], "rank": rows[-1][2]}
