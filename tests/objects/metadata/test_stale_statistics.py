"""Data-path statements touch a few rows and index pages, whatever the planner statistics say."""

import hashlib
from uuid import UUID

import pytest
from psycopg.types.json import Json, Jsonb

from objects.metadata import identities, queries
from storage_nodes import segment_rows
from tests.support import session
from tests.support.large_bucket import connected

ROWS = 8000
# Per table or index. Walking the narrowest index takes more than either.
MAX_ROWS, MAX_INDEX_PAGES = 25, 30
TABLES = (
    "extent", "part", "upload", "version", "segment_shard", "segment", "bucket", "access_key",
    "account_user", "tenant", "listing_position",
)  # fmt: skip
# Row n of each table has the id `uid(n)`. Bucket 1 is versioned and bucket 2 is not. Of the
# versions, half are the history of the key `k1`, whose oldest one is null.
FILL = """
CREATE TEMP TABLE rows AS SELECT n, md5(n::text)::uuid AS id, md5('1')::uuid AS one,
    n > 4 AND n % 2 = 1 AS is_history FROM generate_series({first}, {last}) n;
INSERT INTO tenant (id, account_id, canonical_id, name, display_name, suspended, revision)
    SELECT id, lpad(n::text, 12, '0'), repeat(md5(n::text), 2), 't' || n, '', false, 0 FROM rows;
INSERT INTO account_user (id, tenant_id, name, is_root, policy, suspended, revision)
    SELECT id, id, 'root', true, '{{}}', false, 0 FROM rows;
INSERT INTO access_key (id, user_id, secret, enabled, revision)
    SELECT 'KEY' || n, id, 'x', true, 0 FROM rows;
INSERT INTO bucket (id, tenant_id, name, region, versioning, storage_policy, ack, object_lock,
                    revision)
    SELECT id, id, 'bucket' || n, 'r', CASE WHEN n = 1 THEN 'Enabled' ELSE '' END, 'ec-6-3', 'fast',
           false, 0 FROM rows;
INSERT INTO segment (id, storage_policy, layout, state, owner, lease_until, drives, confirmed)
    SELECT id, 'ec-6-3', 'replicated', CASE WHEN n % 4 = 0 THEN 'writing' ELSE 'open' END, 'o',
           now(), '{{1,2,3}}', '{{0,0,0}}' FROM rows;
INSERT INTO segment_shard (segment_id, epoch, index, state, noticed)
    SELECT id, 1, 0, 'missing', now() FROM rows;
INSERT INTO version (id, bucket_id, key, rank, is_latest, is_marker, is_null, size, etag, headers,
                     metadata, tags, storage_class, storage_policy, lock_hold, last_modified)
    SELECT id, CASE WHEN n = 2 THEN id ELSE one END, 'k' || CASE WHEN is_history THEN 1 ELSE n END,
           n, NOT is_history, false, n % 2 = 0 OR n = {oldest}, 1, 'e', '{{}}', '{{}}', '{{}}',
           'STANDARD', 'ec-6-3', false, now() FROM rows;
INSERT INTO upload (id, bucket_id, key, initiated, headers, metadata, tags, storage_class,
                    storage_policy, lock_hold, state)
    SELECT id, one, 'k1', now(), '{{}}', '{{}}', '{{}}', 'STANDARD', 'ec-6-3', false, 'open'
    FROM rows;
INSERT INTO part (id, upload_id, number, size, etag, checksums, seq, last_modified)
    SELECT id, CASE WHEN is_history THEN md5('3')::uuid ELSE id END, n, 1, 'e', '{{}}', n, now()
    FROM rows;
INSERT INTO extent (version_id, part_id, position, segment_id, "offset", skip, length)
    SELECT id, NULL, 0, id, 0, 0, 1 FROM rows UNION ALL SELECT NULL, id, 0, id, 0, 0, 1 FROM rows;
INSERT INTO listing_position SELECT uuid_send(id), n, now() FROM rows;
DROP TABLE rows;
"""
COUNTERS = """
SELECT relname, pg_stat_get_xact_tuples_returned(oid),
       CASE WHEN relkind = 'i' THEN pg_stat_get_xact_blocks_fetched(oid) ELSE 0 END
FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'i')
"""


def uid(n):
    return UUID(hashlib.md5(str(n).encode()).hexdigest())


ONE, NULL = uid(1), UUID(int=0)


def commit(kind, bucket=1, conditions=None, **fields):
    body = {
        "id": str(uid(0)), "bucket_id": str(uid(bucket)), "key": f"k{bucket}", "size": 1,
        "etag": "e", "headers": {}, "metadata": {}, "tags": {}, "checksums": {}, "lock_hold": False,
        "storage_class": "STANDARD", "storage_policy": "ec-6-3", "upload_id": str(ONE),
        "extents": [[str(ONE), 0, 1, 0, 1]],
    } | fields  # fmt: skip
    row = {"kind": kind, "decision": 0} | ({"conditions": conditions} if conditions else {})
    batch = {"decisions": [{"bucket": str(uid(bucket))}], "rows": [row], "bodies": [body]}
    call = "commit_versions(%s, '{}', '{}', '{}', '{}', '{}', false)"
    return f"SELECT 1 FROM {call} WHERE outcome = 'done'", Jsonb(batch)


def lone(kind, bucket=1):
    batch = commit(kind, bucket)[1].obj
    place = f", '{ONE}', 1, 0, 1" if kind == "put" else ""
    statement = f"SELECT 1 FROM commit_lone_{kind}(%s, %s, NULL{place}) WHERE outcome = 'done'"
    return statement, Jsonb(batch["bodies"][0]), Jsonb(batch["decisions"][0])


def find(function, version=None):
    asked = [{"a": "KEY1", "b": "bucket1", "k": ["k1"], "v": [version and str(version)]}]
    return f"SELECT * FROM {function}(%s)", Json(asked)


STATEMENTS = {
    "find_who": find("find_who"),
    "find_current": find("find_current"),
    "find_one": ("SELECT * FROM find_one(%s, %s, %s)", "KEY1", "bucket1", "k1"),
    "lone put": lone("put"),
    "lone overwrite": lone("put", 2),
    "lone delete": lone("delete", 2),
    "lone delete marker": lone("delete"),
    "find by id": find("find_any", ONE),
    "find null": find("find_any", NULL),
    "find_rest": ("SELECT * FROM find_rest(%s)", ONE),
    "caller": (identities.CALLER, "KEY1"),
    "bucket": (identities._BUCKET, "bucket1"),
    "decision": ("SELECT check_decision(%s)", Jsonb({"bucket": str(ONE), "key": "KEY1"})),
    "anonymous": ("SELECT check_decision(%s)", Jsonb({"bucket": str(ONE), "bucket_revision": 0})),
    "upload row": (queries._UPLOAD, ONE, ONE, "k1"),
    "parts page": (queries._PARTS_AFTER, uid(3), 0, 3),
    "parts by number": (queries._PARTS_NUMBERED, uid(3), [3, 5]),
    "completed": (queries._COMPLETED, ONE),
    "copy source": (queries._SOURCE, ONE),
    "objects": ("SELECT * FROM list_current(%s, '', '', '', NULL, 3)", ONE),
    "versions": ("SELECT * FROM list_versions(%s, '', '', 'k1', %s, NULL, 3)", ONE, ONE),
    "after null": ("SELECT * FROM list_versions(%s, '', '', 'k1', %s, NULL, 3)", ONE, NULL),
    "uploads": ("SELECT * FROM list_uploads(%s, '', '', 'k1', %s, NULL, 3)", ONE, ONE),
    "position": ("SELECT recall_position(%s, 'k1', %s)", ONE, ONE),
    "put": commit("put"),
    "overwrite": commit("put", 2),
    "conditional overwrite": commit("put", 2, {"match": ["*"]}),
    "delete": commit("delete", 2),
    "delete marker": commit("delete"),
    "delete latest": commit("delete_version", version_id=str(ONE)),
    "delete old": commit("delete_version", version_id=str(uid(ROWS - 3))),
    "delete null": commit("delete_version"),
    "amend": commit("amend", version_id=str(uid(ROWS - 3)), set={}),
    "amend null": commit("amend", version_id=None, set={}),
    "create upload": commit("upload"),
    "part": commit("part", upload_id=str(uid(3)), number=3),
    "complete": commit("complete", part_ids=[str(ONE)], completed=[]),
    "abort": commit("abort"),
    "settle": ("SELECT * FROM settle(%s, 'k1', %s, NULL)", ONE, ONE),
    "admit": ("SELECT segments_admit(%s, '{1,1}', '{open,shared}')", [ONE, uid(4)]),
    "referable": ("SELECT segments_referable(%s)", [ONE, uid(2)]),
    "stored": ("SELECT segments_stored(%s)", [uid(4)]),
    "seal": ("SELECT segment_seal(%s, 1, 'o', 1, '{1,1,1}')", ONE),
    "renew": (segment_rows._RENEW, 30, 1, None, ONE, "o"),
    "finish": (segment_rows._FINISH, 1, [1, 2, 3], None, uid(4), "o"),
    "abandon": (segment_rows._ABANDON, [uid(4)], "o"),
    "noticed": ("SELECT segment_noticed(%s, 1, 0, 'missing')", ONE),
    "bucket is empty": ("SELECT bucket_is_empty(%s)", uid(3)),
}


def fill(connection, first, last):
    connection.execute(FILL.format(first=first, last=last, oldest=ROWS - 1))


def run(connection, statement, *parameters):
    """Run a statement and roll it back; return its rows and the relations it touched too much."""
    connection.execute("BEGIN")
    try:
        connection.execute("SET CONSTRAINTS ALL IMMEDIATE")
        before = {name: counts for name, *counts in connection.execute(COUNTERS)}
        answer = connection.execute(statement, parameters, prepare=True).fetchall()
        touched = {
            name: (rows - before[name][0], pages - before[name][1])
            for name, rows, pages in connection.execute(COUNTERS)
        }
    finally:
        # Below psycopg, which would discard its prepared statements on a rollback.
        connection.pgconn.exec_(b"ROLLBACK")
    return answer, {
        name: (rows, pages)
        for name, (rows, pages) in touched.items()
        if rows > MAX_ROWS or pages > MAX_INDEX_PAGES
    }


@pytest.fixture
def own_server():
    """What VACUUM removes, and so the plans, depend on the whole server's other activity."""
    with session.current().private_server() as url:
        yield url


@pytest.mark.parametrize("statistics", ["missing", "empty", "emptied", "tiny", "current"])
def test_statements_probe(own_server, statistics):
    with (
        connected(own_server) as admin,
        connected(own_server) as early,
        connected(own_server) as late,
    ):
        admin.execute("SET session_replication_role = replica")  # no triggers: fills are faster
        for table in TABLES:
            admin.execute(f"ALTER TABLE {table} SET (autovacuum_enabled = false)")
        if statistics == "emptied":
            fill(admin, 1, 500)
            admin.execute("; ".join(f"ANALYZE {table}; DELETE FROM {table}" for table in TABLES))
        if statistics in ("empty", "emptied"):
            admin.execute(f"VACUUM (ANALYZE, TRUNCATE false) {', '.join(TABLES)}")
        fill(admin, 1, 4)
        if statistics == "tiny":
            admin.execute(f"ANALYZE {', '.join(TABLES)}")
        for statement in STATEMENTS.values():
            run(early, *statement)  # this connection keeps the plans made for small tables
        fill(admin, 5, ROWS)
        if statistics == "current":
            admin.execute(f"ANALYZE {', '.join(TABLES)}")

        walks = []
        for planned, connection in (("early", early), ("late", late)):
            for name, statement in STATEMENTS.items():
                answer, excess = run(connection, *statement)
                assert answer, name
                if excess:
                    walks.append(f"{name}, planned {planned}: {excess}")

        assert not walks, "\n".join(walks)
