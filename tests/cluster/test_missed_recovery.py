"""A recovery goes ahead without the members that have the last commits, and they return."""

import signal
import time

import psutil
import pytest

from benchmarks import processes
from objstore_site.home.directory import Home
from tests.support.local_store import wait_for
from tests.support.lost_commits import (
    cut_power,
    lose_the_last_commit,
    read,
    send,
    stall,
    three_hosts,
    wait_for_drives_ahead,
    wait_for_merge,
)

pytestmark = [pytest.mark.cluster, pytest.mark.extended, pytest.mark.timeout(900)]


@pytest.fixture
def cluster():
    with three_hosts() as made:
        yield made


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


def in_role(host, wanted):
    found = processes.of_home(host.home)
    return [psutil.Process(pid) for pid, role in found.items() if role == wanted]


@pytest.mark.parametrize("newer_on_absent_drives", ["nothing", "marks", "journal"])
def test_commits_that_a_recovery_knew_only_from_the_marks_come_back(
    cluster, newer_on_absent_drives
):
    primary = cluster.settled()
    lagging, confirming = (host for host in cluster.hosts if host is not primary)
    workers = [one for host in cluster.hosts for one in in_role(host, "worker")]
    send(signal.SIGSTOP, workers)  # the journal stands still
    stall(lagging)
    cluster.client(primary).put_object(Bucket="photos", Key="acknowledged", Body=b"acknowledged")
    if newer_on_absent_drives == "marks":
        [node] = in_role(lagging, "node")
        node.suspend()
    primary.sql("UPDATE tenant SET email = 'changed@example.com'")  # counts as an access rule
    [(last,)] = primary.sql("SELECT max(xid::text::bigint) FROM change")
    time.sleep(10)  # the marks advance
    if newer_on_absent_drives == "journal":
        lagging.kill()
        send(signal.SIGCONT, workers)
        is_journaled = f"SELECT FROM journal_state WHERE xid::text::bigint >= {last}"
        wait_for(lambda: primary.sql(is_journaled), "the journal", tail=cluster.log_tail)
        for host in (primary, confirming):
            host.kill()
    else:
        cut_power(cluster)
    lagging.start(wait=False)
    wait_for(lambda: lagging.view, "its agent")
    lagging.manage("cluster", "recover", "--from", "standby", "--yes")
    wait_for(lambda: read(cluster, lagging, "before"), "the recovery", within_s=120)

    for host in (confirming, primary):
        host.start(wait=False)

    wait_for_merge(cluster, lagging)
    assert lagging.sql("SELECT email FROM tenant") == [("changed@example.com",)]
