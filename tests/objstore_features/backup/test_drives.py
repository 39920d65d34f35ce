"""Where the copies of backup files go, and how lost ones are replaced."""

from uuid import uuid4

import pytest

from objstore_core.base.errors import BackupError, DriveFull
from objstore_core.tenants.keyring import keyring
from objstore_features.backup.destinations import drives
from storage_nodes.models import Drive, Node, Zone

pytestmark = pytest.mark.django_db
NAME = "base-1.bak"


@pytest.fixture
def disks(monkeypatch):
    """The files of each drive, by its UUID. A drive whose entry is a tuple is full."""
    found = {}

    class MemoryDrive:
        def __init__(self, node, drive, label):
            self.label, self.files = label, found.setdefault(drive, {})

        def names(self):
            return list(self.files)

        def get(self, name):
            return self.files[name]

        def put(self, name, content):
            if isinstance(self.files, tuple):
                raise DriveFull()
            self.files[name] = content

        def delete(self, name):
            del self.files[name]

    keyring().prepare()
    monkeypatch.setattr(drives, "NodeDrive", MemoryDrive)
    monkeypatch.setattr(drives, "NodeClient", lambda address: None)
    return found


def cluster(*zones):
    """A node with two drives in each of these zones. Earlier drives are emptier."""
    for number, name in enumerate(zones):
        zone = Zone.objects.get_or_create(name=name)[0]
        node = Node.objects.create(
            id=uuid4(), name=f"node-{number}", zone=zone, address=f"http://host:{number}"
        )
        for index in range(2):
            free_bytes = 100 - 2 * number - index
            Drive.objects.create(
                uuid=uuid4(), node=node, path=f"{number}/{index}", free_bytes=free_bytes
            )


def holders(disks):
    held = [drive for drive, files in disks.items() if NAME in files]
    return sorted(Drive.objects.filter(uuid__in=held).values_list("path", flat=True))


def listed():
    destination = drives.ClusterDrives()
    destination.names()
    return destination


@pytest.mark.parametrize(
    ("zones", "expected"), [("aab", ["0/0", "2/0"]), ("aa", ["0/0", "1/0"]), ("a", ["0/0", "0/1"])]
)
def test_two_copies_are_as_far_apart_as_possible(disks, zones, expected):
    cluster(*zones)

    listed().write(NAME, b"content")

    assert (holders(disks), listed().replicate(lambda: None)) == (expected, 0)


@pytest.mark.parametrize("change", [{"state": "gone"}, {"state": "draining", "draining": True}])
def test_a_copy_on_a_drive_that_leaves_is_replaced(disks, change):
    cluster("a", "b")
    listed().write(NAME, b"content")
    Drive.objects.filter(path="1/0").update(**change)

    assert listed().replicate(lambda: None) == 0
    assert "1/1" in holders(disks)


def test_a_corrupt_copy_is_replaced_after_a_read(disks):
    cluster("a", "b")
    listed().write(NAME, b"content")
    first, second = (files for files in disks.values() if NAME in files)
    second[NAME] = second[NAME][:-1]
    destination = listed()

    assert destination.read(NAME) == b"content"
    assert (destination.replicate(lambda: None), second) == (0, first)


def test_a_full_zone_degrades_the_file_and_one_copy_is_not_enough(disks):
    cluster("a", "b")
    disks |= {drive.uuid: () for drive in Drive.objects.filter(path__startswith="1/")}
    listed().write(NAME, b"content")
    assert (holders(disks), listed().replicate(lambda: None)) == (["0/0", "0/1"], 1)

    disks[Drive.objects.get(path="0/1").uuid] = ()
    with pytest.raises(BackupError, match="DriveFull"):
        listed().write("base-2.bak", b"content")
