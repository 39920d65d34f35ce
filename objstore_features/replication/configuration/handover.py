"""The replication state that follows a bucket to its next home cell (sql/handover.sql)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple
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
# A delete that waits: destination, key, identity, and whether it is of a marker.
Delete = list[Any]
# The ids of deleted versions at plain servers, by "IDENTITY DESTINATION".
Copies = dict[str, list[str]]

_DESTINATIONS = """
SELECT id::text, version_destinations(v)::text FROM version v WHERE among(id, %s::uuid[])
"""
_MISSED = """
SELECT id::text FROM version WHERE among(id, %s::uuid[]) AND last_modified >= (
    SELECT to_timestamp(min(value::bigint))
      FROM namespace_holding h, jsonb_each_text(h.replication_paused) WHERE h.bucket_id = %s)
"""
_DELETES = """
SELECT jsonb_build_array(l.destination, t.key, t.version_id, t.is_marker, (
           SELECT coalesce(former_ids, '[]') || to_jsonb(remote_id) FROM replication_plain_replica
            WHERE link_id = l.id AND identity = t.version_id))::text
  FROM replication_link l JOIN replication_transfer t ON t.link_id = l.id
 WHERE l.bucket_id = %s AND t.action = 'delete' ORDER BY t.id LIMIT %s
"""
_TAKE_DORMANT = """
UPDATE namespace_holding h SET replication_deletes = NULL FROM namespace_holding old
 WHERE h.bucket_id = %s AND old.bucket_id = h.bucket_id AND h.dormant ? 'replication'
RETURNING jsonb_build_array(old.dormant -> 'replication', coalesce(old.replication_links, '{}'),
    coalesce(old.replication_deletes, '[]'), coalesce(old.deleted_copies, '{}'))::text
"""
_END_PAUSE = """
UPDATE namespace_holding SET replication_paused = (
    SELECT jsonb_object_agg(key, value) FROM jsonb_each(replication_paused) WHERE key = ANY (%s))
 WHERE bucket_id = %s AND replication_paused IS NOT NULL
"""


class Dormant(NamedTuple):
    """What came with rules that this cell has not been able to apply."""

    rules: ReplicationConfiguration
    link_ids: dict[str, str]
    deletes: list[Delete]
    copies: Copies


def add_destinations(rows: Iterable[dict[str, Any]]) -> None:
    """Add the field `DESTINATIONS` to those rows of versions that have replication state."""
    replicated = {row["id"]: row for row in rows if row["replication"]}
    for id_, text in statements.rows(_DESTINATIONS, list(replicated)) if replicated else ():
        if text is not None:
            replicated[id_][DESTINATIONS] = orjson.loads(text)


def mark_missed(bucket_id: UUID, rows: Iterable[dict[str, Any]]) -> None:
    """For a merge: give an empty state to the versions that dormant rules have missed."""
    unselected = {row["id"]: row for row in rows if not row["replication"]}
    for (id_,) in statements.rows(_MISSED, list(unselected), bucket_id) if unselected else ():
        unselected[id_][DESTINATIONS] = {}


def link_ids(bucket_id: UUID) -> dict[str, str]:
    """By destination."""
    found = Link.objects.filter(bucket_id=bucket_id).values_list("destination", "id")
    return {destination: str(id_) for destination, id_ in found}


def waiting_deletes(bucket: Bucket, limit: int) -> tuple[list[Delete], Copies]:
    found = [orjson.loads(text) for (text,) in statements.rows(_DELETES, bucket.id, limit)]
    copies = {f"{identity} {to}": ids for to, _, identity, _, ids in found if ids}
    return [one[:4] for one in found], copies


def take_dormant(bucket_id: UUID) -> Dormant | None:
    """Call it before rules are replaced or deleted. None unless they are dormant."""
    found = statements.rows(_TAKE_DORMANT, bucket_id)
    if not found:
        return None
    body, *rest = orjson.loads(found[0][0])
    return Dormant(ReplicationConfiguration.loads(body), *rest)


def link_fields(destination: str, ids: Mapping[str, str]) -> dict[str, Any]:
    """Those that continue a former home's link to that destination, if it had one."""
    if destination not in ids:
        return {}
    return {"id": UUID(ids[destination]), "is_inherited": True, "is_tracked": False}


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
        fields |= link_fields(arn, ids)
        claims.check(Link.objects.create(bucket=bucket, destination=arn, **fields))
    # The former home may not have finished its backfill. Nothing that it has sent is sent again.
    backlog.resync(bucket.id, table_files.backfill_after_edit(view, None, rules))


def end_pause(
    bucket_id: UUID, before: ReplicationConfiguration | None, rules: ReplicationConfiguration | None
) -> None:
    """After an edit. Another filter has no claim to what was written while rules were dormant."""
    kept = rules.destinations - rules.rescoped_since(before) if rules else set()
    statements.changed(_END_PAUSE, sorted(kept), bucket_id)


def may_have_undecided(bucket_id: UUID) -> bool:
    """Only a bucket that another cell has had can have undecided selections."""
    return bool(statements.rows("SELECT FROM namespace_holding WHERE bucket_id = %s", bucket_id))


def settle_without_rules(bucket: Bucket) -> None:
    """At a new home: the former one may have lost its rules before it cleared every status."""
    held = Handover.objects.filter(bucket_id=bucket.id)
    if held.exists() and not Resync.objects.filter(bucket=bucket).exists():
        backlog.resync(bucket.id)


def queue_deletes(bucket_id: UUID, deletes: Sequence[Delete], copies: Copies) -> None:
    """Those that a former home had not sent."""
    ids = link_ids(bucket_id)
    wanted = [one for one in deletes if one[0] in ids]
    for destination, _, identity, _ in wanted:
        if there := copies.get(f"{identity} {destination}"):
            given = (ids[destination], identity, orjson.dumps(there).decode())
            statements.rows("SELECT add_plain_replica(%s::uuid, %s::uuid, %s::jsonb)", *given)
    Transfer.objects.bulk_create(
        Transfer(
            link_id=ids[destination],
            action=Transfer.Action.DELETE,
            key=key,
            version_id=identity,
            is_marker=is_marker,
        )
        for destination, key, identity, is_marker in wanted
    )
