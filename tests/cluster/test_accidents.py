"""After everyday accidents, the same command brings the store back. `make chaos` has more seeds."""

import pytest

from tests.support.accident_host import in_mount_namespace, require_mounts

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]


@pytest.fixture(autouse=True)
def _may_mount():
    require_mounts()


@pytest.mark.extended
def test_a_running_store_follows_its_disks():
    assert in_mount_namespace("tests.support.accidents_while_running") == "followed"


@pytest.mark.extended
def test_an_added_drive_is_waited_for_taken_back_and_outlives_the_home():
    assert in_mount_namespace("tests.support.surviving_drive") == "survived"


@pytest.mark.extended
@pytest.mark.parametrize(
    "arguments",
    [
        "16",
        "1 2 killed no_database",
        "1 4 copied_drives_first replaced:2",
        "1 4 failing:0 hanging:3",
    ],
)
def test_the_start_command_is_enough(arguments):
    assert "disks:" in in_mount_namespace("tests.support.accident_campaign", *arguments.split())
