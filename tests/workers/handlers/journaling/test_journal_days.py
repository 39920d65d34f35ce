"""Old days of changes go once the journal has them, and hold up no writer."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from objstore_core.django_helpers import statements
from storage_nodes.journal import queries as rows
from tests.support.drives import MemoryStorage
from tests.support.journals import begin, change, copy_changes
from tests.support.local_store import wait_for

WAITING = """
SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'
"""


def days(database: str) -> set[str]:
    return {
        row[0]
        for row in statements.rows(
            "SELECT inhrelid::regclass::text FROM pg_inherits WHERE inhparent = 'change'::regclass"
        )
    }


def make_day(day: str) -> str:
    """The partition of a day long past."""
    name = f"change_{day.replace('-', '')}"
    statements.changed(
        f"CREATE TABLE {name} PARTITION OF change FOR VALUES FROM ('{day}') TO (date '{day}' + 1)"
    )
    return name


def tend() -> None:
    statements.changed("UPDATE journal_state SET tended = NULL")
    copy_changes()


def test_days_go_only_when_all_their_changes_are_on_drives(
    database: str, drives: MemoryStorage
) -> None:
    begin()
    copied, new = make_day("2020-01-01"), make_day("2020-01-02")
    statements.changed("INSERT INTO change (kind, at) VALUES ('copied', '2020-01-01')")
    statements.changed("UPDATE journal_state SET tended = now()")
    copy_changes()
    statements.changed("INSERT INTO change (kind, at) VALUES ('new', '2020-01-02')")
    assert rows.drop_day(3)
    assert not rows.drop_day(3)

    assert copied not in days(database)
    assert new in days(database)


def test_no_day_goes_before_the_journal_began(database: str) -> None:
    make_day("2020-01-01")

    assert not rows.drop_day(3)


def test_old_changes_without_a_partition_go_a_few_at_a_time_once_they_are_on_drives(
    drives: MemoryStorage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rows, "_STRAYS", 2)
    begin()
    statements.changed(
        "INSERT INTO change (kind, at) SELECT 'old', '2020-01-01' FROM generate_series(1, 5)"
    )
    assert rows.drop_strays(3) == 0
    change("young")
    statements.changed("UPDATE journal_state SET tended = now()")
    copy_changes()

    assert [rows.drop_strays(3) for _ in range(4)] == [2, 2, 1, 0]
    assert statements.rows("SELECT kind FROM change_default") == [("young",)]


def test_days_are_dropped_at_another_time_when_somebody_reads_for_long(
    database: str, drives: MemoryStorage
) -> None:
    """Writers would wait behind whoever waits for the reader, a backup for one."""
    begin()
    day = make_day("2020-01-01")
    with psycopg.connect(database) as reader:
        reader.execute("SELECT count(*) FROM change")
        tend()
        assert day in days(database)

    tend()
    assert day not in days(database)


def test_changes_are_written_while_old_ones_without_a_partition_are_deleted(
    database: str, drives: MemoryStorage
) -> None:
    begin()
    make_day("2020-01-01")
    statements.changed("INSERT INTO change (kind, at) VALUES ('old', '2020-01-02')")

    with psycopg.connect(database) as holder, ThreadPoolExecutor(1) as threads:
        holder.execute("SELECT FROM change_default WHERE kind = 'old' FOR UPDATE")

        def write_meanwhile() -> None:
            with psycopg.connect(database, autocommit=True) as writer:
                wait_for(lambda: bool(writer.execute(WAITING).rowcount), "the deletion to wait")
                writer.execute("SET lock_timeout = '5s'")
                writer.execute("INSERT INTO change (kind) VALUES ('meanwhile')")
            holder.rollback()

        writing = threads.submit(write_meanwhile)
        copy_changes()
        writing.result()

    assert statements.rows("SELECT kind FROM change") == [("meanwhile",)]
