"""The store as the journal has it, in a scratch schema beside the database's own tables.

`later.TABLE` has the journal's rows until the transaction ends. The methods copy rows from there
with the triggers off, and record what they changed in the temporary table `merged`.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from psycopg.errors import UniqueViolation
from psycopg.types.json import Jsonb

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import ConfigurationError
from objstore_features.events.recovery import restore_queue
from storage_nodes.journal import schema
from storage_nodes.journal.rebuild import new_history, tables
from storage_nodes.journal.rebuild.history import History
from storage_nodes.journal.rebuild.report import Report
from storage_nodes.journal.registry import BY_NAME

_SQL = Path(__file__).parent / "sql"
_SEQUENCES = ("version_seq", "revision_seq", "change_id_seq", "layout_epoch_seq")
_LARGE = ("version", "extent")
# No recovery takes these back: the journal's row counts unless this holds for the own row `o`.
NEVER_BACK = {
    "clock_state": "o.seen - clock_jumps_size(o.jumps) * interval '1 s'"
    " >= t.seen - clock_jumps_size(t.jumps) * interval '1 s'",
    "store_instance": "(o.generation, o.copy_reason <> '') > (t.generation, t.copy_reason <> '')",
    "outside_place": "o.generation > t.generation",
}
_RECORD = """
INSERT INTO merged SELECT '{table}', {key}, '{operation}', to_jsonb(t) FROM changed t
"""
_SOURCE = """
INSERT INTO merged
SELECT 'database_history', jsonb_build_array(id), 'source',
       jsonb_build_object('position', position, 'lineage', %s::uuid, 'last', %s::bigint,
                          'reached', %s::bigint, 'at', nullif(%s::text, ''))
  FROM later.database_history WHERE is_current
"""
_USER_NAME = "(SELECT username FROM auth_user WHERE id = t.user_id)"
_GROUP_NAME = "(SELECT name FROM auth_group WHERE id = t.group_id)"
_PERMISSION = "'permission ' || (SELECT codename FROM auth_permission WHERE id = t.permission_id)"
_BY_PARENTS = {
    "bucket_document": "t.kind || ' of the bucket '"
    " || (SELECT name FROM bucket WHERE id = t.bucket_id)",
    "iam_membership": "'membership of ' || (SELECT name FROM account_user WHERE id = t.user_id)"
    " || ' in ' || (SELECT name FROM iam_group WHERE id = t.group_id)",
    "auth_user_groups": f"'membership of ' || {_USER_NAME} || ' in ' || {_GROUP_NAME}",
    "auth_user_user_permissions": f"{_PERMISSION} || ' of ' || {_USER_NAME}",
    "auth_group_permissions": f"{_PERMISSION} || ' of ' || {_GROUP_NAME}",
    "temp_url_key": "'temporary URL key of ' || coalesce((SELECT name FROM bucket"
    " WHERE id = t.bucket_id), (SELECT name FROM tenant WHERE id = t.tenant_id))",
}
_HOMELESS = "SELECT EXISTS (SELECT FROM version WHERE bucket_id NOT IN (SELECT id FROM bucket))"
_WITH_PARENTS = """
SELECT DISTINCT conrelid::regclass::text FROM pg_constraint
 WHERE contype = 'f' AND connamespace = current_schema()::regnamespace
"""


class Conflict(NamedTuple):
    """A collision that a person should review. `owner` is the id of a bucket or a tenant."""

    owner: str
    text: str
    dropped: dict[str, Any] | None = None


class Staged:
    """Conditions are SQL over the row `t`, in which `{key}` stands for its primary key as JSON."""

    def __init__(self, connection: Connection, journal: History) -> None:
        self.connection = connection
        self.journal = journal
        self.report = Report()
        self.conflicts: list[Conflict] = []
        # The users, groups, roles and policies that may keep a right which one history revoked.
        self.disputed_rights: list[str] = []
        # As the two above, but for a review even if an operator runs the merge.
        self.doubts: list[Conflict] = []
        self.doubtful_rights: list[str] = []

    def run(self, statement: str, *parameters: object) -> list[tuple[Any, ...]]:
        cursor = self.connection.execute(statement.encode(), parameters or None)
        return cursor.fetchall() if cursor.description else []

    def run_file(self, name: str) -> None:
        self.run((_SQL / name).read_text())

    def key(self, table: str, row: str = "t") -> str:
        """SQL for the primary key of a row, as a JSON array."""
        names = schema.primary_key(self.connection, table)
        return f"jsonb_build_array({', '.join(f'{row}.{name}' for name in names)})"

    def take(self, table: str, where: str = "true", *, keep: tuple[str, ...] = ()) -> None:
        """Insert and update the rows that the journal has, but for the columns in `keep`.

        A row whose name another row has is left out; see `unplaced`.
        """
        if not self.run(f"SELECT 1 FROM later.{table} LIMIT 1"):
            return  # most tables are empty, and planning the statements below is costly
        where = where.replace("{key}", self.key(table))
        columns = schema.columns(self.connection, table)
        ignored = () if table == "segment" else BY_NAME[table].ignore
        names = [
            f'"{one.name}"'
            for one in columns
            if not one.is_key and one.name not in (*ignored, *keep)
        ]
        own, theirs = (", ".join(f"{row}.{name}" for name in names) for row in "ot")
        differs = f"{self._same(table)} AND ({where}) AND ROW({own})::text <> ROW({theirs})::text"
        if names:
            update = (
                f"UPDATE {table} o SET ({', '.join(names)}) = ROW({theirs}) FROM later.{table} t"
                f" WHERE {differs} RETURNING o.*"
            )
            try:
                with self.connection.transaction():
                    self._record(table, "update", update)
            except UniqueViolation:
                self._replace(table, names, differs)
        self._record(
            table,
            "insert",
            f"INSERT INTO {table} SELECT * FROM later.{table} t WHERE ({where})"
            f" AND NOT EXISTS (SELECT FROM {table} o WHERE {self._same(table)})"
            " ON CONFLICT DO NOTHING RETURNING *",
        )

    def unplaced(self, table: str, where: str = "true") -> list[dict[str, Any]]:
        """The rows that `take` had to leave out."""
        found = self.run(
            f"SELECT to_jsonb(t) FROM later.{table} t"
            f" WHERE ({where.replace('{key}', self.key(table))})"
            f" AND NOT EXISTS (SELECT FROM {table} o WHERE {self._same(table)})"
        )
        return [row for (row,) in found]

    def require_placed(self, table: str, where: str = "true") -> None:
        """For rows without which data would be unreadable."""
        if rows := self.unplaced(table, where):
            raise ConfigurationError(
                f"Both histories have a different {table.replace('_', ' ')} named"
                f" {name_of(rows[0])}, so they cannot be combined. Nothing was changed."
            )

    def drop(self, table: str, where: str = "true") -> None:
        """Delete the rows that the journal does not have."""
        self._record(
            table,
            "delete",
            f"DELETE FROM {table} t WHERE ({where.replace('{key}', self.key(table))})"
            f" AND NOT EXISTS (SELECT FROM later.{table} o WHERE {self._same(table)}) RETURNING *",
        )

    def make_way(self, table: str, loser: str, winner: str, where: str = "true") -> list[str]:
        """Rename the buckets or tenants in `loser` whose names others have in `winner`."""
        extra = "email = NULL" if table == "tenant" else "container_name = NULL"
        if table == "bucket":
            clash = "(o.name = t.name OR o.tenant_id = t.tenant_id"
            clash += " AND o.container_name = t.container_name)"
        else:
            clash = "(o.name = t.name OR o.email = t.email)"
        renamed = self.run(
            f"UPDATE {loser} t SET {extra},"
            " name = rtrim(left(t.name, 44), '.-') || '-recovered-' || right(t.id::text, 8)"
            f" FROM {winner} o WHERE {clash} AND o.id <> t.id"
            f" AND ({where.replace('{key}', self.key(table))})"
            " RETURNING o.name, t.name, o.id::text, t.id::text"
        )
        texts = []
        for old, new, *owners in renamed:
            texts.append(f"There are two {table}s {old}; one is now named {new}.")
            self.conflicts += [Conflict(owner, texts[-1]) for owner in owners]
        return texts

    def _replace(self, table: str, names: list[str], differs: str) -> None:
        """Update rows that pass names to each other, which PostgreSQL checks row by row."""
        values = ", ".join(
            f"{'t' if name in names else 'o'}.{name}"
            for name in (f'"{one.name}"' for one in schema.columns(self.connection, table))
        )
        self.run(
            f"CREATE TEMP TABLE replacement AS SELECT {values} FROM {table} o, later.{table} t"
            f" WHERE {differs}; DELETE FROM {table} o USING replacement t WHERE {self._same(table)}"
        )
        insert = f"INSERT INTO {table} TABLE replacement ON CONFLICT DO NOTHING RETURNING *"
        self._record(table, "update", insert)
        if rows := self.run(
            "SELECT to_jsonb(t) FROM replacement t"
            f" WHERE NOT EXISTS (SELECT FROM {table} o WHERE {self._same(table)})"
        ):
            raise ConfigurationError(
                f"The journal's {table.replace('_', ' ')} {name_of(rows[0][0])} has a name or"
                " address that another has in this database. Change that one, and try again."
                " Nothing was changed."
            )
        self.run("DROP TABLE replacement")

    def _same(self, table: str) -> str:
        names = schema.primary_key(self.connection, table)
        return " AND ".join(f'o."{name}" = t."{name}"' for name in names)

    def _record(self, table: str, operation: str, statement: str) -> None:
        record = _RECORD.format(table=table, key=self.key(table), operation=operation)
        self.run(f"WITH changed AS ({statement}) {record}")


def name_of(row: dict[str, Any]) -> str:
    """What an operator knows a row by."""
    if "user_id" in row and "enabled" in row:
        return str(row["id"])  # an access key
    fields = ("name", "username", "kind", "path", "id", "key_id", "tenant_id")
    return str(next((row[name] for name in fields if row.get(name)), ""))


def describe(stage: Staged, table: str, row: dict[str, Any]) -> str:
    """The kind and name of a row. One that has no name is described by its parents."""
    if table in _BY_PARENTS:
        named = f"jsonb_populate_record(NULL::{table}, %s) t"
        if text := stage.run(f"SELECT {_BY_PARENTS[table]} FROM {named}", Jsonb(row))[0][0]:
            return str(text)
    return f"{table.replace('_', ' ')} {name_of(row)}"


@contextmanager
def staged(connection: Connection, journal: History) -> Iterator[Staged]:
    """Use it once in a transaction. Afterwards the database is consistent again."""
    stage = Staged(connection, journal)
    _fill(stage)
    stage.run(
        "CREATE TEMP TABLE merged (tbl text, key jsonb, op text, content jsonb) ON COMMIT DROP"
    )
    stage.run("CREATE TEMP TABLE tombstone (tbl text, key jsonb) ON COMMIT DROP")
    for table in BY_NAME:
        stage.run(f"ALTER TABLE {table} DISABLE TRIGGER USER")
    end = journal.last.xid, journal.complete_position, stage.report.reached
    stage.run(_SOURCE, journal.lineage, *end)
    with schema.cached():  # disabling the triggers has locked the tables
        _take_newest(stage)  # first, because the trusted time decides which locks hold
        stage.run_file("missed_deletes.sql")
        yield stage
        _prune(stage)
        if stage.run(_HOMELESS)[0][0]:
            raise ConfigurationError("Some objects would lose their bucket. Nothing was changed.")
        stage.run_file("finish.sql")
        _raise_sequences(stage)
    stage.run("SET CONSTRAINTS ALL IMMEDIATE")
    for table in BY_NAME:
        stage.run(f"ALTER TABLE {table} ENABLE TRIGGER USER")
    stage.run("SELECT resume_access_epoch()")
    stage.run("DROP SCHEMA later CASCADE")


def _fill(stage: Staged) -> None:
    """The steps of a rebuild, whose table names lead to the scratch schema meanwhile."""
    connection = stage.connection
    stage.run("SET LOCAL work_mem = '128MB'; CREATE SCHEMA later")
    for table in (*BY_NAME, "usage", "event_delivery"):
        without = " EXCLUDING INDEXES" if table in _LARGE else ""
        stage.run(f"CREATE TABLE later.{table} (LIKE {table} INCLUDING ALL{without})")
    for name in _SEQUENCES:
        stage.run(f"CREATE SEQUENCE later.{name}")
    [(path,)] = stage.run("SHOW search_path")
    stage.run("SELECT set_config('search_path', %s, true)", f"later, {path}")
    tables.fill(connection, stage.journal, stage.report)
    new_history.record_position(connection, stage.journal)
    restore_queue(connection, stage.journal, stage.report)
    stage.run("SELECT set_config('search_path', %s, true)", path)
    stage.run(
        "SET CONSTRAINTS ALL DEFERRED; ALTER TABLE later.version ADD PRIMARY KEY (id);"
        " CREATE INDEX ON later.extent (version_id); ANALYZE later.version, later.extent"
    )


def _take_newest(stage: Staged) -> None:
    """Whole rows, with the columns that `Staged.take` leaves alone."""
    for table, is_own_newer in NEVER_BACK.items():
        stage.run(
            f"DELETE FROM {table} o USING later.{table} t"
            f" WHERE {stage.key(table, 'o')} = {stage.key(table)} AND NOT ({is_own_newer});"
            f" INSERT INTO {table} TABLE later.{table} ON CONFLICT DO NOTHING"
        )


def _prune(stage: Staged) -> None:
    """Delete the rows whose parents are gone, as Django's cascades would have."""
    references = [
        (table, one)
        for (table,) in stage.run(_WITH_PARENTS)
        for one in schema.foreign_keys(stage.connection, table)
    ]
    while True:
        deleted = [
            stage.connection.execute(
                f'DELETE FROM {table} t WHERE t."{one.column}" IS NOT NULL AND NOT EXISTS'
                f' (SELECT FROM {one.parent} p WHERE p."{one.parent_column}" = t."{one.column}")'
            ).rowcount
            for table, one in references
        ]
        if not any(deleted):
            return


def _raise_sequences(stage: Staged) -> None:
    for name in _SEQUENCES:
        stage.run(
            f"SELECT setval('{name}', greatest(o.last_value, t.last_value))"
            f" FROM {name} o, later.{name} t"
        )
    stage.run(
        "SELECT setval('version_seq', greatest(last_value, (SELECT -min(rank) FROM version)))"
        " FROM version_seq"
    )
    for table in BY_NAME:
        for column in schema.columns(stage.connection, table):
            if column.sequence:
                stage.run(
                    f"SELECT setval(%s, greatest(nextval(%s), max({column.name}))) FROM {table}",
                    column.sequence,
                    column.sequence,
                )
