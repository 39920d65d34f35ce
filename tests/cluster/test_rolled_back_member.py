"""A member loses its last commits, while the only other one that has them is down."""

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
    """The host's processes with this text in their command line."""
    found = []
    for pid in processes.of_home(host.home):
        with suppress(psutil.NoSuchProcess):
            if text in " ".join(psutil.Process(pid).cmdline()):
                found.append(psutil.Process(pid))
    return found


def dispatcher(host):
    found = [pid for pid, role in processes.of_home(host.home).items() if role == "dispatcher"]
    assert found
    return map(psutil.Process, found)


def postgres(host):
    pid = int((Home(host.home).database / "postmaster.pid").read_text().split()[0])
    return [psutil.Process(pid), *psutil.Process(pid).children()]


def send(number, receivers):
    for one in receivers:
        with suppress(psutil.NoSuchProcess):
            one.send_signal(number)


def stall(standby):
    [receiver] = named(standby, "walreceiver")
    receiver.suspend()


def take_snapshot(host):
    frozen = postgres(host)
    send(signal.SIGSTOP, frozen)
    subprocess.run(["cp", "-a", Home(host.home).database, host.root / "snapshot"], check=True)
    send(signal.SIGCONT, frozen)


def reset_to_snapshot(host):
    shutil.rmtree(Home(host.home).database)
    (host.root / "snapshot").rename(Home(host.home).database)


def cut_power(cluster):
    for host in cluster.hosts:
        host.freeze()
    for host in cluster.hosts:
        host.kill()


def is_held(host):
    view = host.view
    return view and view.holds_patroni and len(view.with_quorum) == 2


def lose_the_last_commit(cluster, *, is_recorded=False, is_write=True):
    """Returns the stopped primary, the standby without the commit, and the one with it."""
    primary = cluster.settled()
    lagging, confirming = (host for host in cluster.hosts if host is not primary)
    client = cluster.client(primary)
    # Neither the journal, the drives' marks nor etcd learn of the commit.
    for host in cluster.hosts:
        send(signal.SIGSTOP, dispatcher(host))
    stall(lagging)
    if not is_recorded:
        send(signal.SIGSTOP, named(primary, "patroni_main"))
    take_snapshot(primary)
    if is_write:
        client.put_object(Bucket="photos", Key="acknowledged", Body=b"acknowledged")
    else:
        primary.sql("CREATE TABLE unjournaled ()")
    if is_recorded:
        time.sleep(3)  # Patroni records the position in each of its rounds
    cut_power(cluster)
    reset_to_snapshot(primary)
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


def start_and_kill_before_comparison(host):
    host.start(wait=False)
    deadline = time.monotonic() + 120
    while not (checks := named(host, "stranded_check")):
        assert time.monotonic() < deadline
        time.sleep(0.05)
    send(signal.SIGSTOP, checks)
    time.sleep(6)  # time enough to stream from the primary
    host.kill()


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
    start_and_kill_before_comparison(confirming)

    confirming.start(wait=False)

    wait_for(
        lambda: read(cluster, primary, "acknowledged") == b"acknowledged",
        "the merge",
        within_s=300,
        tail=cluster.log_tail,
    )
    assert "in the journal now" in (Home(confirming.home).logs / "agent.log").read_text()
    successor = cluster.settled()
    assert [read(cluster, successor, key) for key in ("before", "later")] == [b"before", b"later"]
    wait_for(lambda: successor.sql("SELECT may_collect()") == [(True,)], "collection")


def test_its_standby_gives_its_changes_and_is_cloned_while_the_other_one_is_down(cluster):
    primary, lagging, confirming = lose_the_last_commit(cluster)
    lagging.start(wait=False)
    primary.start()
    lagging.wait_until_ready()
    cluster.client(primary).put_object(Bucket="photos", Key="later", Body=b"later")
    lagging.kill()

    confirming.start(wait=False)

    def is_kept():
        return list(confirming.home.glob("postgresql.2*"))

    wait_for(is_kept, "its clone", within_s=200, tail=cluster.log_tail)
    assert primary.sql("SELECT may_collect()") == [(False,)]
    lagging.start()
    confirming.wait_until_ready()  # a host that is starting would miss the pause, and take over
    primary = cluster.settled()
    collection = primary.manage_json("cluster", "status")["collection"]
    assert "objstore reconcile" in collection["reason"]
    primary.manage("reconcile", "--yes")
    wait_for(
        lambda: read(cluster, primary, "acknowledged") == b"acknowledged",
        "the merge",
        within_s=200,
        tail=cluster.log_tail,
    )


def test_a_standby_that_has_diverged_without_changes_never_streams_onto_its_pages(cluster):
    primary, lagging, confirming = lose_the_last_commit(cluster, is_write=False)
    lagging.start(wait=False)
    primary.start()
    lagging.wait_until_ready()

    confirming.start(wait=False)

    assert cluster.settled().view.roster.epoch == 0
    assert "has no changes to merge" in (Home(confirming.home).logs / "agent.log").read_text()


def test_a_primary_that_etcd_knows_to_have_gone_back_waits_for_that_standby(cluster):
    primary, lagging, confirming = lose_the_last_commit(cluster, is_recorded=True)
    for host in (lagging, primary):
        host.start(wait=False)
    wait_for(lambda: is_held(primary), "two members", within_s=120, tail=cluster.log_tail)
    time.sleep(5)
    assert is_held(primary)
    assert not named(primary, "patroni_main")
    confirming.start(wait=False)

    assert cluster.settled() is confirming
    confirming.wait_until_ready()
    assert read(cluster, confirming, "acknowledged") == b"acknowledged"
    assert confirming.view.roster.epoch == 0


def test_a_standby_that_etcd_knows_to_have_gone_back_waits_for_the_primary(cluster):
    primary = cluster.settled()
    lagging, confirming = (host for host in cluster.hosts if host is not primary)
    stall(lagging)
    take_snapshot(confirming)
    cluster.client(primary).put_object(Bucket="photos", Key="acknowledged", Body=b"acknowledged")
    time.sleep(3)  # Patroni records the positions in each of its rounds
    cut_power(cluster)
    reset_to_snapshot(confirming)
    for host in (lagging, confirming):
        host.start(wait=False)
    wait_for(lambda: is_held(confirming), "two members", within_s=120, tail=cluster.log_tail)
    time.sleep(30)  # the lease ends, and an election would follow
    assert is_held(confirming)

    primary.start()

    assert cluster.settled() is primary
    assert read(cluster, primary, "acknowledged") == b"acknowledged"


def test_the_commit_is_merged_when_the_former_primary_returns(cluster):
    primary = cluster.settled()
    lagging, confirming = (host for host in cluster.hosts if host is not primary)
    for host in cluster.hosts:
        send(signal.SIGSTOP, dispatcher(host))
    stall(lagging)
    send(signal.SIGSTOP, named(primary, "patroni_main"))
    take_snapshot(confirming)
    cluster.client(primary).put_object(Bucket="photos", Key="acknowledged", Body=b"acknowledged")
    cut_power(cluster)
    reset_to_snapshot(confirming)
    lagging.start(wait=False)
    confirming.start()
    cluster.client(confirming).put_object(Bucket="photos", Key="later", Body=b"later")
    assert read(cluster, confirming, "acknowledged") is None
    assert absent_standbys(confirming) == [primary.name]
    start_and_kill_before_comparison(primary)

    primary.start(wait=False)

    wait_for(
        lambda: read(cluster, confirming, "acknowledged") == b"acknowledged",
        "the merge",
        within_s=300,
        tail=cluster.log_tail,
    )
    successor = cluster.settled()
    assert [read(cluster, successor, key) for key in ("before", "later")] == [b"before", b"later"]
    wait_for(lambda: successor.sql("SELECT may_collect()") == [(True,)], "collection")


def test_a_former_primary_without_changes_of_its_own_is_rewound(cluster):
    primary = cluster.settled()
    first, second = (host for host in cluster.hosts if host is not primary)
    for host in (first, second):
        stall(host)
    primary.sql("SELECT pg_switch_wal()")
    primary.sql("CHECKPOINT")
    for host in cluster.hosts:
        send(signal.SIGSTOP, dispatcher(host))
    cut_power(cluster)
    first.start(wait=False)
    second.start()
    assert absent_standbys(second) == [primary.name]

    primary.start(wait=False)

    wait_for(lambda: absent_standbys(second) == [], "the release", within_s=120)
    assert cluster.settled().view.roster.epoch == 0
    assert "pg_rewind exit code=0" in (Home(primary.home).logs / "patroni.log").read_text()


def test_two_members_serve_after_a_power_cut_and_collect_once_the_third_is_back(cluster):
    primary = cluster.settled()
    present, late = (host for host in cluster.hosts if host is not primary)
    cut_power(cluster)
    present.start(wait=False)
    primary.start()
    assert read(cluster, primary, "before") == b"before"
    assert absent_standbys(primary) == [late.name]

    late.start()

    wait_for(lambda: absent_standbys(primary) == [], "the release", tail=cluster.log_tail)
    assert cluster.settled().view.roster.epoch == 0
    assert not list(late.home.glob("postgresql.*"))


def test_an_awaited_standby_replaces_the_only_other_one(cluster):
    primary = cluster.settled()
    present, late = (host for host in cluster.hosts if host is not primary)
    cut_power(cluster)
    present.start(wait=False)
    primary.start()
    present.kill()

    late.start()

    cluster.client(late).put_object(Bucket="photos", Key="later", Body=b"later")
    assert read(cluster, late, "before") == b"before"
