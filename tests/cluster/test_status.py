"""`objstore status` follows a real store from before its first start until it is killed."""

import json
import os
import shutil
import subprocess
import sys

import pytest

from tests.support.local_store import running_store, wait_for
from tests.support.repository import REPOSITORY


def status(home, *flags):
    """From a shell that knows only the home, not the ports."""
    command = [sys.executable, REPOSITORY / "manage.py", "status", "--json", "--home", home, *flags]
    done = subprocess.run(command, env={"PATH": os.environ["PATH"]}, capture_output=True, text=True)
    assert done.stdout, done.stderr
    return json.loads(done.stdout) | {"exit": done.returncode}


def once(home, condition):
    return wait_for(lambda: condition(found := status(home)) and found, "the expected status")


def test_a_home_without_a_store_is_stopped_and_stays_empty(tmp_path):
    found = status(tmp_path)

    assert (found["state"], found["exit"], found["drives"]) == ("stopped", 5, None)
    assert list(tmp_path.iterdir()) == []


def test_an_unreachable_database_is_not_taken_for_a_stopped_store(tmp_path):
    found = status(tmp_path, "--database-url", f"postgresql:///store?host={tmp_path}")

    assert (found["state"], found["exit"]) == ("unavailable", 4)


@pytest.mark.cluster
def test_status_reports_a_shared_disk_a_lost_drive_and_a_kill():
    with running_store() as store:
        running = once(store.home, lambda found: found["exit"] == 0)
        assert (running["state"], running["s3_url"]) == ("warning", store.access.endpoint)
        assert running["survives"]["disks"] == 0
        assert "share 1 physical disk" in str(running["problems"])

        shutil.rmtree(store.home / "drives/node-1/drive-1", ignore_errors=True)
        degraded = once(store.home, lambda found: found["exit"] == 3 and "drive-1 " in str(found))
        assert degraded["drives"]["up"] < running["drives"]["up"]

        store.kill_everything()
        assert once(store.home, lambda found: found["exit"] == 5)["s3_url"] is None
