"""Commits whose plans were made while the tables were known to be empty: a store that was emptied
and is filled again.
"""

from __future__ import annotations

import pytest
from psycopg.types.json import Jsonb

from objstore_core.base.names import new_id
from tests.support.large_bucket import Bucket, connected

COMMIT = "SELECT * FROM commit_versions(%s, '{}', '{}', '{}', '{}', '{}', false)"


def batch(bucket: Bucket, kind: str, key: str) -> Jsonb:
    body = {
        "id": str(new_id()), "bucket_id": str(bucket.id), "key": key, "size": 0, "etag": "e",
        "headers": {}, "metadata": {}, "tags": {}, "storage_class": "STANDARD",
        "storage_policy": "ec-6-3", "lock_hold": False, "extents": [],
    }  # fmt: skip
    decisions = [{"bucket": str(bucket.id)}]
    return Jsonb(
        {"decisions": decisions, "rows": [{"kind": kind, "decision": 0}], "bodies": [body]}
    )


@pytest.mark.parametrize("kind", ["put", "delete"])
def test_a_commit_does_not_walk_what_has_come_since(module_database: str, kind: str) -> None:
    with connected(module_database) as connection:
        for table in ("version", "extent"):
            connection.execute(f"ALTER TABLE {table} SET (autovacuum_enabled = false)".encode())
            connection.execute(f"TRUNCATE {table} CASCADE".encode())
            connection.execute(f"ANALYZE {table}".encode())
        bucket = Bucket(connection)
        connection.execute("UPDATE bucket SET versioning = '' WHERE id = %s", (bucket.id,))
        connection.execute(COMMIT, (batch(bucket, kind, "first"),))
        bucket.fill("dir%s/%s", count=20_000)

        _, touched, rows = bucket.cost(COMMIT, batch(bucket, kind, "dir7/7000"))

        assert rows[0][0] == "done"
        assert touched <= 3
