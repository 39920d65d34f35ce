"""docker-compose.yml, run by Docker Compose against Podman: `make compose-test`."""

import json
import os
import signal
import subprocess

import pytest

from tests.image.build import HOST, common_options, podman
from tests.image.compose import Project
from tests.image.container import inspect, output_of, wait_until_whole
from tests.image.uploads import Uploads, wait_for_page
from tests.support.local_store import wait_for


class Compose(Project):
    def up(self, *services):
        command = [*self.command, "up", "--detach", "--no-build", *services]
        process = subprocess.Popen(command, env=self.variables)

        def has_ended():
            # Podman leaves the schedule of health checks to systemd, which may not be running.
            for service in ("postgres", "redis"):
                is_healthy(service)
            return process.poll() is not None

        try:
            wait_for(has_ended, "docker compose up", within_s=400)
        finally:
            process.kill()
        assert process.wait() == 0
        wait_for_page("http://127.0.0.1:9000/ready")
        wait_for(lambda: is_healthy("gateway"), "the gateway's health check")


def container(service):
    return f"objstore-{service}-1"


def is_healthy(service):
    done = podman("healthcheck", "run", container(service), check=False, capture_output=True)
    return done.returncode == 0


def crash(service):
    """Not `podman kill`, which would suspend the restart policy."""
    pid = inspect(container(service))["State"]["Pid"]
    assert pid, f"{service} is not running"
    os.kill(pid, signal.SIGKILL)
    wait_for(lambda: inspect(container(service))["State"]["Pid"] not in (0, pid), service)


@pytest.fixture(scope="module")
def compose(bridges, tmp_path_factory):
    compose = Compose("docker-compose.yml", tmp_path_factory.mktemp("compose"))
    with compose.engine():
        compose.up()
        yield compose


@pytest.fixture(scope="module")
def uploads(compose):
    key = json.loads(compose("exec", "-T", "gateway", "cat", "/var/lib/objstore/credentials.json"))
    return Uploads("http://127.0.0.1:9000", key["access_key"], key["secret_key"])


def test_the_database_allows_a_backup(compose):
    """The stand-in is PostgreSQL 15, whose programs are on the test host but not in the image."""
    worker = container("worker")
    options = [f"--env={variable}" for variable in inspect(worker)["Config"]["Env"]]
    options += ["--rm", "--user=900", f"--volumes-from={worker}"]
    backup = ["run", *options, *common_options("objstore_default"), HOST, "objstore", "backup"]

    assert "has passed its restore test" in output_of(*backup, "create")


def test_the_optional_protocols_start(compose):
    services = ("swift", "sftp", "cell")
    compose.up("--no-deps", *services)

    assert "swift" in wait_for_page("http://127.0.0.1:8080/info")
    scan = ["ssh-keyscan", "-p", "8022", "127.0.0.1"]
    wait_for(lambda: subprocess.run(scan, capture_output=True).stdout, "SFTP's host key")
    assert [inspect(container(service))["RestartCount"] for service in services] == [0, 0, 0]
    compose("rm", "--stop", "--force", "--volumes", *services)


def test_nothing_is_lost_when_each_container_is_killed_and_all_are_replaced(compose, uploads):
    services = sorted(set(compose("config", "--services").split()) - {"prepare"})
    for service in services:
        uploads.add(service)
        crash(service)
    uploads.add("after the kills")
    uploads.verify()
    compose("exec", "-T", "gateway", "objstore", "jobs", "run", "transition", "--wait")
    wait_until_whole(container("gateway"))
    assert "objstore_" in wait_for_page("http://127.0.0.1:9091/metrics")
    assert "password" in wait_for_page("http://127.0.0.1:9001/")

    compose("stop")
    codes = {service: inspect(container(service))["State"]["ExitCode"] for service in services}
    logs = {service: compose("logs", "--tail=30", service) for service in codes if codes[service]}
    compose("down")
    compose.up()
    assert not logs, "\n".join([str(codes), *logs.values()])
    uploads.add("after down and up")
    uploads.verify()
