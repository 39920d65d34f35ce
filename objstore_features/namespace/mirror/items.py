"""Versions and uploads as they travel between cells, and how two cells compare them. Blocking."""

from __future__ import annotations

import hashlib
from collections.abc import Collection
from typing import Any
from uuid import UUID

import orjson

from objects.values.staged import STAGED_HEADER
from objstore_core.django_helpers import statements
from objstore_features.replication.configuration.handover import DESTINATIONS

Row = dict[str, Any]

# A larger version travels in pieces of this size, and an interrupted transfer keeps them.
PIECE_BYTES = 16 << 20
# What two copies of a version have in common for good, and what may change.
FIXED = ("key", "is_marker", "size", "etag", "checksums", "parts", "last_modified", "is_null")
MUTABLE = (
    "rank", "headers", "metadata", "tags", "acl", "owner_id", "lock_mode", "lock_until",
    "lock_hold", "hold_changed_at", "amended_at", "replication", "ordinal", "source_id",
    "storage_class",
)  # fmt: skip
_PART_FIELDS = ("number", "size", "etag", "checksums", "last_modified")

# A version that is queued for another class counts as being in it. Without `archive`, its class is
# only a label or a storage policy.
_VERSION = """(
    to_jsonb(v) - '{bucket_id, is_latest, storage_policy, tiering}'::text[] || jsonb_build_object(
        'storage_class', CASE WHEN v.tiering ? 'target' AND NOT v.tiering ? 'next_level'
                              THEN v.tiering ->> 'target' ELSE v.storage_class END,
        'archive', CASE WHEN v.tiering ?| '{copy, target}'
                         AND (NOT v.tiering ? 'level' OR v.tiering ? 'target')
                         AND NOT v.tiering ? 'next_level'
                        THEN jsonb_build_object('restored_until', v.tiering -> 'restored_until') END
    ))::text"""
_VERSIONS = f"""
SELECT {_VERSION} FROM version v WHERE among(v.id, %s::uuid[]) AND (v.bucket_id = %s) IS TRUE
"""
_VERSION_RANGE = f"""
SELECT {_VERSION} FROM version v
WHERE same(v.bucket_id, %(bucket)s) AND (v.key, v.rank) > (%(key)s, %(rank)s)
  AND (%(last_key)s::text IS NULL OR (v.key, v.rank) <= (%(last_key)s, %(last_rank)s))
ORDER BY v.key, v.rank LIMIT %(limit)s
"""
_UPLOAD = f"""
SELECT (to_jsonb(u) - '{{bucket_id, storage_policy}}'::text[] || jsonb_build_object('sent_parts', (
    SELECT coalesce(jsonb_agg(to_jsonb(p) - 'seq' ORDER BY p.number), '[]')
    FROM part p WHERE p.upload_id = u.id)))::text
FROM upload u WHERE u.state = 'open' AND NOT u.headers ? '{STAGED_HEADER}' AND u.bucket_id = %s
"""
_UPLOAD_IDS = f"""
SELECT id, key FROM upload
WHERE bucket_id = %s AND state = 'open' AND NOT headers ? '{STAGED_HEADER}' AND id > %s
ORDER BY id LIMIT %s
"""
_HAVE_NULL = """
SELECT k, v.id::text FROM unnest(%s::text[]) k,
       LATERAL (SELECT id FROM null_version(%s, k) OFFSET 0) v
"""
_PREDECESSORS = """
SELECT v.id, p.id, to_jsonb(p.superseded_at) #>> '{}' FROM version v, LATERAL (
    SELECT id, superseded_at FROM version
    WHERE same(bucket_id, v.bucket_id) AND same(key, v.key) AND rank > v.rank
      ORDER BY rank LIMIT 1) p
WHERE v.id = ANY (%s::uuid[])
"""
_PREDECESSORS_OF_DELETED = """
SELECT x.id, p.id, to_jsonb(p.superseded_at) #>> '{}'
FROM unnest(%(ids)s::uuid[], %(keys)s::text[]) AS x (id, key),
     recall_position(%(bucket)s, x.key, x.id) AS former_rank, LATERAL (
    SELECT id, superseded_at FROM version
    WHERE same(bucket_id, %(bucket)s) AND same(key, x.key) AND rank > former_rank
      ORDER BY rank LIMIT 1) p
"""
_POSITION_IN_SECOND = """
SELECT count(*) FROM version WHERE bucket_id = %s AND key = %s AND rank > %s AND last_modified = %s
"""


def versions(bucket_id: UUID | str, ids: Collection[UUID | str]) -> dict[str, Row]:
    return {row["id"]: row for row in _parsed(_VERSIONS, list(ids), bucket_id)} if ids else {}


def uploads(bucket_id: UUID | str, ids: Collection[UUID | str]) -> dict[str, Row]:
    """Those that are open, each with its `sent_parts`."""
    query = f"{_UPLOAD} AND u.id = ANY (%s::uuid[])"
    return {row["id"]: row for row in _parsed(query, bucket_id, list(ids))} if ids else {}


def version_range(bucket_id: UUID | str, after: Row, last: Row | None, limit: int) -> list[Row]:
    """The versions after one position, up to and including another."""
    bounds = {"last_key": last and last["key"], "last_rank": last and last["rank"]}
    start = {"key": after["key"], "rank": after["rank"]}
    return _parsed(_VERSION_RANGE, bucket=bucket_id, limit=limit, **start, **bounds)


def upload_ids(bucket_id: UUID | str, after: str, limit: int) -> list[tuple[str, str]]:
    return [(str(id_), key) for id_, key in statements.rows(_UPLOAD_IDS, bucket_id, after, limit)]


def keys_with_null_version(bucket_id: UUID, keys: Collection[str]) -> set[str]:
    return set(null_versions(bucket_id, keys))


def null_versions(bucket_id: UUID, keys: Collection[str]) -> dict[str, str]:
    """The ids of their null versions, by key."""
    return dict(statements.rows(_HAVE_NULL, list(keys), bucket_id)) if keys else {}


def add_dates(rows: dict[str, Row]) -> None:
    """Give each row the times at which it and its predecessor became noncurrent, by their ids."""
    for id_, row in rows.items():
        row["dates"] = {id_: row["superseded_at"]} if row["superseded_at"] else {}
    for id_, predecessor, at in statements.rows(_PREDECESSORS, list(rows)) if rows else ():
        rows[str(id_)]["dates"][str(predecessor)] = at


def dates_before_deleted(bucket_id: UUID, keys: dict[UUID, str]) -> dict[UUID, dict[str, str]]:
    """For deleted versions, given with their keys: when each one's predecessor became noncurrent.

    A copy that got a later version first has guessed that time, and no other item corrects it.
    """
    named = {"bucket": bucket_id, "ids": list(keys), "keys": list(keys.values())}
    found = statements.rows(_PREDECESSORS_OF_DELETED, **named) if keys else []
    return {id_: {str(predecessor): at} for id_, predecessor, at in found if at}


def ordinal_of(bucket_id: UUID, row: Row) -> int:
    """Its place among its key's versions of the same second, by which histories are merged."""
    if row["ordinal"] is not None:
        return int(row["ordinal"])
    place = (bucket_id, row["key"], row["rank"], row["last_modified"])
    return int(statements.one(_POSITION_IN_SECOND, *place))


def content(row: Row) -> list[Any]:
    """Equal if the two rows stand for the same stored bytes."""
    return [*(row[name] for name in FIXED), (row["encryption"] or {}).get("id")]


def fingerprint(row: Row, *, with_date: bool = False) -> str:
    described = [content(row), [row[name] for name in MUTABLE]]
    described += [[row["superseded_at"]]] if with_date else []
    described += [[row[DESTINATIONS]]] if DESTINATIONS in row else []
    encoded = orjson.dumps(described, option=orjson.OPT_SORT_KEYS)
    return hashlib.blake2b(encoded, digest_size=16).hexdigest()


def part_content(part: Row) -> list[Any]:
    return [part[name] for name in _PART_FIELDS]


def stored_size(row: Row) -> int:
    return int(row["encryption"].get("stored_size", 0) if row["encryption"] else row["size"])


def _parsed(query: str, *parameters: Any, **named: Any) -> list[Row]:
    return [orjson.loads(text) for (text,) in statements.rows(query, *parameters, **named)]
