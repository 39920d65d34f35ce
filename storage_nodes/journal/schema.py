"""What PostgreSQL's catalog says about a journaled table."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import NamedTuple

from psycopg import sql

from objstore_core.base.db.conninfo import Connection
from storage_nodes.journal.registry import Table

_COLUMNS = """
SELECT a.attname, CASE WHEN a.attgenerated = '' THEN pg_get_expr(d.adbin, d.adrelid) END,
       a.attgenerated <> '', coalesce(a.attnum = ANY (k.conkey), false),
       pg_get_serial_sequence(a.attrelid::regclass::text, a.attname)
FROM pg_attribute a
LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
LEFT JOIN pg_constraint k ON k.conrelid = a.attrelid AND k.contype = 'p'
WHERE a.attrelid = %s::regclass AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum
"""
_PRIMARY_KEYS = """
SELECT c.relname, array_agg(a.attname::text ORDER BY a.attnum)
FROM pg_constraint k JOIN pg_class c ON c.oid = k.conrelid
JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = ANY (k.conkey)
WHERE k.contype = 'p' AND pg_table_is_visible(c.oid) GROUP BY 1
"""
_FOREIGN_KEYS = """
SELECT own.attname, NOT own.attnotnull, parent.relname, other.attname
FROM pg_constraint k
JOIN pg_class parent ON parent.oid = k.confrelid
JOIN pg_attribute own ON own.attrelid = k.conrelid AND own.attnum = k.conkey[1]
JOIN pg_attribute other ON other.attrelid = k.confrelid AND other.attnum = k.confkey[1]
WHERE k.conrelid = %s::regclass AND k.contype = 'f' AND k.confrelid <> k.conrelid
"""


class Column(NamedTuple):
    """One column; `default` is an SQL expression."""

    name: str
    default: str | None
    is_generated: bool
    is_key: bool
    sequence: str | None


class ForeignKey(NamedTuple):
    """A reference to another table."""

    column: str
    is_nullable: bool
    parent: str
    parent_column: str


_cache: ContextVar[dict[tuple[Connection, str], list[Column]]] = ContextVar("columns")


@contextmanager
def cached() -> Iterator[None]:
    """Query each table's columns only once inside the block.

    The caller keeps `search_path` unchanged, and holds locks on the tables so that no migration
    can alter them meanwhile.
    """
    token = _cache.set({})
    try:
        yield
    finally:
        _cache.reset(token)


def columns(connection: Connection, table: str) -> list[Column]:
    """In the order of the table's row type."""
    known = _cache.get({})
    if (connection, table) not in known:
        known[connection, table] = [Column(*row) for row in connection.execute(_COLUMNS, [table])]
    return list(known[connection, table])


def primary_key(connection: Connection, table: str) -> list[str]:
    """The names of the key's columns."""
    return [column.name for column in columns(connection, table) if column.is_key]


def primary_keys(connection: Connection) -> dict[str, list[str]]:
    """The same for all tables at once."""
    return dict(connection.execute(_PRIMARY_KEYS).fetchall())


def foreign_keys(connection: Connection, table: str) -> list[ForeignKey]:
    """References of a table to itself are left out."""
    return [ForeignKey(*row) for row in connection.execute(_FOREIGN_KEYS, [table])]


def identifiers(names: Iterable[str]) -> sql.Composed:
    """A quoted column list."""
    return sql.SQL(", ").join(map(sql.Identifier, names))


def encoded_row(table: Table) -> sql.SQL:
    """An expression for the row aliased `t`, as the journal stores it."""
    if table.codec:
        return sql.SQL(f"journal_encode_{table.codec}(to_jsonb(t))")
    return sql.SQL("row_to_json(t)")
