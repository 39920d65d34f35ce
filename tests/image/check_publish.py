"""`make publish` with Podman and a registry on loopback. BusyBox stands in for the store."""

import os
import shlex
import shutil
import subprocess

import pytest
import requests
import yaml
from urllib3 import Retry

from tests.image.build import IMAGE, PODMAN, SLIM, common_options, podman
from tests.support.local_store import free_ports
from tests.support.repository import REPOSITORY

SCRIPTS = REPOSITORY / "deploy/image-build"
STAGE = "FROM scratch AS {0}\nCOPY sh /bin/sh\nCOPY . /source\nENV TARGET={0}\n"


@pytest.fixture
def registry(tmp_path):
    address = f"127.0.0.1:{free_ports(1)[0]}"
    settings = {"version": "0.1", "storage": "inmemory", "http": {"addr": address}}
    (tmp_path / "registry.yml").write_text(yaml.safe_dump(settings))
    (tmp_path / "registries.conf").write_text(f'[[registry]]\nlocation="{address}"\ninsecure=true')
    with subprocess.Popen(["docker-registry", "serve", tmp_path / "registry.yml"]) as process:
        yield address
        process.kill()


def get(registry, path):
    with requests.Session() as session:
        session.get_adapter("http://").max_retries = Retry(connect=8, backoff_factor=0.1)
        session.headers["Accept"] = "application/vnd.oci.image.index.v1+json"
        return session.get(f"http://{registry}/v2/{path}").json()


@pytest.fixture
def publish(tmp_path, registry, bridges):
    def run(smoke="test ! -e /source/untracked", then="true", **variables):
        files = {
            "Dockerfile": STAGE.format("slim") + STAGE.format("full"),
            "objstore_core/base/version.py": 'VERSION = "1.9.0"\n',
            "deploy/image-build/smoke.sh": smoke,
            "bin/podman": f'#!/bin/sh\nPATH=${{PATH#*:}} exec {shlex.join(PODMAN)} "$@"\n',
        }
        for name, text in files.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)
        (tmp_path / "bin/podman").chmod(0o755)
        shutil.copy(shutil.which("busybox"), tmp_path / "sh")
        commit = (
            "git init -q; git add .; git -c user.name=a -c user.email=a@example.com commit -qma"
        )
        script = f"{commit}; git tag v1.9.0; touch untracked; {then}; bash $0"
        environment = os.environ | {
            "PATH": f"{tmp_path}/bin:{os.environ['PATH']}",
            "CONTAINERS_REGISTRIES_CONF": str(tmp_path / "registries.conf"),
            "REGISTRY": f"{registry}/team/",
        }
        command = ["sh", "-ec", script, SCRIPTS / "publish.sh"]
        return subprocess.call(command, cwd=tmp_path, env=environment | variables)

    return run


@pytest.mark.parametrize(("other", "moved"), [("v1.8.0", ["latest", "slim"]), ("v1.10.0", [])])
def test_both_images_are_pushed_for_both_platforms(publish, registry, other, moved):
    assert publish(then=f"git tag {other}") == 0

    tags = sorted(get(registry, "team/objstore/tags/list")["tags"])
    assert tags == ["1.9.0", "1.9.0-slim", *moved]
    for tag in tags:
        images = get(registry, f"team/objstore/manifests/{tag}")["manifests"]
        assert [one["platform"]["architecture"] for one in images] == ["amd64", "arm64"]


def test_a_host_of_one_word_is_a_registry_if_it_has_a_port(publish, capfd):
    assert publish(then="git tag -d v1.9.0", REGISTRY="registry:5000") == 2

    assert "Only a release is published" in capfd.readouterr().err  # the next check


@pytest.mark.parametrize(
    "fault",
    [
        {"smoke": "test $TARGET = full"},
        {"then": "git tag -d v1.9.0"},
        {"then": "echo >> Dockerfile"},
        {"REGISTRY": ""},
        {"REGISTRY": "team"},
    ],
    ids=str,
)
def test_nothing_is_pushed_unless_all_is_in_order(publish, registry, fault):
    assert publish(**fault) == 2
    assert get(registry, "_catalog") == {"repositories": []}


@pytest.mark.parametrize("image", [IMAGE, SLIM])
def test_the_real_images_pass_the_smoke_test(image):
    command = "sh", "-c", (SCRIPTS / "smoke.sh").read_text()

    assert podman("run", "--rm", *common_options("none"), image, *command).returncode == 0
