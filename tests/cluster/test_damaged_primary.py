"""A cluster replaces a damaged primary or standby, and loses no object."""

import psycopg
import pytest

from objstore_site.home.directory import Home
from tests.support.hosts import SETTINGS, cluster_of_hosts
from tests.support.local_store import wait_for

pytestmark = [pytest.mark.extended, pytest.mark.timeout(900)]

KEYS = [f"key-{number}" for number in range(20)]
SMALL_CACHE = SETTINGS | {"OBJSTORE_DATABASE_SHARED_BUFFERS": "16MiB"}
FILLER = """
CREATE TABLE filler WITH (fillfactor = 10) AS SELECT repeat('x', 500) FROM generate_series(1, 3000)
"""
PAGE_OF_VERSION = "SELECT (ctid::text::point)[0]::int FROM pg_class WHERE relname = 'version'"
EVICT = "SELECT pg_prewarm('filler') FROM generate_series(1, 20)"


@pytest.mark.parametrize(("copies", "rebuilds"), [(1, 0), (3, 1)], ids=["switch", "rebuild"])
def test_a_zeroed_page_is_repaired_without_a_command(copies, rebuilds):
    with cluster_of_hosts(SMALL_CACHE) as cluster:
        first = cluster.found()
        for host in [cluster.join(wait=False), cluster.join(wait=False)]:
            host.wait_until_ready()
        assert cluster.settled() is first
        fill(cluster)
        epoch, inode = first.view.roster.epoch, Home(first.home).database.stat().st_ino
        for host in cluster.hosts[:copies]:
            overwrite_page(host, "version", bytes(8192))

        first.sql("SELECT metadata_suspect()")

        def is_replaced():
            return any(one.stat().st_ino != inode for one in first.home.glob("postgresql"))

        wait_for(is_replaced, "a new copy", within_s=300, tail=cluster.log_tail)
        primary = cluster.settled()
        assert primary is not first
        assert primary.view.roster.epoch == epoch + rebuilds
        assert len(list(primary.home.glob("postgresql.2*"))) == rebuilds
        assert_serves_everything(cluster, primary)


def test_a_bad_page_in_a_template_stops_only_one_backup():
    with cluster_of_hosts() as cluster:
        first = cluster.found()
        for host in [cluster.join(wait=False), cluster.join(wait=False)]:
            host.wait_until_ready()
        assert cluster.settled() is first
        fill(cluster)
        epoch, data = first.view.roster.epoch, Home(first.home).database
        inode = data.stat().st_ino
        [(template,)] = first.sql("SELECT oid FROM pg_database WHERE datname = 'template0'")
        with (data / f"base/{template}/2602").open("r+b") as file:
            file.seek(4096)
            file.write(b"\x55" * 512)

        assert first.command("backup", "create", within_s=300).returncode

        def is_replaced():
            return any(one.stat().st_ino != inode for one in first.home.glob("postgresql"))

        wait_for(is_replaced, "a new copy", within_s=300, tail=cluster.log_tail)
        primary = cluster.settled()
        assert primary is not first
        assert primary.view.roster.epoch == epoch
        assert_serves_everything(cluster, primary)
        backup = primary.command("backup", "create", within_s=300)
        assert backup.returncode == 0, backup.stderr


def test_a_damaged_standby_is_cloned_again_and_a_catalog_lost_everywhere_is_rebuilt():
    with cluster_of_hosts(SMALL_CACHE) as cluster:
        first = cluster.found()
        damaged, intact = cluster.join(wait=False), cluster.join(wait=False)
        assert cluster.settled() is first
        fill(cluster)
        epoch = first.view.roster.epoch
        overwrite_page(damaged, "version", bytes(8192))

        first.manage("cluster", "verify")

        def log_of(host):
            return (host.home / "logs/agent.log").read_text()

        def have_passed():
            since = log_of(damaged).partition("This standby is damaged")[2]
            return all("standby has passed" in text for text in (since, log_of(intact)))

        wait_for(have_passed, "a checked clone", within_s=200, tail=lambda: log_of(damaged))
        assert cluster.settled() is first
        assert "is damaged" not in log_of(intact)

        def is_rebuilt():
            return (view := first.view) and view.roster.epoch > epoch

        [(page,)] = first.sql(PAGE_OF_VERSION)
        for host in (damaged, intact, first):
            overwrite_page(host, "pg_class", bytes(8192), page)
        first.command("cluster", "verify")
        wait_for(is_rebuilt, "a rebuild", within_s=400, tail=cluster.log_tail)
        assert_serves_everything(cluster, cluster.settled())


def test_without_a_standby_or_a_record_the_status_names_a_command_that_works():
    with cluster_of_hosts(SMALL_CACHE) as cluster:
        first = cluster.found("--no-ha")
        fill(cluster)
        first.manage("cluster", "verify")
        first.sql("CHECKPOINT")
        overwrite_page(first, "metadata_check", b"\x55" * 8192)

        def names_command():
            return "cluster recover --yes" in " ".join(first.command("status").stdout.split())

        wait_for(names_command, "the advice", within_s=60, tail=cluster.log_tail)
        assert "is damaged" in first.command("cluster", "recover", "--from=standby").stderr
        first.manage("cluster", "recover", "--yes")

        assert_serves_everything(cluster, cluster.settled(members=1))


def fill(cluster):
    first = cluster.hosts[0]
    s3 = cluster.client(first)
    s3.create_bucket(Bucket="kept")
    for key in KEYS:
        s3.put_object(Bucket="kept", Key=key, Body=key.encode())
    first.manage("flush_journal")
    first.sql("CREATE EXTENSION pg_prewarm")
    first.sql(FILLER)
    first.sql("VACUUM FREEZE version")
    [(end,)] = first.sql("SELECT pg_current_wal_lsn()::text")
    behind = "SELECT 1 FROM pg_stat_replication WHERE replay_lsn < %s::pg_lsn"
    wait_for(lambda: not first.sql(behind, end), "the standbys")


def overwrite_page(host, table, content, page=0):
    home = Home(host.home)
    sockets = str(home.sockets() / "postgresql")
    with psycopg.connect(host=sockets, user="objstore", autocommit=True) as connection:
        [(path,)] = connection.execute("SELECT pg_relation_filepath(%s)", [table])
        connection.execute(EVICT)  # writes the page if it is dirty
        with (home.database / path).open("r+b") as file:
            file.seek(page * 8192)
            file.write(content)
        connection.execute(EVICT)


def assert_serves_everything(cluster, host):
    host.wait_until_ready()
    s3 = cluster.client(host)
    for key in KEYS:
        assert s3.get_object(Bucket="kept", Key=key)["Body"].read() == key.encode()
    s3.put_object(Bucket="kept", Key="after", Body=b"after")
    assert host.sql("SELECT metadata_is_damaged()") == [(False,)]
