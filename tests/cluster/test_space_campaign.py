"""Small volumes that fill up, with and without compression and redundancy."""

import pytest

from tests.support.accident_host import in_mount_namespace, require_mounts

pytestmark = [pytest.mark.cluster, pytest.mark.timeout(900)]


@pytest.mark.extended
@pytest.mark.parametrize("arguments", ["1 1 off", "2 1 on", "3 4 off", "4 4 on"])
def test_a_small_volume_always_gives_its_space_back(arguments):
    require_mounts()
    assert in_mount_namespace("tests.support.space_campaign", *arguments.split()) == "passed"
