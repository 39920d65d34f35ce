"""A member loses its last commits, while the only other one that has them is down."""

import os
import signal
import time

import psycopg
import pytest

from objstore_site.home.directory import Home
from tests.support.local_store import wait_for
from tests.support.lost_commits import (
    cut_power,
    dispatcher,
    lose_the_last_commit,
    named,
    postgres,
    read,
    reset_to_snapshot,
    send,
    stall,
    take_snapshot,
    three_hosts,
    wait_for_drives_ahead,
    wait_for_merge,
)

pytestmark = [pytest.mark.cluster, pytest.mark.extended, pytest.mark.timeout(900)]


@pytest.fixture
def cluster():
    with three_hosts() as made:
        yield made


def is_held(host):
    view = host.view
    return view and view.holds_patroni and len(view.with_quorum) == 2


def serve_without_the_commit(cluster, primary, lagging):
    lagging.start(wait=False)
    primary.start()
    lagging.wait_until_ready()
    cluster.client(primary).put_object(Bucket="photos", Key="later", Body=b"later")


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


def test_a_standby_that_has_diverged_without_changes_never_streams_onto_its_pages(cluster):
    primary, lagging, confirming = lose_the_last_commit(cluster, body=None)
    lagging.start(wait=False)
    primary.start()
    lagging.wait_until_ready()

    confirming.start(wait=False)

    log = Home(confirming.home).logs / "agent.log"
    wait_for(lambda: "has no changes to merge" in log.read_text(), "its comparison", within_s=240)
    # Only now begin the two minutes for which a standby may try to stream before it is cloned.
    assert cluster.settled().view.roster.epoch == 0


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
