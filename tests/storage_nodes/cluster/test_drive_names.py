"""A path names a drive of this host, although other hosts use the same paths."""

from uuid import uuid4

import pytest
from django.core.management import CommandError

from objstore_core.base import config as configuration
from storage_nodes.models import Drive
from tests.support.commands import run, run_json

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("small_reserves")]
SHARED = "/nonexistent/disk2"


@pytest.fixture(autouse=True)
def own_home(tmp_path):
    """A home that serves no node yet. Other tests leave nodes in the home that they share."""
    with configuration.override(configuration.replace(configuration.config(), home=tmp_path)):
        yield


@pytest.fixture
def same_path(three_zones):
    """A drive of each node at one path."""
    Drive.objects.filter(pk__in=[drive.pk for drive in three_zones[::4]]).update(path=SHARED)
    return three_zones[::4]


@pytest.mark.parametrize("typed", [SHARED, f"{SHARED}/", f" {SHARED}"])
def test_a_path_selects_the_drive_of_this_homes_node(same_path, tmp_path, typed):
    (tmp_path / "nodes" / "node-3").mkdir(parents=True)

    assert run_json("drive", "weight", typed, "0")["id"] == same_path[2].pk
    assert list(Drive.objects.filter(weight=0)) == [same_path[2]]


@pytest.mark.parametrize(
    "command",
    [
        ("drive", "drain", SHARED),
        ("drive", "remove", SHARED),
        ("drive", "group", SHARED, "cold"),
        ("cluster", "verify", "--drive", SHARED),
    ],
)
def test_a_path_of_other_hosts_is_refused_with_their_numbers(same_path, command):
    before = list(Drive.objects.order_by("pk").values())

    with pytest.raises(CommandError, match=f"ambiguous.*drive {same_path[1].pk} on node-2"):
        run(*command)

    assert list(Drive.objects.order_by("pk").values()) == before


def test_a_path_that_one_other_host_has_is_refused_too(same_path):
    Drive.objects.filter(pk=same_path[0].pk).update(path="/nonexistent/only")

    with pytest.raises(CommandError, match="ambiguous"):
        run("drive", "weight", "/nonexistent/only", "0")


def test_the_identity_on_the_disk_decides_when_the_home_does_not(three_zones):
    here, other = three_zones[5], three_zones[0]
    Drive.objects.filter(pk=other.pk).update(path=here.path, uuid=uuid4())

    assert run_json("drive", "weight", here.path, "0")["id"] == here.pk
