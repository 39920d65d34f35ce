"""Secondary indexes of large tables, built without blocking writes. Add new ones to `INDEXES`.

A migration runs in a transaction, where building an index would block writes to a large table for
minutes. So `migrate` builds these only while the table is small, and otherwise queues the `indexes`
job. Queries must be correct without them. Each needs a predicate that no data-path statement
implies, or the planner could prefer it under stale statistics.
"""

from __future__ import annotations

from objstore_core.base.config import config
from objstore_core.base.db import conninfo
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import INDEXES as INDEXES_JOB
from objstore_core.jobs.enqueue import enqueue

# c: current object, m: current delete marker, n: noncurrent.
STATE = "(CASE WHEN NOT is_latest THEN 'n' WHEN is_marker THEN 'm' ELSE 'c' END)"
# When the version entered that state, and the UTC day of it.
SINCE = "coalesce(superseded_at, last_modified)"
DAY = f"(({SINCE} AT TIME ZONE 'UTC')::date)"
# Always true. A query repeats it to make `version_age` eligible.
BY_AGE = "last_modified > '-infinity'"
# Current objects. All have an ETag; a query repeats that to make the search indexes eligible.
SEARCHABLE = "is_latest AND NOT is_marker AND etag <> ''"
FILE_NAME = "lower(reverse(split_part(reverse(key), '/', 1)))"
MEDIA_TYPE = """lower(rtrim(split_part(left(headers->>'content-type', 255), ';', 1)) COLLATE "C")"""
# Versions that the `transition` and `restore` jobs look at.
MOVING = "tiering ? 'target'"
RESTORING = "(tiering ? 'restore_days' OR tiering ? 'restored_until')"

# Current objects that have an `X-Delete-At`.
EXPIRING = "is_latest AND headers ? 'x-delete-at'"

# A name begins with that of its table.
INDEXES = {
    "version_expiring": f"((headers ->> 'x-delete-at'), id) WHERE {EXPIRING}",
    "version_moving": f"(bucket_id, key, rank) WHERE {MOVING}",
    "version_moving_to": f"((tiering ->> 'target'), bucket_id, key, rank) WHERE {MOVING}",
    "version_remote_copy": "((tiering ->> 'copy')) WHERE tiering ? 'copy'",
    "version_restoring": f"(bucket_id, key, rank) WHERE {RESTORING}",
    "version_age": f"(bucket_id, {STATE}, storage_class, {DAY}, key, rank) WHERE {BY_AGE}",
    "version_foreign": "(bucket_id, key) WHERE owner_id IS NOT NULL",
    "version_search_name": f"(bucket_id, {FILE_NAME}) WHERE {SEARCHABLE}",
    "version_search_size": f"(bucket_id, size) WHERE {SEARCHABLE}",
    "version_search_date": f"(bucket_id, last_modified) WHERE {SEARCHABLE}",
    "version_search_type": f"(bucket_id, {MEDIA_TYPE}) WHERE {SEARCHABLE}",
    # No data-path statement has a condition on `changed`.
    "segment_changed": "(changed)",
    # Segments of a replicated policy stay sealed, and so stay in `segment_unsettled`.
    "segment_to_encode": "(sealed_at) WHERE state = 'sealed' AND layout = 'replicated'"
    " AND storage_policy LIKE 'ec-%'",
}
SMALL_TABLE_BYTES = 16 << 20
# Their concurrent builds can leave out rows that are updated meanwhile.
UNSAFE_SERVERS = range(140000, 140004)

_MISSING = """
    SELECT name FROM unnest(%s::text[]) AS name
     WHERE NOT EXISTS (SELECT FROM pg_index WHERE indexrelid = to_regclass(name) AND indisvalid)
"""


def missing() -> list[str]:
    """The indexes that do not exist, or whose build was interrupted."""
    return [name for (name,) in statements.rows(_MISSING, list(INDEXES))]


def ensure() -> None:
    """In the migration's transaction: build what is missing, or queue the job that does."""
    for name in missing():
        if statements.one("SELECT pg_relation_size(%s)", _table(name)) > SMALL_TABLE_BYTES:
            enqueue(INDEXES_JOB)
        else:
            statements.changed(f"DROP INDEX IF EXISTS {name}")
            statements.changed(f"CREATE INDEX {_definition(name)}".replace("%", "%%"))


def can_build_concurrently() -> bool:
    """Whether this release of PostgreSQL does that correctly."""
    return int(statements.one("SHOW server_version_num")) not in UNSAFE_SERVERS


def build_concurrently(name: str) -> bool:
    """Build one index while writes go on. False if another process is building one."""
    with conninfo.connect(config().database, "objstore indexes", autocommit=True) as connection:
        connection.execute("SET statement_timeout = 0")
        [(is_alone,)] = connection.execute("SELECT pg_try_advisory_lock(hashtext('indexes'))")
        if is_alone and name in missing():
            connection.execute(f"DROP INDEX CONCURRENTLY IF EXISTS {name}")
            connection.execute(f"CREATE INDEX CONCURRENTLY {_definition(name)}")
        return bool(is_alone)


def _table(name: str) -> str:
    return name.partition("_")[0]


def _definition(name: str) -> str:
    return f"{name} ON {_table(name)} {INDEXES[name]}"
