"""A standby whose replication has stalled never takes over without the acknowledged commits."""

import signal
import time
from contextlib import contextmanager, suppress

import psutil
import psycopg
import pytest

from objstore_core.base.config import Config
from objstore_site.failover import damage_mark
from objstore_site.failover.site import Site
from objstore_site.home.directory import Home
from tests.support.hosts import cluster_of_hosts
from tests.support.local_store import wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.extended, pytest.mark.timeout(900)]

MORE_THAN_SOCKETS_BUFFER = "SELECT pg_logical_emit_message(true, '', repeat('x', 30000000))"


@pytest.fixture(scope="module")
def cluster():
    with cluster_of_hosts() as made:
        made.found()
        for host in [made.join(wait=False), made.join(wait=False)]:
            host.wait_until_ready()
        # The journal cannot restore this table's rows.
        made.settled().sql("CREATE TABLE acknowledged (name text)")
        yield made


def postmaster(host):
    return psutil.Process(int((Home(host.home).database / "postmaster.pid").read_text().split()[0]))


def timeline(host):
    """The primary's timeline, or 0 while `host` finds no primary."""
    try:
        return int(host.sql("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)")[0][0], 16)
    except psycopg.Error:
        return 0


@contextmanager
def missing_a_commit(primary, standby, name):
    children = postmaster(standby).children()
    receiver = next(one for one in children if "walreceiver" in " ".join(one.cmdline()))
    receiver.suspend()
    try:
        primary.sql(MORE_THAN_SOCKETS_BUFFER)
        primary.sql("INSERT INTO acknowledged VALUES (%s)", name)
        yield
    finally:
        with suppress(psutil.NoSuchProcess):
            receiver.resume()


def test_a_switchover_that_names_it_promotes_another(cluster):
    primary = cluster.settled()
    slow = next(host for host in cluster.hosts if host is not primary)
    before = timeline(primary)

    def has_a_successor():
        # This times out if `slow` is chosen, since its promotion waits for its WAL receiver.
        return timeline(slow) > before

    with missing_a_commit(primary, slow, "switchover"):
        primary.command("cluster", "patronictl", "switchover", "--force", "--candidate", slow.name)
        wait_for(has_a_successor, "a successor", within_s=120, tail=cluster.log_tail)

    successor = cluster.settled()  # the former primary can win the election too
    assert successor is not slow
    assert ("switchover",) in successor.sql("SELECT name FROM acknowledged")


def test_a_paused_primary_resumes_after_a_switchover_that_names_it(cluster):
    primary = cluster.settled()
    slow = next(host for host in cluster.hosts if host is not primary)
    before = timeline(primary)
    primary.manage("cluster", "patronictl", "pause", "--wait")

    def has_resumed():
        return timeline(primary) > before

    with missing_a_commit(primary, slow, "paused"):
        primary.command("cluster", "patronictl", "switchover", "--force", "--candidate", slow.name)
        wait_for(has_resumed, "a new timeline", within_s=120, tail=cluster.log_tail)
    primary.manage("cluster", "patronictl", "resume")

    assert cluster.settled() is primary
    assert ("paused",) in primary.sql("SELECT name FROM acknowledged")


def test_it_is_not_promoted_after_the_other_standby_has_left_the_quorum(cluster):
    primary = cluster.settled()
    slow, fast = (host for host in cluster.hosts if host is not primary)
    site = Site.of(Config.from_env({"OBJSTORE_HOME": str(fast.home)}))
    mark = damage_mark.Mark(damage="A page is lost.", epoch=fast.view.roster.epoch, found_at=0)

    def has_left():
        return fast.name not in primary.sql("SHOW synchronous_standby_names")[0][0]

    with missing_a_commit(primary, slow, "crash"):
        damage_mark.write(site, mark)
        wait_for(has_left, "a quorum without the damaged standby")
        time.sleep(2)  # two of Patroni's rounds, in which it must not trust the stalled standby
        postmaster(primary).send_signal(signal.SIGQUIT)
        time.sleep(5)  # nor promote it

    wait_for(lambda: not damage_mark.read(site, mark.epoch), "a new copy", within_s=240)
    assert ("crash",) in cluster.settled().sql("SELECT name FROM acknowledged")
