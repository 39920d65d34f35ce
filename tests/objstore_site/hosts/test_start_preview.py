"""`objstore doctor` on a stopped store shows the facts and the plan, and changes nothing."""

import json
import os
import shutil
import subprocess
import sys

from objstore_site.home.directory import Home
from objstore_site.hosts import start_preview
from objstore_site.startup.planning import Step
from tests.support.repository import REPOSITORY
from tests.support.stopped_store import config_of, stopped_store, with_keys


def doctor(home, *arguments):
    command = [sys.executable, "manage.py", "doctor", "--home", home, *arguments]
    return subprocess.run(command, cwd=REPOSITORY, env={}, capture_output=True, text=True)


def test_it_shows_how_a_lost_home_would_be_recovered(tmp_path):
    home, drives = stopped_store(tmp_path)
    with_keys(drives)
    shutil.rmtree(home)
    before = set(tmp_path.rglob("*"))

    output = doctor(home, "--drive", drives[1]).stdout

    assert f"{drives[2]}: It is present." in output
    assert output.index(Step.FETCH_KEYS.value) < output.index(Step.REBUILD.value)
    assert "from a backup" not in output
    assert set(tmp_path.rglob("*")) == before


def test_it_still_reports_a_missing_master_key(tmp_path):
    home, _ = stopped_store(tmp_path)
    (home / "keys" / "master.key").unlink()

    assert "master.key" in doctor(home).stdout


def test_a_refusal_is_an_error(tmp_path):
    home, _ = stopped_store(tmp_path / "live", disks=1)
    copy = shutil.copytree(home, tmp_path / "copy", copy_function=os.link)

    done = doctor(copy, "--json")

    [finding] = json.loads(done.stdout)["start"]
    assert (done.returncode, finding["level"]) == (3, "error")
    assert "through links" in finding["problem"]


def test_a_running_store_has_no_preview(tmp_path):
    home = Home(stopped_store(tmp_path)[0])
    assert start_preview.of(config_of(home.path), []) is not None

    home.lock()

    assert start_preview.of(config_of(home.path), []) is None
