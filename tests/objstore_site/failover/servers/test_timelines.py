"""Feed cursors outlive a new timeline only if it provably has every commit."""

from functools import partial

import psycopg

from objstore_site.failover import data_directory
from storage_nodes.journal.timelines import is_lossless_since
from tests.support.postgres_servers import crash, execute, start_and_promote
from tests.support.repository import REPOSITORY

SQL = REPOSITORY / "objstore_core" / "jobs" / "sql"


def rows(server, statement, **named):
    with psycopg.connect(server.url("postgres")) as connection:
        return connection.execute(statement, named).fetchall()


def test_only_timelines_that_branch_after_a_clean_shutdown_are_lossless(site, server):
    execute(server, *((SQL / name).read_text() for name in ("once/journal.sql", "journal.sql")))
    server.settings |= {"cluster_name": "objstore", "wal_keep_size": "128MB"}
    server.shared, query = None, partial(rows, server)

    def restart(stop):
        origin = execute(server, "SELECT journal_origin()")
        stop()
        start_and_promote(server)
        return origin

    first, second = restart(server.stop), restart(server.stop)
    assert is_lossless_since(first, query)
    assert is_lossless_since(second, query)
    assert not is_lossless_since(f"1{first}", query)
    assert not is_lossless_since(execute(server, "SELECT journal_origin()"), query)

    execute(server, "CREATE TABLE t ()")
    crashed = restart(lambda: crash(server))
    later = restart(server.stop)
    assert not is_lossless_since(crashed, query)
    assert not is_lossless_since(first, query)
    assert is_lossless_since(later, query)

    recovered = restart(lambda: (server.stop(), data_directory.carry_over(site, 0)))
    assert not is_lossless_since(recovered, query)
    assert is_lossless_since(restart(server.stop), query)
