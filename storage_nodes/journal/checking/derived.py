"""Corrects what follows from the journaled rows, once those are known to be right.

`view` is in a repeatable-read transaction. Corrections are differences, so they stay valid while
requests go on.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import WrongAnswers
from storage_nodes.journal.access_tables import SLOTTED
from storage_nodes.journal.checking.findings import lost_rows
from storage_nodes.journal.triggers import DIGESTED

_WRONG_ACCOUNTS = """
SELECT id, sum(extents)::bigint, sum(checksum)::bigint, max(generation) FROM (
    SELECT id, 0 AS extents, 0 AS checksum, 0 AS generation, true AS is_segment FROM segment
    UNION ALL SELECT segment_id, 1, "offset" + length, 0, false FROM extent
    UNION ALL SELECT segment_id, -extents, -checksum, generation, false FROM segment_account
    UNION ALL SELECT segment_id, -extents, -checksum, 0, false FROM extent_delta
) entries GROUP BY id
HAVING bool_or(is_segment) AND (sum(extents) <> 0 OR sum(checksum) <> 0 OR max(generation) = 0)
"""
_CORRECT_ACCOUNT = """
INSERT INTO segment_account AS a VALUES (%s, %s, %s, %s + 1) ON CONFLICT (segment_id) DO UPDATE
   SET extents = a.extents + excluded.extents, checksum = a.checksum + excluded.checksum,
       generation = excluded.generation
 WHERE a.generation + 1 = excluded.generation
"""
_WRONG_USAGE = """
SELECT bucket_id, sum(bytes)::bigint, sum(objects)::bigint, sum(versions)::bigint FROM (
    SELECT bucket_id, size AS bytes, (is_latest AND NOT is_marker)::int AS objects, 1 AS versions
      FROM version
    UNION ALL SELECT bucket_id, -bytes, -objects, -versions FROM usage
    UNION ALL SELECT bucket_id, -bytes, -objects, -versions FROM usage_delta
) entries GROUP BY 1
HAVING (sum(bytes), sum(objects), sum(versions)) <> (0, 0, 0)
   AND bucket_id IN (SELECT id FROM bucket)
"""
_DIGESTS = """
SELECT known.kind, known.key, known.changed FROM row_digest known
  LEFT JOIN {table} r ON {join} WHERE known.kind = '{kind}'
   AND CASE WHEN r.ctid IS NOT NULL THEN {differs} ELSE {without_row} END
"""
_IS_NEEDLESS = "known.digest <> '' OR known.changed < now() - interval '30 days'"
# A digest that is older than its row is itself outdated, as when a deleted replica is sent again.
_IS_NOT_OLDER = "coalesce(age(known.xmin) <= age(r.xmin), true)"
_LOST_SLOTS = """
SELECT FROM row_slot s WHERE table_name = '{table}'
   AND NOT EXISTS (SELECT FROM {table} r WHERE r.{key}::text = s.key)
"""
_FORGET_DIGEST = "DELETE FROM row_digest WHERE (kind, key, changed) = (%s, %s, %s)"
_WRONG_LATEST = """
SELECT FROM (SELECT is_latest, row_number() OVER (PARTITION BY bucket_id, key ORDER BY rank) place
               FROM version) ranked
 WHERE is_latest <> (place = 1) LIMIT 1
"""
_SERIALS = """
SELECT s.oid::regclass::text, format('SELECT max(%I) FROM %s', a.attname, a.attrelid::regclass)
  FROM pg_class s JOIN pg_depend d ON d.objid = s.oid AND d.classid = 'pg_class'::regclass
  JOIN pg_attribute a ON (a.attrelid, a.attnum) = (d.refobjid, d.refobjsubid)
 WHERE s.relkind = 'S' AND s.relnamespace = current_schema()::regnamespace
   AND pg_has_role(s.relowner, 'USAGE') AND s.relname <> 'change_id_seq'
UNION ALL SELECT 'layout_epoch_seq', 'SELECT nullif(max(epoch), 1) FROM segment'
"""
# Far more than other sessions can draw between reading a sequence and setting it.
_SEQUENCE_MARGIN = 1000
_SLOTS = 20_000


def require_ledger(view: Connection) -> None:
    """Without a journal to decide, extents that the ledger still counts are taken to be lost."""
    if view.execute(f"{_WRONG_ACCOUNTS} AND sum(extents) < 0 AND max(generation) > 0").rowcount:
        raise lost_rows("extent", "lacks rows whose deletion was not recorded")


def require_digests(view: Connection) -> None:
    """Without a journal to decide, a row that disagrees with its digest or slot counts as wrong."""
    for kind, table in _kinds(view):
        # The large tables do not record their deletes there.
        is_lost = "false" if DIGESTED[table] else "known.digest <> ''"
        # Nor do they verify every update, so a newer row shows nothing.
        counts = "true" if DIGESTED.get(kind) else _IS_NOT_OLDER
        if view.execute(f"{_digests(kind, table, is_lost)} AND {counts} LIMIT 1").rowcount:
            raise lost_rows(table, "has rows that are outdated or missing")
    for table in SLOTTED:
        [(key,)] = view.execute("SELECT name FROM primary_key_of(%s::text::regclass)", [table])
        if view.execute(_LOST_SLOTS.format(table=table, key=key)).rowcount:
            raise lost_rows(table, "lacks rows whose deletion was not recorded")


def require_unjournaled(view: Connection) -> None:
    """The journal says neither which version is current, nor which sessions were ended."""
    if view.execute("SELECT WHERE has_revived_session()").rowcount:
        raise WrongAnswers("A session that was ended is back.")
    if view.execute(_WRONG_LATEST).rowcount:
        raise lost_rows("version", "has the wrong current version for a key")


def correct_ledger(view: Connection, writer: Connection) -> None:
    """Open missing accounts and correct wrong ones. Of concurrent calls, one takes effect."""
    with view.cursor(name="accounts") as cursor:
        cursor.execute(_WRONG_ACCOUNTS)
        while batch := cursor.fetchmany(1000):
            with writer.transaction():
                writer.execute("SELECT pg_advisory_xact_lock(hashtext('ledger_fold'))")
                writer.cursor().executemany(_CORRECT_ACCOUNT, batch)


def correct_digests(view: Connection, writer: Connection) -> None:
    """Forget the digests that are wrong or needless, unless they have changed meanwhile."""
    for kind, table in _kinds(view):
        with view.cursor(name="digests") as cursor:
            cursor.execute(_digests(kind, table, _IS_NEEDLESS))
            while batch := cursor.fetchmany(1000):
                writer.cursor().executemany(_FORGET_DIGEST, batch)
    writer.execute("SELECT digest_restrictions()")


def _kinds(view: Connection) -> list[tuple[str, str]]:
    """The kinds of digest that exist, each with its table."""
    kinds = view.execute("SELECT DISTINCT kind FROM row_digest")
    return [(kind, "version" if kind == "superseded" else kind) for (kind,) in kinds]


def _digests(kind: str, table: str, without_row: str) -> str:
    """A query for the digests that differ from their row, or have none and meet the condition."""
    differs = f"known.digest <> digest_of('{kind}', r)"
    if kind == "superseded":
        differs = "is_superseded_again(r, known.digest)"
    join = "r.id = known.key::uuid" if DIGESTED[table] else f"digest_key('{kind}', r) = known.key"
    return _DIGESTS.format(
        table=table, join=join, kind=kind, differs=differs, without_row=without_row
    )


def correct_slots(writer: Connection) -> None:
    """Record where the guarded rows are now."""
    for table in SLOTTED:
        while writer.execute("SELECT record_slots(%s, %s)", (table, _SLOTS)).fetchone() == (
            _SLOTS,
        ):
            pass


def correct_usage(view: Connection, writer: Connection) -> Iterator[str]:
    """Yields a line if it corrects anything. The caller excludes concurrent calls."""
    if wrong := view.execute(_WRONG_USAGE).fetchall():
        writer.cursor().executemany("INSERT INTO usage_delta VALUES (%s, %s, %s, %s)", wrong)
        writer.execute("DELETE FROM quota_bound")
        yield "The usage of some buckets was wrong, and has been counted again."


def correct_sequences(writer: Connection, drawn: Mapping[str, int]) -> None:
    """Advance each sequence that would repeat a number."""
    highest = {name: number for name, number in drawn.items() if number > 1}
    for name, query in writer.execute(_SERIALS).fetchall():
        [(number,)] = writer.execute(query)
        highest[name] = max(number or 0, highest.get(name, 0))
    for name, number in highest.items():
        advance = f"SELECT setval(%s, %s) FROM {name} WHERE last_value + is_called::int <= %s"
        writer.execute(advance, (name, number + _SEQUENCE_MARGIN, number))
