"""deploy/cluster/compose.yml, run by Docker Compose against Podman: `make compose-test`."""

import json
import secrets
import subprocess

import pytest

from tests.image.build import podman
from tests.image.compose import Project
from tests.image.container import inspect, output_of, wait_until_whole
from tests.image.uploads import Uploads, wait_for_page
from tests.support.local_store import wait_for

FILE, PASSWORD = "deploy/cluster/compose.yml", secrets.token_hex(16)
HOSTS = [f"objstore{number}" for number in (1, 2, 3, 4)]


def container(service):
    return f"objstore-cluster-{service}-1"


def address_of(host):
    [network] = inspect(container(host))["NetworkSettings"]["Networks"].values()
    return network["IPAddress"]


def members():
    return json.loads(
        output_of("exec", container(HOSTS[0]), "objstore", "cluster", "members", "--json")
    )


def up(compose):
    # Under Podman, Compose would otherwise replace the running containers too.
    compose("up", "--detach", "--no-recreate")
    for host in HOSTS:
        wait_for_page(f"http://{address_of(host)}:9000/ready")


@pytest.fixture(scope="module")
def compose(bridges, tmp_path_factory):
    compose = Project(FILE, tmp_path_factory.mktemp("cluster"), MINIO_ROOT_PASSWORD=PASSWORD)
    with compose.engine():
        up(compose)
        yield compose


@pytest.fixture(scope="module")
def uploads(compose):
    uploads = Uploads("http://127.0.0.1:9000", "admin", PASSWORD)
    uploads.add("first")
    return uploads


def test_there_is_no_default_password(tmp_path, capfd):
    with pytest.raises(subprocess.CalledProcessError):
        Project(FILE, tmp_path)("config")

    assert "choose a password" in capfd.readouterr().err


def test_the_health_check_passes_and_the_balancer_serves_the_console(compose):
    check = ("healthcheck", "run", container(HOSTS[0]))
    wait_for(lambda: podman(*check, check=False).returncode == 0, "the health check")

    assert "password" in wait_for_page("http://127.0.0.1:9001/")


def test_the_primary_is_lost_with_its_volumes_and_takes_its_old_place(compose, uploads):
    before = members()
    [primary] = [one["address"] for one in before["hosts"] if one["name"] == before["primary"]]
    mounts = inspect(container(primary))["Mounts"]

    compose("kill", primary)
    uploads.add("without the primary")
    uploads.verify()
    compose("rm", "--force", primary)
    podman("volume", "rm", *(mount["Name"] for mount in mounts))
    up(compose)

    wait_until_whole(container(primary))
    assert {one["name"] for one in members()["hosts"]} == {one["name"] for one in before["hosts"]}
    uploads.verify()


def test_the_hosts_and_the_running_balancer_follow_new_addresses(compose, uploads):
    before = set(map(address_of, HOSTS))

    compose("stop", *HOSTS)
    assert [inspect(container(host))["State"]["ExitCode"] for host in HOSTS] == [0, 0, 0, 0]
    compose("rm", "--force", *HOSTS)
    up(compose)

    assert before.isdisjoint(map(address_of, HOSTS))
    uploads.add("at new addresses")
    uploads.verify()
