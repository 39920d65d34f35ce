"""A warehouse's catalog under kills, moves and failovers."""

import itertools
import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from pyiceberg import exceptions

from tests.support.cells import (
    cut,
    fail_over,
    move,
    protected,
    wait_for_standby,
    wait_until_connected,
)
from tests.support.histories import gateways
from tests.support.iceberg import SCHEMA, catalog_at, ids, new_warehouse, rows

pytestmark = pytest.mark.cluster


@pytest.mark.extended
def test_eight_writers_lose_no_commit_to_a_killed_gateway_or_a_move(east, west):
    bucket = new_warehouse(east, east.bucket())
    numbers, acknowledged, refused = itertools.count(2), [1], []

    def write(catalog):
        def append():
            number = next(numbers)
            try:
                catalog.load_table("sales.orders").append(rows(number))
            except exceptions.CommitFailedException:
                refused.append(number)
            except OSError, exceptions.RESTError:
                pass  # its outcome is unknown
            else:
                acknowledged.append(number)
            return number in acknowledged

        for _ in range(2):
            east.wait(append, "a commit")

    catalogs = [catalog_at(cell, bucket) for cell in (east, west) * 4]
    with ThreadPoolExecutor(8) as threads:
        writers = threads.map(write, catalogs)
        east.wait(lambda: len(acknowledged) > 3, "the first commits")
        os.kill(gateways(east.store)[0], signal.SIGKILL)
        list(writers)
    move(bucket, east, west)

    found = ids(catalog_at(west, bucket), "sales.orders")
    assert len(found) == len(set(found))
    assert set(acknowledged) <= set(found)
    assert not set(refused) & set(found)


@pytest.mark.extended
def test_the_commits_of_both_sides_of_a_failover_are_kept(east, west):
    bucket = new_warehouse(west, protected(west, east))
    former, home = catalog_at(west, bucket), catalog_at(east, bucket)
    former.create_table("sales.items", SCHEMA)
    wait_for_standby(bucket, west, east)

    with cut(east, west):
        former.load_table("sales.orders").append(rows(2))
        former.load_table("sales.items").append(rows(5))
        assert fail_over(west, east, bucket)["buckets"] == 1
        home.load_table("sales.orders").append(rows(3))
    wait_until_connected(east, west)
    wait_for_standby(bucket, east, west)

    items, orders, copy = home.list_tables("sales")
    assert [ids(home, name) for name in (items, orders, copy)] == [[5], [1, 3], [1, 2]]
    with pytest.raises(exceptions.BadRequestError):
        home.purge_table(copy)
    home.load_table(orders).append(rows(2))
    home.drop_table(copy)
    assert (home.list_tables("sales"), ids(home, orders)) == ([items, orders], [1, 2, 3])


@pytest.mark.extended
def test_a_standby_gets_no_commit_whose_files_it_lacks(east, west):
    bucket = new_warehouse(west, protected(west, east))
    wait_for_standby(bucket, west, east)
    pending = """namespace_pending
        WHERE mirror_id IN (SELECT id FROM namespace_mirror WHERE bucket_name = %s)"""

    def waiting():
        return sorted(
            key.rpartition(".")[2] for (key,) in west.sql(f"SELECT key FROM {pending}", bucket)
        )

    with cut(east, west):
        catalog_at(west, bucket).load_table("sales.orders").append(rows(2))
        west.wait(lambda: "gz" in waiting(), "the commit to be pending")
        west.sql(
            "UPDATE namespace_pending SET last_error = 'unreadable', retry_at = now() + '1h'"
            f" WHERE id IN (SELECT id FROM {pending}) AND key LIKE '%%.parquet'",
            bucket,
        )
    wait_until_connected(east, west)
    west.wait(lambda: "json" not in waiting(), "the other files to be sent")

    assert set(waiting()) == {"gz", "parquet"}
    west.sql("UPDATE namespace_pending SET retry_at = NULL")
    wait_for_standby(bucket, west, east)
