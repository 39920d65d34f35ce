"""Without OBJSTORE_SWIFT_PORT, the Swift API has no process, and nothing imports it."""

import subprocess
import sys

import pytest

from objstore_core.base.config import Config
from objstore_site.local.home import Home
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
def test_the_runner_starts_it_only_with_a_port(tmp_path, port):
    config = Config.from_env({"OBJSTORE_HOME": str(tmp_path), "OBJSTORE_SWIFT_PORT": port})
    plan = Plan(config, Home(tmp_path), Servers(database_url="postgresql://", redis_url="redis://"))
    assert ("swift" in [child.name for child in plan.doors() + plan.background()]) == bool(port)


def test_no_other_role_imports_it():
    loaded = subprocess.run(
        [sys.executable, "-c", LOAD], cwd=REPOSITORY, capture_output=True, text=True, check=True
    ).stdout.split()
    assert "objects.services.versions.read" in loaded
    assert not [
        n for n in loaded if n.startswith(("objstore_api.swift", "objects.services.containers"))
    ]
