"""Migrations: a process killed amid them leaves a database that the next one can migrate."""

from __future__ import annotations

import signal
import subprocess
import sys
from collections.abc import Iterator

import psycopg
import pytest
from django.core.management import CommandError, call_command
from django.db import connection
from django.db.migrations.loader import MigrationLoader

from objstore_core.base.config import override
from objstore_site.embedded import programs
from objstore_site.embedded.postgres import create_database
from objstore_site.schema import recorded_sql, recording
from tests.support import session

NAME = "objstore_migrating"
START_OVER = "DROP SCHEMA public CASCADE; CREATE SCHEMA public"
NUMBERED = {
    "django_migrations": "app, name",
    "django_content_type": "app_label, model",
    "auth_permission": "codename, name",
}

# `manage.py migrate`, killed when it would note one migration: one of those whose tables Django
# has committed before, left to itself.
DYING = """
import os, signal, django
django.setup()
from django.core.management import call_command
from django.db.migrations.recorder import MigrationRecorder

noted = MigrationRecorder.record_applied

def record_applied(self, app, name):
    if (app, name) == ("auth", "0001_initial"):
        os.kill(os.getpid(), signal.SIGKILL)
    noted(self, app, name)

MigrationRecorder.record_applied = record_applied
call_command("migrate", "auth", verbosity=0)
"""


@pytest.fixture
def empty_database() -> Iterator[str]:
    run = session.current()
    run.start_servers()
    maintenance = run.postgres.url("postgres")
    name = f"{NAME}_{run.worker}"
    create_database(maintenance, name)
    yield run.postgres.url(name)
    with psycopg.connect(maintenance, autocommit=True) as connection:
        connection.execute(f'drop database "{name}" with (force)')


def _python(url: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    environment = session.current().process_environment(url)
    environment["DJANGO_SETTINGS_MODULE"] = "objstore_site.settings"
    return subprocess.run(
        [sys.executable, *arguments],
        cwd=session.REPOSITORY,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )


def test_a_kill_between_a_migration_and_its_note_is_made_good_by_the_next_run(
    empty_database: str,
) -> None:
    killed = _python(empty_database, "-c", DYING)
    assert killed.returncode == -signal.SIGKILL, killed.stderr

    again = _python(empty_database, "manage.py", "migrate", "--verbosity", "0")

    assert again.returncode == 0, again.stderr
    pending = _python(empty_database, "manage.py", "migrate", "--check")
    assert pending.returncode == 0, pending.stdout


def test_no_migration_asks_for_less_than_one_transaction() -> None:
    loader = MigrationLoader(None)

    assert [str(one) for one in loader.disk_migrations.values() if not one.atomic] == []


@pytest.fixture
def empty(empty_database, django_db_blocker):
    with django_db_blocker.unblock(), session.pointed_at(empty_database):
        yield empty_database


def contents(url):
    """The schema and all rows, without the times and the order of the migrations."""
    command = [programs.postgresql(None) / "pg_dump", url]
    command += [f"--exclude-table-data={name}" for name in NUMBERED]
    dump = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    with psycopg.connect(url) as other:
        rows = [sorted(other.execute(f"SELECT {NUMBERED[one]} FROM {one}")) for one in NUMBERED]
    return [line for line in dump.splitlines() if not line.startswith("\\")], rows


def execute(sql):
    with connection.cursor() as cursor:
        cursor.execute(sql)


def test_the_recorded_sql_is_current_and_creates_what_the_migrations_create(empty):
    def statements(script):
        return {name: sorted(sql.splitlines()) for name, sql in recorded_sql.parse(script).items()}

    execute(START_OVER)
    is_current = statements(recording.record()) == statements(recorded_sql.FILE.read_text())
    assert is_current, "Run `python -m objstore_site.schema.recording`."
    call_command("migrate", verbosity=0)
    migrated = contents(empty)

    execute(START_OVER)
    call_command("migrate", verbosity=0)

    assert contents(empty) == migrated


def test_an_upgrade_derives_no_sql_while_it_holds_locks(empty, monkeypatch):
    call_command("migrate", verbosity=0)
    wanted = contents(empty)[1]
    execute("""
        ALTER TABLE bucket DROP needs_lease CASCADE;
        DELETE FROM django_migrations WHERE app = 'buckets' AND name >= '0012';
        DELETE FROM auth_permission WHERE codename = 'view_bucket'
    """)
    monkeypatch.setattr(MigrationLoader, "check_consistent_history", lambda *_: None)
    monkeypatch.delattr("django.db.migrations.state.ProjectState.apps")

    call_command("migrate", verbosity=0)

    execute("SELECT needs_lease FROM bucket")
    assert contents(empty)[1] == wanted


def test_django_applies_a_migration_that_has_no_record(empty, monkeypatch):
    recorded = recorded_sql.parse(recorded_sql.FILE.read_text())
    del recorded["admin.0001_initial"]
    monkeypatch.setattr(recorded_sql, "parse", lambda _: recorded)

    call_command("migrate", verbosity=0)

    assert "django_admin_log" in connection.introspection.table_names()
    assert any("view_logentry" in row for row in contents(empty)[1][-1])


@pytest.mark.parametrize("command", [["migrate"], ["migrate", "auth"], ["prepare_store"]])
@pytest.mark.parametrize(
    ("tables", "named"),
    [
        ("CREATE TABLE orders ()", "orders"),
        ("CREATE TABLE job ()", "job"),
        ("CREATE SCHEMA shop CREATE TABLE orders ()", "shop.orders"),
        (
            "CREATE TABLE django_migrations (id int, app text, name text, applied timestamptz);"
            " CREATE TABLE auth_user AS SELECT 1",
            "auth_user",
        ),
    ],
)
def test_the_database_of_another_application_is_left_alone(empty, command, tables, named):
    execute(tables)
    before = connection.introspection.table_names()

    with pytest.raises(CommandError, match=f"such as {named}. Nothing was changed"):
        call_command(*command)

    assert connection.introspection.table_names() == before


def test_a_store_that_was_told_to_share_a_database_keeps_it(empty):
    execute("CREATE TABLE orders ()")
    with override(database={"allow_foreign_tables": True}):
        call_command("migrate", verbosity=0)

    call_command("migrate", verbosity=0)

    assert {"orders", "bucket"} <= set(connection.introspection.table_names())
