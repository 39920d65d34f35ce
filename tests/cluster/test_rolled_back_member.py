"""A member loses its last commits, while the only other one that has them is down."""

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


def cut_power(cluster, spared=None):
    """The spared host is only frozen."""
    for host in cluster.hosts:
        host.freeze()
    for host in cluster.hosts:
        if host is not spared:
            host.kill()


def is_held(host):
    view = host.view
    return view and view.holds_patroni and len(view.with_quorum) == 2


def lose_the_last_commit(cluster, *, is_recorded=False, body=b"acknowledged", spares_standby=False):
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
    if body:
        client.put_object(Bucket="photos", Key="acknowledged", Body=body)
    else:
        primary.sql("CREATE TABLE unjournaled ()")
    if is_recorded:
        time.sleep(3)  # Patroni records the position in each of its rounds
    cut_power(cluster, spared=confirming if spares_standby else None)
    reset_to_snapshot(primary)
    return primary, lagging, confirming


def read(cluster, host, key):
    try:
        return cluster.client(host).get_object(Bucket="photos", Key=key)["Body"].read()
    except BotoCoreError, ClientError:
        return None


def wait_for_merge(cluster, host):
    def is_merged():
        return read(cluster, host, "acknowledged") == b"acknowledged"

    wait_for(is_merged, "the merge", within_s=300, tail=cluster.log_tail)


def serve_without_the_commit(cluster, primary, lagging):
    lagging.start(wait=False)
    primary.start()
    lagging.wait_until_ready()
    cluster.client(primary).put_object(Bucket="photos", Key="later", Body=b"later")


def wait_for_drives_ahead(cluster, host):
    def is_ahead():
        return host.sql("SELECT count(*) FROM drive_coverage WHERE state = 'ahead'") != [(0,)]

    wait_for(is_ahead, "a drive's mark", within_s=200, tail=cluster.log_tail)


def awaited_members(host):
    try:
        return host.sql("SELECT history_awaited_members()")[0][0]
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
    serve_without_the_commit(cluster, primary, lagging)
    assert read(cluster, primary, "acknowledged") is None
    collection = primary.manage_json("cluster", "status")["collection"]
    assert (collection["held"], collection["awaited_members"]) == (True, [confirming.name])
    assert primary.sql("SELECT may_collect()") == [(False,)]
    start_and_kill_before_comparison(confirming)

    confirming.start(wait=False)

    wait_for_merge(cluster, primary)
    assert "in the journal now" in (Home(confirming.home).logs / "agent.log").read_text()
    successor = cluster.settled()
    assert [read(cluster, successor, key) for key in ("before", "later")] == [b"before", b"later"]
    wait_for(lambda: successor.sql("SELECT may_collect()") == [(True,)], "collection")


def test_its_standby_gives_its_changes_and_is_cloned_while_the_other_one_is_down(cluster):
    primary, lagging, confirming = lose_the_last_commit(cluster)
    serve_without_the_commit(cluster, primary, lagging)
    lagging.kill()

    confirming.start(wait=False)

    def is_kept():
        return list(confirming.home.glob("postgresql.2*"))

    wait_for(is_kept, "its clone", within_s=200, tail=cluster.log_tail)
    assert primary.sql("SELECT may_collect()") == [(False,)]
    collection = primary.manage_json("cluster", "status")["collection"]
    assert ("objstore reconcile" in collection["reason"], collection["refuses_requests"]) == (
        True,
        False,
    )

    lagging.start(wait=False)

    wait_for_merge(cluster, primary)


def test_a_standby_that_has_kept_running_cannot_stream_before_it_knows(cluster):
    primary, lagging, confirming = lose_the_last_commit(cluster, spares_standby=True)
    serve_without_the_commit(cluster, primary, lagging)

    send(signal.SIGCONT, postgres(confirming))

    log = Home(confirming.home).logs / "patroni.log"
    refusal = f'slot "{confirming.name.replace("-", "_")}" does not exist'
    before = log.read_text().count(refusal)
    wait_for(lambda: log.read_text().count(refusal) > before + 2, "its attempts", within_s=60)
    confirming.kill()
    confirming.start(wait=False)
    wait_for_merge(cluster, primary)


def test_the_shards_of_a_copy_that_cannot_be_read_are_held_and_then_quarantined(cluster):
    body = os.urandom(8 << 20)  # a smaller object would go into a pack that the primary knows
    primary, lagging, confirming = lose_the_last_commit(cluster, body=body)
    serve_without_the_commit(cluster, primary, lagging)
    (Home(confirming.home).database / "global" / "pg_control").write_bytes(bytes(8192))

    confirming.start(wait=False)

    wait_for(lambda: awaited_members(primary) == [], "its clone", within_s=240)
    assert cluster.settled() is primary
    wait_for_drives_ahead(cluster, primary)
    assert primary.sql("SELECT may_collect()") == [(False,)]
    assert read(cluster, primary, "later") == b"later"
    confirming.wait_until_ready()
    primary.manage("reconcile", "--yes")
    cluster.settled().wait_until_ready()
    wait_for(lambda: primary.sql("SELECT may_collect()") == [(True,)], "collection")
    quarantined = [file for host in cluster.hosts for file in host.root.rglob("quarantine/**/*")]
    assert any(file.is_file() and body[:100] in file.read_bytes() for file in quarantined)


@pytest.mark.parametrize("can_start", [True, False])
def test_a_member_that_has_missed_a_recovery_is_compared_when_it_returns(cluster, can_start):
    _, lagging, confirming = lose_the_last_commit(cluster)
    lagging.start(wait=False)
    wait_for(lambda: lagging.view, "its agent")
    lagging.manage("cluster", "recover", "--from", "standby", "--yes")
    wait_for(lambda: read(cluster, lagging, "before"), "the recovery", within_s=120)
    assert read(cluster, lagging, "acknowledged") is None
    if not can_start:
        (Home(confirming.home).database / "global" / "pg_control").write_bytes(bytes(8192))

    confirming.start()

    wait_for_drives_ahead(cluster, lagging)
    outcome = (Home(confirming.home).logs / "comparison.log").read_text()
    assert ("in the journal now" if can_start else "cannot be merged") in outcome
    assert list(confirming.home.glob("postgresql.2*"))
    if can_start:
        lagging.manage("reconcile", "--yes")
        wait_for_merge(cluster, lagging)


def test_a_standby_that_has_diverged_without_changes_never_streams_onto_its_pages(cluster):
    primary, lagging, confirming = lose_the_last_commit(cluster, body=None)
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
    assert awaited_members(confirming) == [primary.name]
    start_and_kill_before_comparison(primary)

    primary.start(wait=False)

    wait_for_merge(cluster, confirming)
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
    assert awaited_members(second) == [primary.name]

    primary.start(wait=False)

    wait_for(lambda: awaited_members(second) == [], "the release", within_s=120)
    assert cluster.settled().view.roster.epoch == 0
    assert "pg_rewind exit code=0" in (Home(primary.home).logs / "patroni.log").read_text()


def test_two_members_serve_after_a_power_cut_and_collect_once_the_third_is_back(cluster):
    primary = cluster.settled()
    present, late = (host for host in cluster.hosts if host is not primary)
    cut_power(cluster)
    present.start(wait=False)
    primary.start()
    assert read(cluster, primary, "before") == b"before"
    assert awaited_members(primary) == [late.name]

    late.start()

    wait_for(lambda: awaited_members(primary) == [], "the release", tail=cluster.log_tail)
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


def test_commits_that_a_recovery_knew_only_from_the_marks_come_back(cluster):
    primary = cluster.settled()
    lagging, confirming = (host for host in cluster.hosts if host is not primary)
    for host in cluster.hosts:
        workers = [pid for pid, role in processes.of_home(host.home).items() if role == "worker"]
        send(signal.SIGSTOP, map(psutil.Process, workers))  # the journal stands still
    stall(lagging)
    cluster.client(primary).put_object(Bucket="photos", Key="acknowledged", Body=b"acknowledged")
    primary.sql("UPDATE tenant SET email = 'changed@example.com'")  # counts as an access rule
    time.sleep(5)  # the marks advance
    cut_power(cluster)
    lagging.start(wait=False)
    wait_for(lambda: lagging.view, "its agent")
    lagging.manage("cluster", "recover", "--from", "standby", "--yes")
    wait_for(lambda: read(cluster, lagging, "before"), "the recovery", within_s=120)

    for host in (confirming, primary):
        host.start(wait=False)

    wait_for_merge(cluster, lagging)
    assert lagging.sql("SELECT email FROM tenant") == [("changed@example.com",)]
