"""The family that keeps partitions ahead."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import PARTITIONS
from objstore_core.jobs.partitions import BY_DAY, DAYS_AHEAD
from tests.support.nodes import wait_until
from tests.support.work import owe
from workers.runtime.runner import run_job

pytestmark = pytest.mark.usefixtures("database")


@pytest.mark.parametrize("table", BY_DAY)
def test_the_coming_days_are_prepared(table: str):
    assert run_job(owe(PARTITIONS, "test")) == "done"

    (number,) = statements.rows(
        "SELECT count(*) FROM pg_inherits WHERE inhparent = %(table)s::regclass", table=table
    )[0]
    # The DEFAULT partition, today (unless its rows lay there already) and the days ahead.
    assert number in (1 + DAYS_AHEAD, 2 + DAYS_AHEAD)


def test_preparing_twice_changes_nothing():
    run_job(owe(PARTITIONS, "a"))

    assert run_job(owe(PARTITIONS, "b")) == "done"


def test_who_writes_a_row_of_today_while_its_partition_is_made_is_not_refused(database: str):
    refused: list[psycopg.Error] = []

    def write() -> None:
        with psycopg.connect(database) as writer:
            try:
                writer.execute("INSERT INTO usage_delta VALUES (gen_random_uuid(), 1, 1, 1)")
            except psycopg.Error as why:
                refused.append(why)

    with psycopg.connect(database) as maker:
        maker.execute("SELECT partition_ahead('usage_delta', 0)")
        writing = threading.Thread(target=write)
        writing.start()
        wait_until(lambda: _somebody_waits(database))
    writing.join()

    assert not refused
    assert statements.rows("SELECT count(*) FROM usage_delta") == [(1,)]


@pytest.mark.parametrize("is_today_made", [False, True])
def test_two_hosts_can_prepare_the_same_days_at_once(database: str, is_today_made: bool):
    prepare = "SELECT partition_ahead('job_done', 1)"
    if is_today_made:
        statements.rows("SELECT partition_ahead('job_done', 0)")

    def second_host() -> int:
        with psycopg.connect(database) as second:
            return second.execute(prepare).fetchone()[0]

    with ThreadPoolExecutor(1) as threads:
        with psycopg.connect(database) as first:
            assert first.execute(prepare).fetchone()[0] > 0
            made = threads.submit(second_host)
            wait_until(lambda: _somebody_waits(database))

        assert made.result() == 0


def _somebody_waits(database: str) -> bool:
    with psycopg.connect(database) as looker:
        cursor = looker.execute(
            "SELECT FROM pg_locks WHERE NOT granted"
            " AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"
        )
        return cursor.rowcount > 0
