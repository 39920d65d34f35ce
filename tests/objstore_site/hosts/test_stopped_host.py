"""The commands of a first host that is not running."""

import json
import socket

import pytest

from objstore_site.home import membership
from tests.support.hosts import Host, loopback_network


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path, f"{loopback_network()}.1", "a", {}, drives=0)


def init(host):
    return host.command("cluster", "init", "--address", host.address, "--zone", host.zone)


def test_init_goes_without_high_availability_if_its_port_is_taken(host):
    with socket.create_server((host.address, 8008)):
        done = init(host)
    assert (done.returncode, membership.read(host.home).is_ha) == (0, False)
    assert "Port 8008" in done.stderr


def test_a_port_that_is_taken_later_ends_the_start(host):
    init(host)
    with socket.create_server((host.address, 5432)):
        host.start(wait=False)
        try:
            with pytest.raises(AssertionError, match=r"(?s)ended at start.*Port 5432"):
                host.wait_until_ready()
        finally:
            host.stop()


def test_its_own_settings_can_be_changed_but_not_the_clusters(host):
    init(host)
    [row] = json.loads(host.manage("cluster", "settings", "s3.host=0.0.0.0", "--json"))
    assert (row["setting"], row["value"]) == ("s3.host", "0.0.0.0")
    refused = host.command("cluster", "settings", "limits.buckets=5")
    assert (refused.returncode, "kept in the database" in refused.stderr) == (1, True)
