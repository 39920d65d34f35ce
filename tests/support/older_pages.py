"""Changes rows as a damaged page does: without any trigger."""

from contextlib import contextmanager

from objstore_core.django_helpers import statements


def silently(statement):
    statements.changed(
        f"SET session_replication_role = replica; {statement}; RESET session_replication_role"
    )


@contextmanager
def lost_writes(table):
    """Afterwards, the table is as it was before the block."""
    silently(f"CREATE TEMP TABLE older AS TABLE {table}")
    yield
    silently(f"DELETE FROM {table}; INSERT INTO {table} TABLE older; DROP TABLE older")


def lose_pages(table):
    """Give the table an empty file, while its indexes keep their entries."""
    silently(f"""
        CREATE TABLE empty (LIKE {table});
        UPDATE pg_class own SET relfilenode = other.relfilenode FROM pg_class other
         WHERE (own.relname, other.relname) IN (('{table}', 'empty'), ('empty', '{table}'))
    """)


@contextmanager
def hidden_version(version_id):
    """That version's row is missing inside the block."""
    row = statements.one("SELECT v::text FROM version v WHERE id = %s", version_id)
    silently(f"DELETE FROM version WHERE id = '{version_id}'")
    yield
    silently(f"INSERT INTO version SELECT ($row${row}$row$::version).*")
