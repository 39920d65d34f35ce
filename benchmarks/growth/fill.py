"""Fills a store by SQL, and its drives with sparse shard files that match the rows."""

from __future__ import annotations

from pathlib import Path
from typing import Any
from uuid import UUID

import psycopg

from benchmarks.search import MATCHES
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats.shard_file import HEADER_SIZE, ShardFooter, ShardHeader
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.journal.rebuild.bulk_load import without_indexes

Database = psycopg.Connection[tuple[Any, ...]]

BUCKET = "growth"
OBJECT_BYTES = 256 << 10
VERSIONS_PER_SEGMENT = 250
_SEGMENT_BYTES = OBJECT_BYTES * VERSIONS_PER_SEGMENT
_CELL_BYTES = 128 << 10


def _id(number: str) -> str:
    """SQL for an id that ascends with the number and has a random tail, as a UUIDv7 does."""
    return f"(lpad(to_hex({number}), 12, '0') || left(md5(({number})::text), 20))::uuid"


_SEGMENTS = f"""
INSERT INTO segment (id, storage_policy, layout, state, size, drives, cell_size, created, changed)
SELECT {_id("n")}, 'ec-6-3', 'coded', 'stored', {_SEGMENT_BYTES},
       ARRAY(SELECT id FROM drive ORDER BY md5(n || '/' || id) LIMIT 9), {_CELL_BYTES},
       now() - interval '1 day', now() - interval '1 day'
  FROM generate_series(0, (%(count)s::integer - 1) / {VERSIONS_PER_SEGMENT}) n
"""
_CHECKS = """
INSERT INTO segment_check (segment_id, epoch, drives, verified, completed, inconsistent)
SELECT id, epoch, drives, array_fill(now(), ARRAY[9]), now(), false FROM segment
"""
# The rare versions are those that `benchmarks.search` looks for. The others are up to 100 days
# old. One in ten is noncurrent, and one in ten has tags and metadata.
_VERSIONS = f"""
INSERT INTO version (
    id, bucket_id, key, rank, is_latest, is_marker, is_null, size, etag, headers, metadata, tags,
    storage_class, storage_policy, lock_hold, last_modified, superseded_at)
SELECT {_id("n")}, (SELECT id FROM bucket WHERE name = '{BUCKET}'),
       left(md5(k::text), 2) || '/' || word || '-' || k, -n, k = n, false, false,
       CASE WHEN rare THEN 1000000 ELSE {OBJECT_BYTES} END, md5(n::text),
       jsonb_build_object('content-type', CASE WHEN rare THEN 'video/mp4' ELSE 'image/png' END),
       CASE WHEN rare OR mod(n, 10) = 5 THEN jsonb_build_object('author', word) ELSE '{{}}' END,
       CASE WHEN rare OR mod(n, 10) = 5 THEN jsonb_build_object('project', word) ELSE '{{}}' END,
       'STANDARD', 'ec-6-3', false, written, CASE WHEN k <> n THEN written END
  FROM generate_series(1, %(count)s::integer) n,
       LATERAL (SELECT n <= {MATCHES} AS rare) r,
       LATERAL (SELECT n + (NOT rare AND mod(n, 10) = 9 AND n < %(count)s)::integer AS k) k,
       LATERAL (SELECT CASE WHEN rare THEN 'rare' ELSE 'w' || mod(k, 50) END AS word,
                       CASE WHEN rare THEN timestamptz '2020-01-01Z' ELSE date_trunc('second',
                           now() - interval '100 days' * (1 - n::float8 / %(count)s)) END AS written
               ) w
"""
_EXTENTS = f"""
INSERT INTO extent (version_id, position, segment_id, "offset", skip, length)
SELECT {_id("n")}, 0, {_id(f"(n - 1) / {VERSIONS_PER_SEGMENT}")},
       mod(n - 1, {VERSIONS_PER_SEGMENT}) * {OBJECT_BYTES}, 0, {OBJECT_BYTES}
  FROM generate_series(1, %(count)s::integer) n
"""


def rows(database: Database, count: int) -> None:
    """Insert `count` versions with their extents and segments, bypassing the journal."""
    with database.transaction(), without_indexes(database, ("version", "extent")):
        database.execute("SET LOCAL session_replication_role = replica")
        database.execute("SET LOCAL maintenance_work_mem = '1GB'")
        for statement in (_SEGMENTS, _CHECKS, _VERSIONS, _EXTENTS):
            database.execute(statement, {"count": count})
        database.execute("SELECT setval('version_seq', %s)", [count])
        database.execute("SELECT ledger_recount()")
    database.execute("VACUUM (ANALYZE)")


def shards(database: Database, cluster: UUID) -> None:
    """Write the header and footer of every shard, which is all that a rebuild reads."""
    paths = {drive: Path(path) for drive, path in database.execute("SELECT id, path FROM drive")}
    blocks = -(-_SEGMENT_BYTES // 6 // BLOCK)
    footer = ShardFooter(
        payload_length=blocks * BLOCK,
        segment_size=_SEGMENT_BYTES,
        digest=bytes(16),
        checksums=(0,) * blocks,
    )
    for segment, drives in database.execute("SELECT id, drives FROM segment"):
        for index, drive in enumerate(drives):
            name = ShardName(segment, 1, index)
            header = ShardHeader(
                cluster=cluster,
                name=name,
                layout="coded",
                needed=6,
                parity=3,
                cell_size=_CELL_BYTES,
            )
            path = paths[drive] / name.path
            path.parent.mkdir(parents=True, exist_ok=True)
            with path.open("wb") as file:
                file.write(header.pack())
                file.seek(HEADER_SIZE + footer.payload_length)
                file.write(footer.pack(name))
