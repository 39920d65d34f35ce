"""Loading large tables without their indexes.

Row by row, an index that no longer fits in memory costs a random read and write for each row.
Building it afterwards costs one sort.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import psycopg

# The statements that drop and create each index, except those that a foreign key depends on.
_INDEXES = """
SELECT CASE WHEN c.oid IS NULL THEN format('DROP INDEX %%s', indexrelid::regclass)
            ELSE format('ALTER TABLE %%s DROP CONSTRAINT %%I', indrelid::regclass, conname) END,
       CASE WHEN c.oid IS NULL THEN pg_get_indexdef(indexrelid)
            ELSE format('ALTER TABLE %%s ADD CONSTRAINT %%I %%s',
                        indrelid::regclass, conname, pg_get_constraintdef(c.oid)) END
  FROM pg_index LEFT JOIN pg_constraint c ON conindid = indexrelid
 WHERE indrelid = ANY (%s::regclass[])
   AND NOT EXISTS (SELECT FROM pg_constraint WHERE conindid = indexrelid AND contype = 'f')
 ORDER BY indexrelid
"""


@contextmanager
def without_indexes(
    connection: psycopg.Connection[tuple[Any, ...]], tables: Sequence[str]
) -> Iterator[None]:
    """Drop the tables' indexes, and build them again after the block.

    Use it in a transaction, whose rollback restores them if the block fails.
    """
    indexes = connection.execute(_INDEXES, [list(tables)]).fetchall()
    for drop, _ in indexes:
        connection.execute(drop)
    yield
    for _, create in indexes:
        connection.execute(create)
