"""A database of an earlier version becomes, by `manage.py migrate`, what a new one is."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from django.core.management import call_command
from django.core.management.base import CommandError
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.loader import MigrationLoader

from objstore_site.management.commands import migrate
from objstore_site.schema import functions, recorded_sql
from objstore_site.system.waiting import wait_until
from tests.support.repository import REPOSITORY

OLD = sorted((REPOSITORY / "tests" / "golden").glob("schema-*.sql"))

# What tables, their rules and the functions are, each in one line. Partitions come and go by day.
_OURS = "'public'::regnamespace"
FORGET_SINCE_CATCH_UP = """
DELETE FROM django_migrations m USING django_migrations since
WHERE since.name LIKE '%catch_up' AND m.app = since.app AND m.name >= since.name
"""
SCHEMA = {
    "column": f"""
        SELECT concat_ws(' ', c.relname, a.attname, format_type(a.atttypid, a.atttypmod),
                         a.attnotnull, pg_get_expr(d.adbin, d.adrelid))
        FROM pg_attribute a JOIN pg_class c ON c.oid = a.attrelid
        LEFT JOIN pg_attrdef d ON d.adrelid = c.oid AND d.adnum = a.attnum
        WHERE c.relnamespace = {_OURS} AND c.relkind IN ('r', 'p', 'c')
              AND a.attnum > 0 AND NOT a.attisdropped""",
    "constraint": f"""
        SELECT concat_ws(' ', conrelid::regclass, conname, pg_get_constraintdef(oid))
        FROM pg_constraint WHERE connamespace = {_OURS}""",
    "index": f"""
        SELECT pg_get_indexdef(i.indexrelid) FROM pg_index i JOIN pg_class c ON c.oid = i.indrelid
        WHERE c.relnamespace = {_OURS}""",
    "trigger": "SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE NOT tgisinternal",
    "function": f"""
        SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = {_OURS}""",
    "sequence": f"""
        SELECT concat_ws(' ', c.relname, format_type(s.seqtypid, NULL), s.seqstart, s.seqmin)
        FROM pg_sequence s JOIN pg_class c ON c.oid = s.seqrelid WHERE c.relnamespace = {_OURS}""",
    "option": f"""
        SELECT concat_ws(' ', relname, reloptions) FROM pg_class
        WHERE relnamespace = {_OURS} AND reloptions IS NOT NULL""",
}


@pytest.fixture(autouse=True)
def repeat_only_catch_up(monkeypatch):
    """After FORGET_SINCE_CATCH_UP, later migrations are only recorded: they cannot run twice."""
    apply = MigrationExecutor.apply_migration

    def apply_or_record(executor, state, migration, **_):
        return apply(executor, state, migration, fake=not migration.name.endswith("catch_up"))

    recorded = recorded_sql.parse(recorded_sql.FILE.read_text())
    repeated = {name: sql if name.endswith("catch_up") else "" for name, sql in recorded.items()}
    monkeypatch.setattr(recorded_sql, "parse", lambda _: repeated)
    monkeypatch.setattr(MigrationExecutor, "apply_migration", apply_or_record)
    monkeypatch.setattr(MigrationLoader, "check_consistent_history", lambda *_: None)


@pytest.mark.parametrize("old", OLD, ids=[file.stem for file in OLD])
def test_nothing_of_a_new_database_is_missing(
    database: str, process_environment: dict[str, str], old: Path
) -> None:
    wanted = set(described(database))
    with psycopg.connect(database) as connection:
        connection.execute("DROP SCHEMA public CASCADE")
        connection.execute("CREATE SCHEMA public")
        connection.execute("SET check_function_bodies = off")
        connection.execute(old.read_bytes())
    assert set(described(database)) != wanted

    migrated = subprocess.run(
        [sys.executable, "manage.py", "migrate", "--verbosity", "0"],
        cwd=REPOSITORY,
        env=process_environment,
        capture_output=True,
        text=True,
        check=False,
    )

    assert migrated.returncode == 0, migrated.stderr
    assert wanted - set(described(database)) == set()


def test_a_long_transaction_does_not_hold_up_an_upgrade_and_with_it_all_writers(
    database: str,
) -> None:
    """The journal's snapshot reads every table, and so does a backup."""
    with psycopg.connect(database) as reader, psycopg.connect(database, autocommit=True) as other:
        other.execute(FORGET_SINCE_CATCH_UP)
        reader.execute("SELECT count(*) FROM segment, retired_layout, upload")

        call_command("migrate", verbosity=0)

        again = other.execute("SELECT count(*) FROM django_migrations WHERE name LIKE '%catch_up'")
        assert again.fetchone() == (2,)


def test_a_table_that_stays_in_use_is_waited_for_a_little_at_a_time(
    database: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(migrate, "_LOCK_TIMEOUT", "SET LOCAL lock_timeout = '50ms'")
    monkeypatch.setattr(migrate, "_ATTEMPTS", 2)
    monkeypatch.setattr(migrate, "_AGAIN_AFTER_S", 0.0)
    with psycopg.connect(database) as reader, psycopg.connect(database, autocommit=True) as other:
        other.execute("ALTER TABLE segment DROP COLUMN successor")
        other.execute(FORGET_SINCE_CATCH_UP)
        reader.execute("SELECT count(*) FROM segment")

        with pytest.raises(CommandError, match="Could not lock a table"):
            call_command("migrate", verbosity=0)

        reader.rollback()
        call_command("migrate", verbosity=0)


def test_an_upgrade_that_gets_in_the_way_of_a_writer_is_tried_again(
    database: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each has locked a table that the other wants next; PostgreSQL ends whoever notices."""
    monkeypatch.setattr(migrate, "_ATTEMPTS", 3)
    with psycopg.connect(database) as writer, psycopg.connect(database, autocommit=True) as other:
        other.execute("ALTER TABLE retired_layout DROP COLUMN since")
        other.execute("ALTER TABLE segment DROP COLUMN successor")
        other.execute(FORGET_SINCE_CATCH_UP)
        writer.execute("SET deadlock_timeout = '1h'")
        writer.execute("SELECT count(*) FROM segment")

        def write_on() -> None:
            waiting = "SELECT FROM pg_locks WHERE NOT granted AND relation = 'segment'::regclass"
            wait_until(lambda: bool(other.execute(waiting).rowcount), what="it", timeout_s=60)
            writer.execute("SELECT count(*) FROM retired_layout")
            writer.commit()

        with ThreadPoolExecutor(1) as threads:
            writing = threads.submit(write_on)
            call_command("migrate", verbosity=0)
            writing.result()


@pytest.mark.usefixtures("database")
def test_functions_of_another_version_are_noticed_and_replaced() -> None:
    assert functions.are_installed()
    with functions.connection.cursor() as cursor:
        cursor.execute("DROP FUNCTION functions_digest()")
    assert not functions.are_installed()

    functions.install()

    assert functions.are_installed()


def described(url: str) -> Iterator[tuple[str, str]]:
    with psycopg.connect(url) as connection:
        for kind, question in SCHEMA.items():
            for (line,) in connection.execute(question.encode()):
                yield kind, line
