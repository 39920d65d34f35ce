"""Rows that belong to a bucket but to none of its versions' rows. A comparison sends them last."""

from __future__ import annotations

from typing import Any, NamedTuple
from uuid import UUID

import orjson

from objstore_core.base.errors import InvalidArgument
from objstore_core.django_helpers import statements
from objstore_features.namespace.transport.calls import operation

PAGE = 5000
ACCESS = "object_access"


class Table(NamedTuple):
    key: str
    columns: str
    # Which rows are sent, and what becomes of a row that both cells have.
    where: str = "true"
    on_conflict: str = "DO NOTHING"


TABLES = {
    # In a merge, a job's expiry yields to the home. A copy takes it like any other delete.
    "namespace_tombstone": Table(
        "id",
        "lock_until, hold_changed_at, created",
        "NOT (is_expiry AND %(merges)s)",
        # The tombstone of a key has the time of its last delete.
        "DO UPDATE SET created = excluded.created WHERE own.created < excluded.created",
    ),
    "replication_tombstone": Table("id", "key_digest, marker"),
    ACCESS: Table(
        "version_id",
        "last_read, read_days, wants_promotion",
        "last_read >= coalesce(%(since)s::timestamptz, '-infinity')",
        "DO UPDATE SET read_days = greatest(own.read_days, excluded.read_days), last_read ="
        " greatest(excluded.last_read, CASE WHEN %(merges)s THEN own.last_read END)",
    ),
}
_READ = """
SELECT to_jsonb(t)::text FROM (
    SELECT {key}, {columns} FROM {name} WHERE bucket_id = %(bucket)s AND {key} > %(after)s
       AND {where} ORDER BY {key} LIMIT {page}) t
"""
_WRITE = """
INSERT INTO {name} AS own (bucket_id, {key}, {columns})
SELECT b.id, sent.* FROM bucket b, (
    SELECT {key}, {columns} FROM jsonb_populate_recordset(NULL::{name}, %(rows)s::jsonb)) sent
WHERE b.id = %(bucket)s ON CONFLICT ({key}) {on_conflict}
"""


def read(
    name: str, bucket_id: UUID, after: str, *, merges: bool, since: str | None = None
) -> list[dict[str, Any]]:
    query = _READ.format(name=name, page=PAGE, **TABLES[name]._asdict())
    found = statements.rows(query, bucket=bucket_id, after=after, merges=merges, since=since)
    return [orjson.loads(text) for (text,) in found]


@operation
def take_rows(table: str, bucket_id: str, rows: list[dict[str, Any]], merges: bool) -> None:
    if table not in TABLES:
        raise InvalidArgument(f"That cell's release does not copy the table {table[:64]}.")
    statement = _WRITE.format(name=table, **TABLES[table]._asdict())
    statements.changed(statement, bucket=bucket_id, rows=orjson.dumps(rows).decode(), merges=merges)
