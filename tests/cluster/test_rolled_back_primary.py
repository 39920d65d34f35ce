"""A primary loses its last second, while the only standby that has those commits is down."""

import os
import shutil
import signal
import subprocess
import time
from contextlib import suppress

import psutil
import psycopg
import pytest
from botocore.exceptions import BotoCoreError, ClientError

from benchmarks import processes
from objstore_site.home.directory import Home
from tests.support.hosts import cluster_of_hosts
from tests.support.local_store import wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.extended, pytest.mark.timeout(900)]


@pytest.fixture
def cluster():
    with cluster_of_hosts() as made:
        made.found()
        for host in [made.join(wait=False), made.join(wait=False)]:
            host.wait_until_ready()
        client = made.client(made.settled())
        client.create_bucket(Bucket="photos")
        client.put_object(Bucket="photos", Key="before", Body=b"before")
        made.wait_until_data_survives_a_host()
        yield made


def named(host, text):
    found = map(psutil.Process, processes.of_home(host.home))
    return [one for one in found if text in " ".join(one.cmdline())]


def dispatcher(host):
    """The processes that the fork server starts differ only in their logs."""
    log = str(Home(host.home).logs / "dispatcher.log")
    found = [one for one in processes.of_home(host.home) if output_of(one) == log]
    assert found
    return map(psutil.Process, found)


def output_of(pid):
    with suppress(OSError):
        return os.readlink(f"/proc/{pid}/fd/1")


def postgres(host):
    pid = int((Home(host.home).database / "postmaster.pid").read_text().split()[0])
    return [psutil.Process(pid), *psutil.Process(pid).children()]


def send(number, receivers):
    for one in receivers:
        one.send_signal(number)


def lose_the_last_commit(cluster, *, is_recorded=False):
    """Returns the stopped primary, the standby without the commit, and the one with it."""
    primary = cluster.settled()
    lagging, confirming = (host for host in cluster.hosts if host is not primary)
    data, client = Home(primary.home).database, cluster.client(primary)
    # Neither the journal, the drives' marks nor etcd learn of the commit.
    for host in cluster.hosts:
        send(signal.SIGSTOP, dispatcher(host))
    send(signal.SIGSTOP, [one for one in postgres(lagging) if "walreceiver" in one.cmdline()[0]])
    if not is_recorded:
        send(signal.SIGSTOP, named(primary, "patroni_main"))
    frozen = postgres(primary)
    send(signal.SIGSTOP, frozen)
    subprocess.run(["cp", "-a", data, primary.root / "snapshot"], check=True)
    send(signal.SIGCONT, frozen)
    client.put_object(Bucket="photos", Key="acknowledged", Body=b"acknowledged")
    if is_recorded:
        time.sleep(3)  # Patroni records the position in each of its rounds
    for host in cluster.hosts:
        host.freeze()
    for host in cluster.hosts:
        host.kill()
    shutil.rmtree(data)
    (primary.root / "snapshot").rename(data)
    return primary, lagging, confirming


def read(cluster, host, key):
    try:
        return cluster.client(host).get_object(Bucket="photos", Key=key)["Body"].read()
    except (BotoCoreError, ClientError):
        return None


def absent_standbys(host):
    try:
        return host.sql("SELECT history_absent_standbys()")[0][0]
    except psycopg.Error:
        return None


def test_the_commit_is_merged_when_its_standby_returns(cluster):
    primary, lagging, confirming = lose_the_last_commit(cluster)
    lagging.start(wait=False)
    primary.start()
    lagging.wait_until_ready()
    cluster.client(primary).put_object(Bucket="photos", Key="later", Body=b"later")
    assert read(cluster, primary, "acknowledged") is None
    collection = primary.manage_json("cluster", "status")["collection"]
    assert (collection["held"], collection["absent_standbys"]) == (True, [confirming.name])
    assert primary.sql("SELECT may_collect()") == [(False,)]

    confirming.start(wait=False)

    wait_for(
        lambda: read(cluster, primary, "acknowledged") == b"acknowledged",
        "the merge",
        within_s=300,
        tail=cluster.log_tail,
    )
    successor = cluster.settled()
    assert [read(cluster, successor, key) for key in ("before", "later")] == [b"before", b"later"]
    wait_for(lambda: successor.sql("SELECT may_collect()") == [(True,)], "collection")


def test_a_primary_that_etcd_knows_to_have_gone_back_waits_for_that_standby(cluster):
    primary, lagging, confirming = lose_the_last_commit(cluster, is_recorded=True)
    for host in (lagging, primary):
        host.start(wait=False)

    def is_held():
        view = primary.view
        return view and view.holds_patroni and len(view.with_quorum) == 2

    wait_for(is_held, "two members", within_s=120, tail=cluster.log_tail)
    time.sleep(5)
    assert is_held()
    assert not named(primary, "patroni_main")
    confirming.start(wait=False)

    assert cluster.settled() is confirming
    confirming.wait_until_ready()
    assert read(cluster, confirming, "acknowledged") == b"acknowledged"
    assert confirming.view.roster.epoch == 0


def test_two_members_serve_after_a_power_cut_and_collect_once_the_third_is_back(cluster):
    primary = cluster.settled()
    present, late = (host for host in cluster.hosts if host is not primary)
    for host in cluster.hosts:
        host.freeze()
    for host in cluster.hosts:
        host.kill()
    present.start(wait=False)
    primary.start()
    assert read(cluster, primary, "before") == b"before"
    assert absent_standbys(primary) == [late.name]

    late.start()

    wait_for(lambda: absent_standbys(primary) == [], "the release", tail=cluster.log_tail)
    assert cluster.settled().view.roster.epoch == 0
    assert not list(late.home.glob("postgresql.*"))
