"""A cluster moves to another major release of PostgreSQL, and locks a removed host out."""

import psycopg
import pytest

from objstore_site.embedded import programs
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.home import membership
from objstore_site.home.directory import Home
from tests.cluster.test_rolling_upgrade import Load
from tests.support.hosts import cluster_of_hosts
from tests.support.local_store import wait_for
from tests.support.postgres_servers import fetch_major

OLD = programs.POSTGRESQL - 1
pytestmark = [
    pytest.mark.cluster,
    pytest.mark.extended,
    pytest.mark.timeout(2400),
]


def test_a_cluster_is_upgraded_and_rotates_its_password_when_a_host_is_removed():
    fetch_major(OLD)
    with cluster_of_hosts() as cluster:
        first = cluster.new_host()
        EmbeddedPostgres(Home(first.home).database, first.home / "run").initialize(OLD)
        first.manage("cluster", "init", "--address", first.address, "--zone", first.zone, "--tls")
        first.run_command += map(str, first.drives)
        first.start()
        cluster.access = first.access
        second, third = cluster.join(wait=False), cluster.join(wait=False)
        assert cluster.settled() is first
        cluster.wait_for_policy("rep-3")
        cluster.client(first).create_bucket(Bucket="load")
        cluster.client(first).put_object(Bucket="load", Key="before", Body=b"before")

        upgrade = ("cluster", "upgrade-postgresql", "--major", str(programs.POSTGRESQL))
        assert f"Run this on {first.name}" in second.command(*upgrade).stderr
        done = first.command(*upgrade, within_s=900)
        assert done.returncode == 0, done.stderr
        wait_for(lambda: (view := first.view) and view.roster.epoch == 1, "the new epoch")
        assert cluster.settled() is first
        for host in cluster.hosts:
            host.wait_until_ready()
            assert (host.home / "postgresql/PG_VERSION").read_text() == f"{programs.POSTGRESQL}\n"
        read = cluster.client(second).get_object(Bucket="load", Key="before")
        assert read["Body"].read() == b"before"

        known = membership.read(third.home).password
        third.kill()
        wait_for(lambda: third.name not in first.view.up, "the host to be down")
        assert "is down" in second.command("cluster", "rotate-password").stderr
        second.manage("cluster", "remove-host", third.name, "--force", "--no-rotate-password")
        cluster.settled(2)

        def rotate():
            done = second.command("cluster", "rotate-password", within_s=1200)
            assert done.returncode == 0, done.stderr + cluster.log_tail()

        load = Load(cluster)
        load.during(rotate, [first, second])
        load.check(cluster.client(second))
        with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
            psycopg.connect(host=first.address, user="objstore", password=known)

        known = membership.read(second.home).password
        second.kill()
        wait_for(lambda: second.name not in first.view.up, "the host to be down")
        removal = ("cluster", "remove-host", second.name, "--force")
        first.command(*removal, within_s=1200).check_returncode()
        assert membership.read(first.home).password != known
