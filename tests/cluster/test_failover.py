"""Three hosts, set up with the usual commands, keep serving when the primary's host is killed."""

import ssl
from http.client import HTTPException, HTTPSConnection

import psycopg
import pytest

from tests.support.hosts import cluster_of_hosts
from tests.support.local_store import wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]


def test_the_first_host_is_killed_and_nothing_is_lost():
    with cluster_of_hosts() as cluster:
        first = cluster.found("--tls")
        second, third = cluster.join(wait=False), cluster.join(wait=False)
        assert cluster.settled() is first
        for port in (2379, 2380, 8008, 8009):
            assert_refuses_strangers(second.address, port)
        with pytest.raises(psycopg.OperationalError, match="no encryption"):
            psycopg.connect(host=second.address, user="objstore", sslmode="disable")
        second.wait_until_ready()
        third.wait_until_ready()
        cluster.wait_for_policy("rep-3")
        s3 = cluster.client(first)
        s3.create_bucket(Bucket="kept")
        written = {f"key-{number}": b"%d" % number for number in range(20)}
        for key, body in written.items():
            s3.put_object(Bucket="kept", Key=key, Body=body)

        first.kill()

        cluster.client(second).put_object(Bucket="kept", Key="after", Body=b"after")
        s3 = cluster.client(third)
        for key, body in (written | {"after": b"after"}).items():
            assert s3.get_object(Bucket="kept", Key=key)["Body"].read() == body

        def share_a_redis():
            used = {view.redis if (view := host.view) else "" for host in (second, third)}
            return used in ({second.name}, {third.name})

        wait_for(share_a_redis, "one Redis for both")
        third.manage("jobs", "run", "usage", "--wait")


def assert_refuses_strangers(address, port):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    connection = HTTPSConnection(address, port, context=context, timeout=60)

    def ask():
        connection.request("GET", "/")
        connection.getresponse()

    with pytest.raises((ssl.SSLError, ConnectionResetError, BrokenPipeError, HTTPException)):
        ask()
