"""One cluster goes through faults of single servers, and a change of its password."""

import json
import re
import signal

import psutil
import psycopg
import pytest

from objects.services.reports.availability import members_to_dict
from objstore_core.base.config import Config
from objstore_site.failover import overview, rotation
from objstore_site.failover.rotation import Stage, Step
from objstore_site.home import membership
from objstore_site.keys import cluster_password
from tests.support.hosts import cluster_of_hosts
from tests.support.local_store import wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.extended, pytest.mark.timeout(1500)]


@pytest.fixture(scope="module")
def cluster():
    """The second host keeps its database behind a link."""
    with cluster_of_hosts() as made:
        first, second = made.found(), made.new_host()
        second.home.mkdir()
        (second.root / "ssd").mkdir()
        (second.home / "postgresql").symlink_to(second.root / "ssd")
        made.join(second, wait=False)
        made.join(wait=False)
        for host in made.hosts:
            host.wait_until_ready()
        made.settled()
        made.client(first).create_bucket(Bucket="kept")
        made.client(first).put_object(Bucket="kept", Key="before", Body=b"before")
        yield made


def server(host, name):
    return psutil.Process(int((host.home / "run" / f"{name}.pid").read_text()))


def sql(host, *statements):
    sockets = str(host.home / "run" / "postgresql")
    with psycopg.connect(host=sockets, user="objstore", dbname="objstore", autocommit=True) as db:
        for statement in statements:
            cursor = db.execute(statement)
        return cursor.fetchall() if cursor.description else None


def wait_for_status(cluster, host, fails_over, text=""):
    config = Config.from_env({"OBJSTORE_HOME": str(host.home)})

    def matches(found):
        return found["database_fails_over"] is fails_over and text in json.dumps(found)

    def says():
        """The command starts only once the agent's view should give the right answer."""
        expected = members_to_dict(overview.current(config))
        return matches(expected) and matches(host.manage_json("cluster", "members"))

    wait_for(says, f"the status to say {text or fails_over}", tail=cluster.log_tail)


def test_no_failover_is_promised_while_a_standbys_etcd_or_patroni_hangs(cluster):
    primary = cluster.settled()
    for name, text in (("etcd", "The etcd on"), ("patroni", "Patroni on")):
        # An etcd leader that wakes up may revoke the leases, and so move the primary.
        standby = next(host for host in cluster.hosts if host is not primary)
        process = server(standby, name)
        process.send_signal(signal.SIGSTOP)
        try:
            wait_for_status(cluster, primary, False, f"{text} {standby.name} does not answer")
        finally:
            process.send_signal(signal.SIGCONT)
        primary = cluster.settled()
    wait_for_status(cluster, primary, True)


def test_standbys_keep_their_copies_until_they_can_be_cloned_and_then_take_turns(cluster):
    primary = cluster.settled()
    standbys = [host for host in cluster.hosts if host is not primary]
    for host in standbys:
        (host.home / "postgresql" / "old-copy").touch()

    def old_copies():
        return [host for host in standbys if (host.home / "postgresql" / "old-copy").exists()]

    rules = primary.home / "postgresql" / "pg_hba.conf"
    allowing = rules.read_text()
    rules.write_text(f"host replication all all reject\n{allowing}")
    limits = ("max_slot_wal_keep_size", "wal_keep_size")
    sql(primary, *(f"ALTER SYSTEM SET {name} = 0" for name in limits), "SELECT pg_reload_conf()")
    ending = (
        "SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE client_addr IS NOT NULL"
    )
    wait_for(lambda: not sql(primary, ending), "replication to stop")
    for _ in range(3):
        message = "SELECT pg_logical_emit_message(false, 'test', ''), pg_switch_wal()"
        sql(primary, message, "CHECKPOINT")
    sql(primary, *(f"ALTER SYSTEM RESET {name}" for name in limits), "SELECT pg_reload_conf()")
    wait_for_status(cluster, primary, False, "Replication from the primary fails")

    primary.manage("cluster", "patronictl", "pause")
    for host in standbys:
        wait_for(lambda host=host: (view := host.view) and view.is_failover_paused, "the pause")
    rules.write_text(allowing)
    sql(primary, "SELECT pg_reload_conf()")
    wait_for_status(cluster, primary, False, "not cloned again while Patroni is paused")
    assert old_copies() == standbys

    primary.manage("cluster", "patronictl", "resume")
    wait_for(lambda: not old_copies(), "both clones", within_s=400, tail=cluster.log_tail)
    cluster.settled()
    wait_for(lambda: not list(cluster.root.glob("*/**/*.replaced")), "the old copies to go")
    turns = []
    for host in standbys:
        log = (host.home / "logs" / "agent.log").read_text().splitlines()
        events = [line for line in log if re.search("so it is cloned again|is streaming", line)]
        turns.append([json.loads(line)["time"] for line in events[-2:]])  # a clone may be repeated
    earlier, later = sorted(turns)
    assert earlier[-1] <= later[0]
    linked = cluster.hosts[1]
    assert (linked.home / "postgresql").is_symlink()
    assert (linked.root / "ssd" / "PG_VERSION").exists()


def test_a_switchover_keeps_the_feed_cursors(cluster):
    primary = cluster.settled()
    is_journaled = "SELECT 1 FROM journal_state WHERE origin = journal_origin()"
    wait_for(lambda: sql(primary, is_journaled), "the journal")
    code = "from storage_nodes.journal import feed; feed.finish_resync('t', feed.begin_resync('t'))"
    primary.manage("shell", "-c", code)
    successor = next(host for host in cluster.hosts if host is not primary)

    primary.manage("cluster", "patronictl", "switchover", "--force", "--candidate", successor.name)

    wait_for(lambda: cluster.settled() is successor, "the switchover")
    wait_for(lambda: sql(successor, is_journaled), "a new lineage", tail=cluster.log_tail)
    assert sql(successor, "SELECT state FROM feed_cursor WHERE name = 't'") == [("active",)]


def test_a_primary_whose_patroni_hangs_stops_before_another_is_promoted(cluster):
    primary = cluster.settled()
    others = [host for host in cluster.hosts if host is not primary]
    server(primary, "patroni").send_signal(signal.SIGSTOP)

    def is_promoted():
        return any(not (host.home / "postgresql" / "standby.signal").exists() for host in others)

    log = primary.home / "logs" / "agent.log"
    wait_for(lambda: is_promoted() or "not in control" in log.read_text(), "the fence")
    assert "not in control" in log.read_text()
    s3 = cluster.client(cluster.settled())
    assert s3.get_object(Bucket="kept", Key="before")["Body"].read() == b"before"


def test_the_password_is_rotated_while_the_hosts_keep_running(cluster):
    primary = cluster.settled()
    former = membership.read(primary.home).password
    place = {"host": primary.address, "user": "objstore", "password": former}
    started = sql(primary, "SELECT pg_postmaster_start_time()")

    with psycopg.connect(**place) as session:
        done = cluster.hosts[2].command("cluster", "rotate-password", within_s=1200)
        assert done.returncode == 0, done.stderr + cluster.log_tail()
        with pytest.raises(psycopg.OperationalError):
            session.execute("SELECT")

    with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
        psycopg.connect(**place)
    [password] = {membership.read(host.home).password for host in cluster.hosts}
    assert password != former
    assert sql(cluster.settled(), "SELECT pg_postmaster_start_time()") == started
    for host in cluster.hosts:
        cluster.client(host).put_object(Bucket="kept", Key=host.name, Body=b"after")
    primary.manage("jobs", "run", "usage", "--wait")


def test_a_rotation_is_finished_after_the_primary_died_as_the_only_host_with_the_password(cluster):
    primary, new = cluster.settled(), "cd" * 24
    survivor = next(host for host in cluster.hosts if host is not primary)
    config = Config.from_env({"OBJSTORE_HOME": str(survivor.home)})
    roster = wait_for(lambda: survivor.view, "the agent").roster
    for stage in (Stage.TRUST, Stage.SIGN):
        for host in roster.hosts:
            cluster_password._take_step(config, (host,), Step(password=new, stage=stage))
    primary = cluster.settled()
    survivor = next(host for host in cluster.hosts if host is not primary)
    step = Step(password=new, stage=Stage.USE)
    cluster_password._take_step(config, (roster.find(primary.name),), step)
    primary.kill()

    refused = survivor.command("cluster", "rotate-password", within_s=400)
    assert f"{primary.name} is down" in refused.stderr
    write = ("cluster", "default-policy", "rep-3")
    wait_for(lambda: survivor.command(*write).returncode == 0, "a commit", tail=cluster.log_tail)

    primary.start(wait=False)
    cluster.settled()
    done = survivor.command("cluster", "rotate-password", within_s=1200)
    assert done.returncode == 0, done.stderr + cluster.log_tail()
    [password] = {membership.read(host.home).password for host in cluster.hosts}
    assert password != new
    assert not any(rotation.read(host.home) for host in cluster.hosts)
    cluster.client(survivor).put_object(Bucket="kept", Key="resumed", Body=b"resumed")
