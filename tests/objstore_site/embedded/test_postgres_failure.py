"""Only damage is a reason to replace the database, and a SQLSTATE outweighs any text."""

import psycopg
import pytest

from objstore_site.embedded import postgres_failure


@pytest.mark.parametrize(
    ("sqlstate", "message", "is_damage"),
    [
        ("XX001", "ungültige Seite in Block 0", True),
        ("XX002", 'index "quota_pkey" contains unexpected zero page', True),
        ("23505", "Key (name)=(invalid page in block) already exists", False),
        ("42501", "could not access status of transaction 7", False),
        ("53100", 'could not write to file "pg_wal/xlogtemp.7": No space left on device', False),
        ("XX000", "PANIC: could not locate a valid checkpoint record at 0/1A", True),
        ("XX000", "could not map anonymous shared memory: Cannot allocate memory", False),
        ("58P01", 'could not open file "base/5/1259": No such file or directory', True),
        ("58P01", 'could not access file "$libdir/plpgsql": No such file or directory', False),
        ("", 'could not find the database system ... "pg_control": Permission denied', False),
    ],
)
def test_errors_are_classified(sqlstate, message, is_damage):
    assert postgres_failure.is_damage(sqlstate, message) == is_damage


def test_only_an_error_of_postgresql_counts():
    error = ValueError("The declaration file contains invalid data")
    assert postgres_failure.damage_in(error) == ""

    error.__context__ = psycopg.errors.DataCorrupted("a bad\n page")
    assert postgres_failure.damage_in(error) == "a bad page"


def test_the_log_gives_the_code_of_the_fatal_message(tmp_path):
    (log := tmp_path / "log").write_text(
        "12:00 UTC [8] 57P03 FATAL:  the database system is starting up\n"
        "12:00 UTC [7] XX001 FATAL:  a bad page\n"
    )

    assert postgres_failure.logged_sqlstate(log, 0) == "XX001"
    assert postgres_failure.logged_cause(log, 0) == "FATAL: a bad page"


@pytest.mark.parametrize(
    ("cause", "expected"),
    [
        (psycopg.errors.UndefinedTable('relation "bucket" does not exist'), True),
        (psycopg.errors.DiskFull("could not extend file"), False),
        (psycopg.OperationalError("the connection is closed"), False),
        (ValueError("The declaration file contains invalid data"), False),
    ],
)
def test_only_an_unexplained_error_of_postgresql_may_be_damage(cause, expected):
    error = RuntimeError("The step failed")
    error.__cause__ = cause

    assert postgres_failure.may_be_damage(error) == expected


def test_only_this_servers_own_warnings_name_a_database_with_a_bad_page(tmp_path):
    log, prefix = tmp_path / "log", "2026-03-01 10:00:00.123 UTC [7] 01000 "
    warning = prefix + 'WARNING:  checksum verification failed in file "./base/{}/2602", block 2\n'
    assert postgres_failure.databases_that_failed_a_backup(log) == []

    started = f"{prefix}LOG:  starting PostgreSQL 16.4\n"
    quoted = f"{prefix}STATEMENT:  {warning.format(5)}\t{warning.format(5)}"
    log.write_text(warning.format(1) + started + warning.format(4) + quoted)

    assert postgres_failure.databases_that_failed_a_backup(log) == [4]
