"""Clusters of earlier releases are upgraded host by host, under load."""

import itertools
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from tests.support.accounts import client_for
from tests.support.hosts import cluster_of_hosts
from tests.support.local_store import wait_for
from tests.support.releases import check_out, install_as_released, run_from
from tests.support.repository import REPOSITORY

pytestmark = [pytest.mark.cluster, pytest.mark.extended, pytest.mark.timeout(1800)]


class Load:
    """A client with boto3's default retries for each host that a load balancer would use."""

    def __init__(self, cluster):
        self.keys = (cluster.access.access_key, cluster.access.secret_key)
        self.written, self.failures, self._numbers = {}, [], itertools.count()

    def during(self, action, hosts):
        stop, before = threading.Event(), len(self.written)
        with ThreadPoolExecutor() as pool:
            for host in hosts:
                pool.submit(self._run, client_for(host.endpoint, *self.keys, retries=None), stop)
            try:
                wait_for(lambda: len(self.written) > before or self.failures, "the load")
                action()
            finally:
                stop.set()
        assert self.failures == []

    def _run(self, s3, stop):
        while not stop.wait(0.3):
            number = next(self._numbers)
            key, body = f"key-{number}", os.urandom(1000 if number % 5 else 700_000)
            try:
                s3.put_object(Bucket="load", Key=key, Body=body)
                self.written[key] = body
                assert s3.get_object(Bucket="load", Key=key)["Body"].read() == body
            except Exception as error:
                self.failures.append((s3.meta.endpoint_url, key, error))

    def check(self, s3):
        for key, body in self.written.items():
            assert s3.get_object(Bucket="load", Key=key)["Body"].read() == body


def upgrade(host):
    run_from(host, REPOSITORY)
    host.manage("cluster", "prepare-restart")
    host.stop()
    host.start()


@pytest.mark.parametrize("release", ["b1a71524", "afb25c72"])
def test_no_request_fails_while_a_highly_available_cluster_is_upgraded(tmp_path, release):
    check_out(release, tmp_path)
    python = install_as_released(release, tmp_path)
    with cluster_of_hosts() as cluster:
        first, second, third = hosts = [cluster.new_host() for _ in range(3)]
        for host in hosts:
            run_from(host, tmp_path, python)
        first.manage("cluster", "init", "--address", first.address, "--zone", first.zone)
        first.run_command += map(str, first.drives)
        first.start()
        cluster.access = first.access
        cluster.join(second)
        cluster.join(third)
        assert cluster.settled() is first
        cluster.wait_for_policy("rep-3")
        cluster.client(first).create_bucket(Bucket="load")
        backup = first.manage_json("backup", "create")
        load = Load(cluster)

        for host in (third, second, first):
            load.during(partial(upgrade, host), [other for other in hosts if other is not host])
            cluster.settled()

        load.check(cluster.client(first))
        assert third.manage_json("backup", "verify", backup["id"])["passed"]


def test_no_request_fails_while_a_cluster_of_4fc61f5_is_upgraded_and_converted(tmp_path):
    check_out("4fc61f5", tmp_path)
    # That release's settings look for Chart.js in django-unfold, which is no longer installed.
    (tmp_path / "unfold/static/unfold/js/chart").mkdir(parents=True)
    (tmp_path / "unfold/__init__.py").touch()
    with cluster_of_hosts(drives=3) as cluster:
        first, second, third = hosts = [cluster.new_host() for _ in range(3)]
        for host in hosts:
            run_from(host, tmp_path)
        first.manage("cluster", "init", "--address", first.address, "--zone", first.zone, "--tls")
        first.run_command = [sys.executable, "-m", "objstore_site.local", *map(str, first.drives)]
        first.start()
        cluster.access = first.access
        cluster.join(second)
        cluster.join(third)
        cluster.client(first).create_bucket(Bucket="load")
        first.manage("bucket", "set", "load", "--storage-policy", "ec-6-3")
        load = Load(cluster)

        for host in (third, second, first):
            load.during(partial(upgrade, host), [other for other in hosts if other is not host])
            if host is second:
                assert "No agent answers" in host.command("cluster", "enable-ha").stderr
        assert not (first.home / "etcd").exists()

        def convert():
            done = second.command("cluster", "enable-ha", within_s=900)
            assert "is highly available" in done.stdout, done.stderr

        load.during(convert, hosts)
        assert cluster.settled() is first
        load.during(first.stop, [second, third])
        load.check(cluster.client(third))
