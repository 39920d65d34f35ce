"""The pods of the Helm chart under `podman kube play`: `make helm-test`."""

import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from objstore_site.embedded import programs
from tests.image.build import IMAGE, POSTGRES, REDIS, common_options, podman
from tests.image.container import Container, output_of, wait_until_whole
from tests.image.kube import NETWORK, Kube
from tests.image.uploads import Uploads, wait_for_page
from tests.support.local_store import wait_for
from tests.support.repository import REPOSITORY

PREFIX = Path(sys.prefix) / "helm"
# On import, because the tests' network has no way out.
assert not programs.fetch(PREFIX, ["kubernetes-helm"])
KEY = ("owner", "owners-password")
ENVIRONMENT = {
    "DATABASE_URL": "postgresql://objstore:secret@chart-postgres/objstore",
    "REDIS_URL": "redis://chart-redis/0",
    "OBJSTORE_ROOT_ACCESS_KEY": KEY[0],
    "OBJSTORE_ROOT_SECRET_KEY": KEY[1],
    "OBJSTORE_ADMIN_PASSWORD": "admins-password",
}


@pytest.fixture
def keys(volume):
    """Made as deploy/README.md says."""
    with Container(["objstore", "run"], volumes={"/var/lib/objstore": volume}, variables={}) as run:
        run.wait_for_line("objstore is ready")
    return {path.name: path.read_bytes() for path in (volume / "keys").iterdir() if path.is_file()}


@pytest.fixture
def kube(bridges, keys, tmp_path):
    kube = Kube(tmp_path, {"objstore-keys": keys, "objstore-environment": ENVIRONMENT})
    remove = ("network", "rm", "--force", "--time=0", NETWORK)
    podman(*remove, check=False)
    podman("network", "create", NETWORK)
    try:
        run = ("run", "--detach", "--image-volume=ignore", *common_options(NETWORK))
        variables = ("USER=objstore", "PASSWORD=secret", "INITDB_ARGS=--encoding=UTF8")
        options = ["--name=chart-postgres", *(f"--env=POSTGRES_{one}" for one in variables)]
        podman(*run, *options, POSTGRES, "postgres", "--max_connections=1000")
        podman(*run, "--name=chart-redis", REDIS)
        probe = ("exec", "chart-postgres", "pg_isready", "--host=127.0.0.1")
        wait_for(lambda: podman(*probe, check=False).returncode == 0, "PostgreSQL")
        yield kube
    finally:
        for pod, container in kube.containers.items():
            podman("logs", "--names", "--tail=30", container, check=False)
            kube.delete(pod)
        podman(*remove)


def deploy(kube, *options):
    """Run the hooks in Helm's order, replace every pod, and return the gateway's URL."""
    command = [PREFIX / "bin/helm", "template", "s", REPOSITORY / "deploy/helm/objstore", *options]
    command += [f"--set=image={IMAGE}", "--kube-version=1.30.0"]
    documents = list(yaml.safe_load_all(subprocess.check_output(command)))
    hooks = [one for one in documents if "helm.sh/hook" in one["metadata"].get("annotations", {})]
    hooks.sort(key=lambda one: int(one["metadata"]["annotations"].get("helm.sh/hook-weight", 0)))
    for hook in hooks:
        if hook["kind"] == "Secret":
            kube.add_secret(hook)
        else:
            [pod] = kube.start(hook)
            assert output_of("wait", kube.containers[pod]).strip() == "0", pod
    workloads = [one for one in documents if one["kind"] in ("Deployment", "StatefulSet")]
    for pod in [pod for workload in workloads for pod in kube.start(workload)]:
        wait_for_page(
            f"http://{kube.address(pod)}:{'9101/health' if 'node' in pod else '9091/ready'}"
        )
    return f"http://{kube.address('s-gateway-0')}:9000"


def test_an_installation_keeps_its_objects_when_an_upgrade_kills_every_pod(kube):
    before = Uploads(deploy(kube, "--set=apply.buckets.first.versioning=true"), *KEY)
    before.add("installed")
    kube.delete("s-node-0")
    before.verify()

    after = Uploads(deploy(kube, "--is-upgrade", "--set=apply.buckets.next.versioning=true"), *KEY)

    after.stored = before.stored
    after.add("upgraded")
    after.verify()
    assert [one["Name"] for one in after.s3.list_buckets()["Buckets"]] == ["files", "first", "next"]
    assert "password" in wait_for_page(f"http://{kube.address('s-console-0')}:9001/")
    wait_until_whole(kube.containers["s-gateway-0"])
