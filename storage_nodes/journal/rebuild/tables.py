"""From a history into the tables: staged, judged, placed, in the caller's one transaction.

Here: the SQL's order (`sql/`), configuration rows, sequences. Not here: which history, and drives.

Nothing is taken over blindly: a key's versions are resolved by seq, configuration by revision, rows
of places and segments by the number drawn with them; what was deleted stays deleted.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import count, groupby, islice
from operator import itemgetter
from pathlib import Path
from typing import Any, LiteralString
from uuid import UUID

import psycopg
from psycopg import sql

from objstore_core.base.errors import ConfigurationError
from objstore_core.base.wording import counted
from storage_nodes.journal import schema
from storage_nodes.journal.rebuild.bulk_load import without_indexes
from storage_nodes.journal.rebuild.history import History
from storage_nodes.journal.rebuild.report import Report
from storage_nodes.journal.rebuild.succession import Came, Went, superseded
from storage_nodes.journal.registry import BY_NAME, KINDS, ROW_KINDS, TABLES, Table

SQL = Path(__file__).parent / "sql"
Connection = psycopg.Connection[tuple[Any, ...]]

# The temporary tables in which judge.sql replays the tables that have no triggers.
_STAGED = {"version": "made", "upload": "begun", "part": "sent", "extent": "lying"}
# Numbers the lost seconds may have used are never used again: processes remember revisions.
MARGIN = 1_000_000
EPOCH_MARGIN = 1000
_FLUSH = 256 << 10
_COPY_ROWS = 10_000

_PREPARE = """
CREATE TEMP TABLE {snap} (payload jsonb NOT NULL) ON COMMIT DROP;
CREATE FUNCTION {defaults}() RETURNS {table} LANGUAGE sql RETURN ROW({values})::{table}
"""
# Inserts the last state of each row, and counts the rows that should be there.
_ROWS = """
WITH latest AS (
    SELECT DISTINCT ON ({key}) body, operation, place FROM (
        SELECT payload -> 'body' AS body, 'insert' AS operation,
               coalesce((payload #>> '{{body,revision}}')::bigint, 0) AS place
        FROM {snap}
        UNION ALL
        SELECT payload #> '{{body,row}}', payload #>> '{{body,operation}}',
               coalesce(seq, (payload #>> '{{body,row,revision}}')::bigint)
        FROM event WHERE kind = ANY ({kinds}) AND payload #>> '{{body,table}}' = {name}
    ) candidates
    ORDER BY {key}, place DESC, (operation = 'delete') DESC
), placed AS (
    INSERT INTO {table} ({columns})
    SELECT {columns} FROM (
        SELECT r.* FROM latest, jsonb_populate_record({defaults}(), {decode}(latest.body)) r
        WHERE latest.operation <> 'delete'{parents}
        ORDER BY latest.place DESC
    ) newest_first
    ON CONFLICT DO NOTHING
)
SELECT count(*) FROM latest WHERE operation <> 'delete'
"""
_HAS_PARENT = """
AND ({is_nullable} AND r.{column} IS NULL
     OR EXISTS (SELECT FROM {parent} p WHERE p.{parent_column} = r.{column}))
"""
_UNKNOWN_TABLES = """
SELECT payload #>> '{body,table}', count(*) FROM event
WHERE kind = ANY (%s) AND payload #>> '{body,table}' <> ALL (%s) GROUP BY 1
"""
_STORY = """
SELECT bucket_id, key, seq, id, is_null, last_modified, superseded_at, known, went
FROM story ORDER BY bucket_id, key, seq
"""
_MOVE = """
UPDATE lying SET segment_id = moved.target, "offset" = moved.to_offset
FROM moved WHERE lying.segment_id = moved.segment_id AND lying."offset" = moved.at
"""


def refuse_unless_empty(connection: Connection) -> None:
    """A rebuild never mixes with what is there."""
    for table in (*BY_NAME, "usage", "journal_state"):
        if _one(
            connection, sql.SQL("SELECT EXISTS (SELECT FROM {})").format(sql.Identifier(table))
        ):
            raise ConfigurationError(
                f"The database is not empty: {table} has rows. Rebuild into a new database."
            )


@schema.cached()
def fill(
    connection: Connection,
    history: History,
    report: Report,
    progress: Callable[[str], None] = lambda _: None,
    before_replay: Callable[[], None] = lambda: None,
) -> None:
    """All tables but what only drives can tell."""
    _run(connection, "stage.sql")
    with without_indexes(connection, ("version", "extent")):
        for name in BY_NAME:
            _triggers(connection, name, "DISABLE")  # locks the table before its columns are cached
            _prepare(connection, name)
        _stage(connection, history, report, progress)
        before_replay()
        progress(f"replaying {counted(report.changes, 'change')} on the snapshot")
        for table in TABLES:
            if table.kind is not None:
                _place_rows(connection, table, report)
            elif table.name == "version":
                _place_objects(connection, report)
        connection.execute("SET CONSTRAINTS ALL IMMEDIATE")
        progress(f"indexing {counted(report.rows['version'], 'version')}")
    for name in BY_NAME:
        _triggers(connection, name, "ENABLE")
    _set_sequences(connection, history)


def _names(table: str) -> dict[str, sql.Identifier]:
    return {
        "table": sql.Identifier(table),
        "snap": sql.Identifier(f"snap_{table}"),
        "defaults": sql.Identifier("pg_temp", f"{table}_defaults"),
    }


def _prepare(connection: Connection, table: str) -> None:
    """Create `snap_TABLE`, and `TABLE_defaults()` for the columns that an older entry lacks."""
    values = ", ".join(column.default or "NULL" for column in schema.columns(connection, table))
    connection.execute(sql.SQL(_PREPARE).format(values=sql.SQL(values), **_names(table)))


def _columns(connection: Connection, table: str, without: tuple[str, ...] = ()) -> sql.Composed:
    return schema.identifiers(
        column.name
        for column in schema.columns(connection, table)
        if not column.is_generated and column.name not in without
    )


def _place_objects(connection: Connection, report: Report) -> None:
    """Versions, uploads, parts and extents, which are replayed together."""
    _run(connection, "judge.sql")
    _tell_stories(connection)
    while connection.execute(_MOVE).rowcount:
        pass
    connection.execute(
        sql.SQL((SQL / "place.sql").read_text()).format(
            version=_columns(connection, "version", without=("is_latest", "superseded_at")),
            upload=_columns(connection, "upload"),
            part=_columns(connection, "part"),
            extent=_columns(connection, "extent", without=("id",)),
        )
    )
    for table, staged in _STAGED.items():
        _count(connection, report, table, _one(connection, _counting(staged)))
        connection.execute(sql.SQL("TRUNCATE {}").format(sql.Identifier(staged)))


def _stage(
    connection: Connection, history: History, report: Report, progress: Callable[[str], None]
) -> None:
    numbers = count(1)

    def copy(into: str, lines: Iterable[bytes]) -> None:
        _copy(connection, into, _reporting(lines, numbers, progress))

    for table, rows in groupby(history.snapshot_rows(), key=itemgetter(0)):
        if table not in BY_NAME:
            report.unknown_kinds[table] = sum(1 for _ in rows)
            continue
        copy(f"COPY snap_{table} (payload)", (_escaped(row) for _, row in rows))
    copy(
        "COPY event (xid, id, payload)",
        (b"%d\t%d\t%b" % (e.xid, e.id, _escaped(e.payload)) for e in history.changes()),
    )
    # Otherwise each journaled table would cost a scan of all changes.
    connection.execute("CREATE INDEX ON event (kind); ANALYZE event (kind)")
    for kind, number in connection.execute("SELECT kind, count(*) FROM event GROUP BY kind"):
        report.changes += number
        if kind not in KINDS:
            report.unknown_kinds[kind] = number
    for table, number in connection.execute(_UNKNOWN_TABLES, [list(ROW_KINDS), list(BY_NAME)]):
        report.unknown_kinds[table] = report.unknown_kinds.get(table, 0) + number
    last = connection.execute(
        "SELECT payload ->> 'at' FROM event ORDER BY xid DESC, id DESC LIMIT 1"
    )
    found = last.fetchone()
    report.reached = str(found[0] if found else history.about["at"])


def _reporting(
    lines: Iterable[bytes], numbers: Iterator[int], progress: Callable[[str], None]
) -> Iterator[bytes]:
    for line, number in zip(lines, numbers, strict=False):
        if number % _COPY_ROWS == 0:
            progress(f"loaded {number} journal entries")
        yield line


def _copy(connection: Connection, into: str, lines: Iterable[bytes]) -> None:
    statement = f"{into} FROM STDIN"
    held: list[bytes] = []
    size = 0
    with connection.cursor().copy(statement) as copy:
        for line in lines:
            held.append(line)
            size += len(line)
            if size >= _FLUSH:
                copy.write(b"\n".join(held) + b"\n")
                held, size = [], 0
        if held:
            copy.write(b"\n".join(held) + b"\n")


def _escaped(payload: bytes) -> bytes:
    """JSON has no raw tabs or line ends; only the backslash means something to COPY."""
    return payload.replace(b"\\", b"\\\\")


def _place_rows(connection: Connection, table: Table, report: Report) -> None:
    parents = sql.SQL("").join(
        sql.SQL(_HAS_PARENT).format(
            is_nullable=reference.is_nullable,
            column=sql.Identifier(reference.column),
            parent=sql.Identifier(reference.parent),
            parent_column=sql.Identifier(reference.parent_column),
        )
        for reference in schema.foreign_keys(connection, table.name)
    )
    key = schema.primary_key(connection, table.name)
    statement = sql.SQL(_ROWS).format(
        name=table.name,
        kinds=list(ROW_KINDS),
        key=sql.SQL(", ").join(sql.SQL("body ->> {}").format(column) for column in key),
        columns=_columns(connection, table.name),
        decode=sql.SQL(f"journal_decode_{table.codec}" if table.codec else ""),
        parents=parents,
        **_names(table.name),
    )
    _count(connection, report, table.name, _one(connection, statement))


def _count(connection: Connection, report: Report, table: str, expected: int) -> None:
    there = _one(connection, _counting(table))
    report.rows[table] = there
    if there < expected:
        report.not_placed[table] = expected - there


def _tell_stories(connection: Connection) -> None:
    """`superseded_at` of keys that lost versions; one story at a time in memory."""
    with connection.cursor(name="story") as cursor:
        cursor.execute(_STORY)
        ends = _ends(cursor)
        while batch := list(islice(ends, _COPY_ROWS)):
            with connection.cursor().copy("COPY superseded (id, at) FROM STDIN") as copy:
                for row in batch:
                    copy.write_row(row)


def _ends(rows: Iterable[tuple[Any, ...]]) -> Iterator[tuple[UUID, Any]]:
    for _, story in groupby(rows, key=itemgetter(0, 1)):
        yield from superseded(
            Went(row[3]) if row[8] else Came(row[3], row[4], row[5], row[6], row[7])
            for row in story
        ).items()


def _set_sequences(connection: Connection, history: History) -> None:
    """Above everything that was ever seen, with room for what was not."""
    about = history.about
    tops = {
        "version_seq": "SELECT greatest(max(seq), (SELECT max(seq) FROM missed_delete))"
        " FROM event WHERE payload ->> 'key' IS NOT NULL",
        "revision_seq": "SELECT max(coalesce(seq, (payload #>> '{body,row,revision}')::bigint))"
        " FROM event WHERE payload -> 'body' ? 'table'",
        "change_id_seq": "SELECT max(id) FROM event",
    }
    for name, question in tops.items():
        seen = max(int(str(about[name])), _one(connection, question) or 0)
        connection.execute("SELECT setval(%s, %s)", (name, seen + MARGIN))
    epochs = _one(connection, "SELECT max(epoch) FROM segment") or 1
    raise_epochs(connection, max(int(str(about["layout_epoch_seq"])), epochs))
    for table in BY_NAME:
        for column in schema.columns(connection, table):
            if column.sequence:
                connection.execute(
                    sql.SQL("SELECT setval({}, max({})) FROM {}").format(
                        column.sequence, sql.Identifier(column.name), sql.Identifier(table)
                    )
                )


def raise_epochs(connection: Connection, seen: int) -> None:
    """Layout epochs are never used twice: go on above `seen`."""
    connection.execute(
        "SELECT setval('layout_epoch_seq', greatest(%s, last_value)) FROM layout_epoch_seq",
        (seen + EPOCH_MARGIN,),
    )


def _triggers(connection: Connection, table: str, what: LiteralString) -> None:
    """Rows come with their revisions, and are no news to the journal."""
    connection.execute(
        sql.SQL("ALTER TABLE {} " + what + " TRIGGER USER").format(sql.Identifier(table))
    )


def _run(connection: Connection, name: str) -> None:
    connection.execute((SQL / name).read_text())


def _counting(table: str) -> sql.Composed:
    return sql.SQL("SELECT count(*) FROM {}").format(sql.Identifier(table))


def _one(connection: Connection, question: sql.Composed | LiteralString) -> Any:
    row = connection.execute(question).fetchone()
    return row[0] if row else None
