"""What the processes of a store load when they start."""

from __future__ import annotations

import subprocess
import sys

import pytest

HEAVY = {"aiohttp", "asyncio", "celery", "django", "psycopg", "redis"}


@pytest.mark.parametrize("module", ["objstore_site.serve", "objstore_site.processes.metrics_port"])
def test_starting_a_role_loads_no_driver_and_no_framework(module: str) -> None:
    assert not HEAVY & loaded_by(f"import {module}")


def test_beat_loads_no_work_of_any_family() -> None:
    beat = "from objstore_site.celery import app; app.loader.import_default_modules()"

    loaded = loaded_by(f"{beat}; import workers.runtime.beat")

    assert "workers.runtime.tasks" in loaded
    assert not {"workers.handlers.segments.encode", "workers.helpers.storage", "aiohttp"} & loaded


def test_a_gateway_loads_no_library_of_other_roles() -> None:
    assert not {"boto3", "celery", "kombu", "pyarrow"} & loaded_by("import objstore_site.s3_asgi")


def test_an_unused_audit_loads_only_its_tables() -> None:
    loaded = loaded_by(
        "import objstore_site.wsgi, objstore_site.urls, workers.runtime.dispatcher;"
        " import workers.runtime.tasks;"
        " workers.runtime.tasks.load_handlers()"
    )
    parts = {name.split(".")[2] for name in loaded if name.startswith("objstore_features.audit.")}
    assert parts <= {"admin", "apps", "models"}


def loaded_by(program: str) -> set[str]:
    """The modules a new interpreter has when it has run this."""
    asks = [sys.executable, "-c", f"{program}; import sys; print(*sys.modules)"]
    return set(subprocess.run(asks, capture_output=True, check=True, text=True).stdout.split())
