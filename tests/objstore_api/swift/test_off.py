"""Without a port, Swift and SFTP have no process, and nothing imports them."""

import subprocess
import sys

import pytest

from objstore_core.base.config import Config
from objstore_site.home.directory import Home
from objstore_site.local.plan import Plan
from objstore_site.running import Servers
from tests.support.repository import REPOSITORY

LOAD = """
import sys
import objstore_site.s3_asgi, objstore_site.urls, objstore_site.serve, objstore_site.celery
import objstore_site.local.runner, objstore_site.processes.gateway
import workers.handlers.versions.delete_at
print(*sys.modules)
"""


@pytest.mark.parametrize("port", ["", "8080"])
@pytest.mark.parametrize("role", ["swift", "sftp"])
def test_the_runner_starts_it_only_with_a_port(tmp_path, role, port):
    config = Config.from_env(
        {"OBJSTORE_HOME": str(tmp_path), f"OBJSTORE_{role.upper()}_PORT": port}
    )
    plan = Plan(config, Home(tmp_path), Servers(database_url="postgresql://", redis_url="redis://"))
    assert (role in [child.name for child in plan.doors() + plan.background()]) == bool(port)


def test_no_other_role_imports_it():
    loaded = subprocess.run(
        [sys.executable, "-c", LOAD], cwd=REPOSITORY, capture_output=True, text=True, check=True
    ).stdout.split()
    assert "objects.services.versions.read" in loaded
    assert not [
        n for n in loaded if n.startswith(("objstore_api.swift", "objects.services.containers"))
    ]
    assert {"asyncssh", "objstore_api.sftp", "objects.services.files"}.isdisjoint(loaded)
