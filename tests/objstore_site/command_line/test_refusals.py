"""A command that cannot reach its store says in one sentence what to do."""

import subprocess
import sys

import pytest

from objstore_site.home import record
from tests.support.repository import REPOSITORY

# Root may read everything, so the error is raised in its place.
WITHOUT_PERMISSION = """
from objstore_site import manage
from objstore_site.home import database_path

def refuse(entry):
    raise PermissionError(13, "Permission denied", str(entry))

database_path.finish_exchange = refuse
manage.main()
"""


def run(home, *arguments):
    variables = {"OBJSTORE_HOME": str(home)}
    command = [sys.executable, *arguments]
    return subprocess.run(
        command, cwd=REPOSITORY, env=variables, capture_output=True, text=True, check=False
    )


@pytest.mark.parametrize("is_server", [False, True])
def test_a_stopped_store_is_to_be_started_as_it_was_before(tmp_path, is_server):
    if is_server:
        record.create(tmp_path, [])

    done = run(tmp_path, "manage.py", "prepare_store")

    assert done.returncode == 1
    assert ("the same server command" in done.stderr) == is_server
    assert ("objstore run" in done.stderr) != is_server


def test_a_missing_permission_is_named_without_a_traceback(tmp_path):
    done = run(tmp_path, "-c", WITHOUT_PERMISSION, "rebuild", "--drive", str(tmp_path / "drive"))

    assert done.returncode == 1
    assert done.stderr.startswith(f"{tmp_path / 'postgresql'}: Permission denied. Check its")
