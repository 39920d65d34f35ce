"""The replication state that follows a bucket to its next home cell (sql/handover.sql)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any
from uuid import UUID

import orjson

from buckets.configuration.replication import ReplicationConfiguration
from buckets.models import Bucket
from buckets.values import BucketView
from objstore_core.django_helpers import statements
from objstore_features.replication.models import Handover, Link, Resync, Transfer
from objstore_features.replication.peers import claims
from objstore_features.replication.transfers import backlog, links, table_files

# The field of a version's row that has its state for each link.
DESTINATIONS = "destinations"
# A delete that waits: destination, key, identity, whether it is of a marker, and optionally the
# version's ids at a plain server.
Delete = list[Any]

_DESTINATIONS = """
SELECT id::text, version_destinations(v)::text FROM version v WHERE among(id, %s::uuid[])
"""
_DELETES = """
SELECT jsonb_build_array(l.destination, t.key, t.version_id, t.is_marker, (
           SELECT coalesce(former_ids, '[]') || to_jsonb(remote_id) FROM replication_plain_replica
            WHERE link_id = l.id AND identity = t.version_id))::text
  FROM replication_link l JOIN replication_transfer t ON t.link_id = l.id
 WHERE l.bucket_id = %s AND t.action = 'delete' ORDER BY t.id LIMIT %s
"""


def add_destinations(rows: Iterable[dict[str, Any]]) -> None:
    """Add the field `DESTINATIONS` to those rows of versions that have replication state."""
    replicated = {row["id"]: row for row in rows if row["replication"]}
    for id_, text in statements.rows(_DESTINATIONS, list(replicated)) if replicated else ():
        if text is not None:
            replicated[id_][DESTINATIONS] = orjson.loads(text)


def link_ids(bucket: Bucket) -> dict[str, str]:
    """By destination."""
    found = Link.objects.filter(bucket=bucket).values_list("destination", "id")
    return {destination: str(id_) for destination, id_ in found}


def waiting_deletes(bucket: Bucket, limit: int) -> list[Delete]:
    found = [orjson.loads(text) for (text,) in statements.rows(_DELETES, bucket.id, limit)]
    return [one if one[4] else one[:4] for one in found]


def remove_links(bucket: Bucket) -> None:
    """At a home that stops being one. It may have to merge, or to open the bucket again."""
    statements.rows("SELECT hand_over_links(%s)", bucket.id)
    Link.objects.filter(bucket=bucket).delete()


def create_links(bucket: Bucket, rules: ReplicationConfiguration, ids: Mapping[str, str]) -> None:
    """At a new home. `ids` is empty if the former one ran release 0.5.0 or an earlier one."""
    backlog.start()
    view = BucketView.of(bucket)
    for arn in sorted(rules.destinations):
        fields = {"remote": links.remote_of(view, arn), "is_tracked": False}
        inherited = {"id": UUID(ids[arn]), "is_inherited": True} if arn in ids else {}
        claims.check(Link.objects.create(bucket=bucket, destination=arn, **fields, **inherited))
    # The former home may not have finished its backfill. Nothing that it has sent is sent again.
    backlog.resync(bucket.id, table_files.backfill_after_edit(view, None, rules))


def settle_without_rules(bucket: Bucket) -> None:
    """At a new home: the former one may have lost its rules before it cleared every status."""
    held = Handover.objects.filter(bucket_id=bucket.id)
    if held.exists() and not Resync.objects.filter(bucket=bucket).exists():
        backlog.resync(bucket.id)


def queue_deletes(bucket: Bucket, deletes: Sequence[Delete]) -> None:
    """Those that a former home had not sent."""
    ids = link_ids(bucket)
    wanted = [one for one in deletes if one[0] in ids]
    for destination, _, identity, _, *copies in wanted:
        if copies:
            given = (ids[destination], identity, orjson.dumps(copies[0]).decode())
            statements.rows("SELECT add_plain_replica(%s::uuid, %s::uuid, %s::jsonb)", *given)
    Transfer.objects.bulk_create(
        Transfer(
            link_id=ids[destination],
            action=Transfer.Action.DELETE,
            key=key,
            version_id=identity,
            is_marker=is_marker,
        )
        for destination, key, identity, is_marker, *_ in wanted
    )
