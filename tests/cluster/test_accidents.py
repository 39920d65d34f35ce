"""After everyday accidents, the same command brings the store back. `make chaos` has more seeds."""

import os
import subprocess

import pytest

from tests.support.accident_host import in_mount_namespace

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]


@pytest.fixture(autouse=True)
def _may_mount():
    may_mount = subprocess.run(["unshare", "--mount", "true"], check=False).returncode == 0
    if not (may_mount and os.path.exists("/dev/loop-control")):
        pytest.skip("needs the right to mount file systems")


@pytest.mark.extended
def test_a_running_store_follows_its_disks():
    assert in_mount_namespace("tests.support.accidents_while_running") == "followed"


@pytest.mark.extended
def test_an_added_drive_is_waited_for_taken_back_and_outlives_the_home():
    assert in_mount_namespace("tests.support.surviving_drive") == "survived"


@pytest.mark.parametrize(
    "arguments",
    [
        "16",
        pytest.param("1 4 copied_drives_first replaced:2", marks=pytest.mark.extended),
        pytest.param("1 4 failing:0 hanging:3", marks=pytest.mark.extended),
    ],
)
def test_the_start_command_is_enough(arguments):
    assert "disks:" in in_mount_namespace("tests.support.accident_campaign", *arguments.split())


@pytest.mark.extended
@pytest.mark.parametrize("arguments", ["1 1 off", "2 1 on", "3 4 off", "4 4 on"])
def test_a_small_volume_always_gives_its_space_back(arguments):
    assert in_mount_namespace("tests.support.space_campaign", *arguments.split()) == "passed"
