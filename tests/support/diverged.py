"""Two copies of one database that go separate ways. Only the original writes the journal."""

from contextlib import contextmanager

import psycopg

from objstore_core.django_helpers import statements
from objstore_site.recovery import procedure
from storage_nodes.journal.rebuild.directories import open_all
from tests.support import session
from tests.support.journals import copy_changes
from tests.support.namespace import Namespace, store_in_memory
from tests.support.rebuilding import fold_usage, spill
from tests.support.tables import rows

_TABLES = """
SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace
   AND relkind IN ('r', 'p') AND NOT relispartition
"""


class Diverged:
    def __init__(self, source):
        self.source = source

    def fork(self, *, recovered=False):
        """Copy the database as it is. A `recovered` copy has missed the drives of one node."""
        copy_changes()
        statements.rows("SELECT history_compare('[]')")
        with psycopg.connect(self.source.url) as old, psycopg.connect(self.source.target) as new:
            new.execute("SET session_replication_role = replica")
            for (table,) in old.execute(_TABLES).fetchall():
                new.execute(f"DELETE FROM {table}")
                with (
                    old.cursor().copy(f"COPY (TABLE {table}) TO STDOUT") as reading,
                    new.cursor().copy(f"COPY {table} FROM STDIN") as writing,
                ):
                    for block in reading:
                        writing.write(block)
            sequences = "SELECT sequencename, last_value FROM pg_sequences WHERE last_value > 0"
            for name, value in old.execute(sequences).fetchall():
                new.execute("SELECT setval(%s, %s)", (name, value))
        if recovered:
            self.recover(cause=procedure.STANDBY, without=(3, 6, 9, 12))
            self.sql(
                "INSERT INTO journal_state (lineage, origin, number, snapshot, xid)"
                " VALUES (gen_random_uuid(), journal_origin(), 1 << 25, 1 << 25, change_horizon())"
            )

    @contextmanager
    def in_copy(self, bucket=None):
        """Django uses the copy inside the block, which gets that bucket's counterpart."""
        with session.pointed_at(self.source.target):
            statements.rows("SELECT history_begin('start')")
            opened = store_in_memory()
            store, segments = self.source.run(opened.__aenter__())
            try:
                yield bucket and Namespace(store, segments, bucket.access_key, bucket.bucket)
            finally:
                self.source.run(opened.__aexit__(None, None, None))

    def recover(self, *, cause=procedure.RECONCILE, without=(), dry_run=False, **plan):
        copy_changes()
        below = self.source.below
        paths = spill(self.source.storage, below / str(len(list(below.glob("*")))))
        directories, _ = open_all([path for n, path in paths.items() if n not in without])
        with psycopg.connect(self.source.target, autocommit=True) as connection:
            wanted = procedure.Plan(cause=cause, **plan)
            return procedure.run(connection, directories, wanted, dry_run=dry_run)

    def restore(self, **plan):
        """As `backup restore --to` the time of the fork."""
        return self.recover(cause=procedure.RESTORE, goes_back=True, **plan).protected

    def sql(self, statement, *parameters):
        with psycopg.connect(self.source.target) as connection:
            cursor = connection.execute(statement, parameters or None)
            return cursor.fetchall() if cursor.description else []

    def column(self, statement, *parameters):
        return [row[0] for row in self.sql(statement, *parameters)]

    def versions(self):
        """The key and size of each version of the copy, the newest of each key first."""
        return self.sql("SELECT key, size FROM version ORDER BY key, rank")

    def assert_equal(self, *, but=()):
        fold_usage()
        original, copy = rows(self.source.url), rows(self.source.target)
        for table in original.keys() - set(but):
            assert copy[table] == original[table], table
