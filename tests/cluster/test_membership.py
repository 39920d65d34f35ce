"""Hosts come, go, move and return, and the cluster follows with no file edited."""

import json
import shutil
import signal
import threading
from datetime import UTC, datetime

import psutil
import psycopg
import pytest

from tests.support.accounts import client_for
from tests.support.hosts import cluster_of_hosts
from tests.support.local_store import wait_for

pytestmark = pytest.mark.timeout(1200)


@pytest.fixture
def cluster():
    with cluster_of_hosts() as made:
        yield made


def grow(cluster, *options, zones=(None, None, None)):
    cluster.found(*options, zone=zones[0])
    for zone in zones[1:]:
        cluster.join(zone=zone, wait=False)
    for host in cluster.hosts:
        host.wait_until_ready()
    cluster.wait_for_policy("rep-3" if len(zones) > 2 else "rep-2-1-2")
    cluster.client(cluster.hosts[0]).create_bucket(Bucket="kept")
    return cluster.hosts


def write(cluster, host, key):
    cluster.client(host).put_object(Bucket="kept", Key=key, Body=key.encode())


def assert_holds(cluster, host, *keys):
    s3 = cluster.client(host)
    for key in keys:
        assert s3.get_object(Bucket="kept", Key=key)["Body"].read() == key.encode()


def drives_in_use(host):
    drives = host.manage_json("cluster", "status")["drives"]
    return sorted(drive["node"] for drive in drives if drive["state"] != "removed")


@pytest.mark.extended
def test_two_hosts_are_no_less_available_than_one_and_the_second_can_take_over(cluster):
    first, second = grow(cluster, zones=(None, None))
    cluster.settled(2)
    second.kill()
    write(cluster, first, "alone")
    first.stop()
    first.start()
    write(cluster, first, "restarted")
    second.start()
    cluster.settled(2)
    assert "nothing to recover" in second.command("cluster", "recover", "--yes").stderr
    assert "three members" in second.command("cluster", "remove-host", first.name).stderr
    write(cluster, first, "last")
    cluster.wait_until_data_survives_a_host()

    first.kill()

    assert "--yes" in second.command("cluster", "recover").stderr
    assert second.manage_json("cluster", "recover", "--yes")["source"] == "standby"
    second.wait_until_ready()
    assert_holds(cluster, second, "alone", "restarted", "last")
    write(cluster, second, "recovered")
    first.start()
    assert cluster.settled(2) is second
    assert_holds(cluster, first, "recovered")
    assert len(list(first.home.glob("postgresql.*"))) == 1


@pytest.mark.extended
def test_a_wiped_primary_rejoins_in_one_step_and_all_return_from_a_power_cut(cluster):
    first, second, third = grow(cluster)
    assert cluster.settled() is first
    write(cluster, first, "before")
    first.wipe()
    write(cluster, second, "without")

    cluster.join(first)

    primary = cluster.settled()
    names = sorted(host.name for host in cluster.hosts)
    assert sorted(host.name for host in primary.view.roster.hosts) == names
    assert drives_in_use(third) == names
    write(cluster, first, "rejoined")

    for host in cluster.hosts:
        host.kill()
    one, other = (host for host in cluster.hosts if host is not primary)
    one.start(wait=False)
    log = one.home / "runner.log"
    wait_for(lambda: "no answer from" in log.read_text(), "the host to say what it waits for")
    other.start()
    assert_holds(cluster, other, "before", "without", "rejoined")
    primary.start()
    cluster.settled()


@pytest.mark.extended
def test_a_member_changes_its_address_loses_its_etcd_and_falls_behind(cluster):
    first, second, third = grow(cluster, "--tls")
    cluster.settled()
    first.address = f"{cluster.network}.77"
    first.manage("cluster", "set-address", first.address)
    first.stop()
    first.start()
    cluster.settled()
    assert second.view.roster.find(first.name).address == first.address

    third.stop()
    seat = second.view.roster.find(third.name).seat
    shutil.rmtree(third.home / "etcd")
    write(cluster, second, "meanwhile")
    with psycopg.connect(second.database_url, autocommit=True) as database:
        database.execute("ALTER SYSTEM SET max_slot_wal_keep_size = 0")
        database.execute("ALTER SYSTEM SET wal_keep_size = 0")
        database.execute("SELECT pg_reload_conf()")
        for _ in range(3):
            database.execute("SELECT pg_logical_emit_message(true, 'test', ''), pg_switch_wal()")
            database.execute("CHECKPOINT")
    third.start()
    wait_for(
        lambda: (view := second.view) and view.roster.find(third.name).seat > seat,
        "a new seat in etcd",
    )
    primary = cluster.settled()
    assert "cloned again" in (third.home / "logs" / "agent.log").read_text()

    # A primary whose Patroni hangs is stopped before another takes over.
    patroni = psutil.Process(int((primary.home / "run" / "patroni.pid").read_text()))
    patroni.send_signal(signal.SIGSTOP)
    agent_log = primary.home / "logs" / "agent.log"
    wait_for(lambda: "not in control" in agent_log.read_text(), "the primary to be fenced")
    cluster.settled()
    assert_holds(cluster, first, "meanwhile")


@pytest.mark.extended
def test_a_host_in_a_third_zone_takes_a_seat_and_hosts_are_removed(cluster):
    first, second, third = grow(cluster, zones=("a", "a", "b"))
    cluster.settled()
    write(cluster, first, "before")
    fourth = cluster.join(zone="c")

    def members():
        return {host.name for host in third.view.roster.members}

    wait_for(
        lambda: members() == {first.name, third.name, fourth.name}, "three zones", within_s=240
    )
    assert cluster.settled() is first

    third.command("cluster", "remove-host", first.name, within_s=1200).check_returncode()
    assert third.access.access_key != cluster.access.access_key
    cluster.access = third.access
    wait_for(lambda: not first.has_runner(), "the removed host to stop")
    assert "was removed" in (first.home / "runner.log").read_text()
    wait_for(lambda: members() == {second.name, third.name, fourth.name}, "the client's return")
    primary = cluster.settled()

    lost, left = (host for host in (second, third, fourth) if host is not primary)
    lost.kill()
    wait_for(lambda: lost.name not in primary.view.up, "the host to be down")
    primary.manage("cluster", "remove-host", lost.address, "--no-rotate-password")
    assert cluster.settled(2) is primary
    assert drives_in_use(primary) == sorted([primary.name, left.name])
    assert_holds(cluster, left, "before")


@pytest.mark.extended
def test_a_cluster_without_ha_is_converted_while_it_takes_writes(cluster):
    first, second, third = grow(cluster, "--no-ha", "--tls")
    assert not list(second.home.glob("postgresql")) + list(first.home.glob("etcd"))
    s3 = client_for(
        second.endpoint, cluster.access.access_key, cluster.access.secret_key, retries=None
    )
    written, failures, stop = [], [], threading.Event()

    def load():
        while not stop.wait(0.1):
            key = f"key-{len(written)}"
            try:
                s3.put_object(Bucket="kept", Key=key, Body=key.encode())
            except Exception as error:
                failures.append(error)
            else:
                written.append(key)

    thread = threading.Thread(target=load)
    thread.start()
    try:
        done = third.command("cluster", "enable-ha", within_s=600)
    finally:
        stop.set()
        thread.join()

    assert "is highly available" in done.stdout, done.stderr
    assert failures == []
    assert cluster.settled() is first
    first.kill()
    write(cluster, third, "after")
    assert_holds(cluster, third, *written)


@pytest.mark.extended
def test_one_command_rebuilds_the_database_of_a_lost_first_host(cluster):
    first, second, third = grow(cluster, "--no-ha")
    write(cluster, first, "before")
    cluster.wait_until_data_survives_a_host()
    first.wipe()

    done = second.command("cluster", "recover", "--yes", within_s=400)

    assert "Recovered from the journal" in done.stdout, done.stderr
    second.wait_until_ready()
    third.wait_until_ready()
    assert_holds(cluster, third, "before")
    cluster.join(first)
    cluster.settled()
    assert drives_in_use(first) == sorted(host.name for host in cluster.hosts)
    assert_holds(cluster, first, "before")


@pytest.mark.extended
def test_a_running_cluster_goes_back_to_a_time_after_a_failover_and_a_key_rotation(cluster):
    first, second, third = grow(cluster, "--tls")
    cluster.settled()
    write(cluster, first, "backed-up")
    assert second.command("backup", "create", within_s=400).returncode == 0
    first.kill()
    write(cluster, second, "archived")
    first.start()
    cluster.settled()
    target = datetime.now(UTC).isoformat()
    write(cluster, second, "later")
    assert third.command("keys", "rotate", "master", within_s=400).returncode == 0

    def is_archived():
        third.manage("jobs", "run", "backup_wal", "--wait")
        return third.command("backup", "restore", "--to", target, "--dry-run").returncode == 0

    wait_for(is_archived, "the WAL to be archived", within_s=300, tail=third.log_tail)
    assert "--yes" in third.command("backup", "restore", "--to", target).stderr

    done = third.command("backup", "restore", "--to", target, "--yes", "--json", within_s=600)

    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["unreadable"] == []
    assert cluster.settled() is third
    first.wait_until_ready()
    listed = cluster.client(first).list_objects_v2(Bucket="kept")["Contents"]
    assert [one["Key"] for one in listed] == ["archived", "backed-up"]
    assert_holds(cluster, first, "archived", "backed-up")


@pytest.mark.extended
def test_hosts_are_known_by_ipv6_addresses_and_names(cluster):
    first = cluster.found("--tls", address="::1")
    second = cluster.join(address="localhost")
    cluster.client(first).create_bucket(Bucket="kept")
    write(cluster, second, "key")
    assert_holds(cluster, first, "key")
    wait_for(lambda: len(first.view.roster.hosts) == 2, "the agent's next round", within_s=60)
    assert [host.address for host in first.view.roster.hosts] == ["::1", "localhost"]
    cluster.settled(2)
