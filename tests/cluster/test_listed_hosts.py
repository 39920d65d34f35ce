"""Two real hosts that have only the same command. `make host-campaign` does more, with three."""

import shutil

import pytest

from tests.support.accident_host import PASSWORD, USER
from tests.support.hosts import SETTINGS, cluster_of_hosts
from tests.support.local_store import wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]


@pytest.fixture
def cluster():
    root = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD}
    with cluster_of_hosts(SETTINGS | root, drives=2) as cluster:
        hosts = [cluster.new_host() for _ in range(2)]
        urls = [f"http://{one.address}{one.root}/disk{{0...1}}" for one in hosts]
        for host in reversed(hosts):
            host.s3_host = host.address
            address = host.endpoint.removeprefix("http://")
            host.run_command = [*host.manage_command, "server", f"--address={address}", *urls]
            host.configure("OBJSTORE_CONSOLE_HOST", "127.0.0.1")
            host.start(wait=False)
        for host in hosts:
            host.wait_until_ready()
        cluster.access = hosts[0].access
        cluster.client(hosts[1]).create_bucket(Bucket="kept")
        yield cluster


@pytest.mark.extended
def test_a_wiped_host_takes_its_old_place(cluster):
    first, second = cluster.hosts
    cluster.client(first).put_object(Bucket="kept", Key="key", Body=b"kept")
    name = second.name

    second.wipe()
    second.start()

    assert second.name == name
    assert cluster.client(second).get_object(Bucket="kept", Key="key")["Body"].read() == b"kept"
    assert first.sql("SELECT count(*) FROM drive WHERE state = 'active'") == [(4,)]


@pytest.mark.extended
def test_a_recovery_from_the_journal_keeps_what_only_the_standby_has(cluster):
    first, second = cluster.hosts
    cluster.settled(members=2)
    wait_for(
        lambda: first.sql("SELECT snapshot FROM journal_state WHERE snapshot > 0"), "a journal"
    )
    first.manage("jobs", "pause", "--family", "journal")
    cluster.client(first).put_object(Bucket="kept", Key="last", Body=b"kept")
    [(written,)] = first.sql("SELECT pg_current_wal_lsn()::text")
    replayed = "SELECT 1 FROM pg_stat_replication WHERE replay_lsn >= %s::pg_lsn"
    wait_for(lambda: first.sql(replayed, written), "the standby")
    first.kill()
    shutil.rmtree(first.home)

    done = second.command("cluster", "recover", "--from=journal", "--yes", within_s=400)

    assert done.returncode == 0, done.stderr
    first.start()
    assert cluster.client(first).get_object(Bucket="kept", Key="last")["Body"].read() == b"kept"
