"""Placement, capacity and reports when file systems share disks."""

from uuid import UUID

import pytest

from objstore_site.hosts.durability import UnknownDisk, describe_durability
from storage_nodes.cluster import status
from storage_nodes.cluster.inventory import drive_views
from storage_nodes.cluster.tolerance import tolerance
from storage_nodes.policy import policy
from storage_nodes.volumes.failure_domains import UNKNOWN_DISKS, count_text


def drives(volumes):
    """A drive of 100 bytes for each device and its disks, all on one node."""
    node = (UUID(int=1), 1, "http://host:1", None, "boot", "up")
    return drive_views(
        (number, UUID(int=number), "active", 1.0, 100, 100, device, *node, "default", 0, disks)
        for number, (device, disks) in enumerate(volumes, 1)
    )


@pytest.mark.parametrize(
    ("volumes", "size_bytes", "text"),
    [
        ([(1, ["sda"]), (1, ["sda"])], 100, "1 physical disk"),
        ([(1, ["sda"]), (2, ["sda"])], 200, "1 physical disk"),
        ([(1, ["sda"]), (1, None)], 100, "1 physical disk"),
        ([(1, []), (2, None)], 200, "2 file systems (physical disks unknown)"),
        (
            [(1, ["sda"]), (2, [])],
            200,
            "1 physical disk and 1 file system (physical disks unknown)",
        ),
    ],
)
def test_each_disk_and_each_file_system_counts_once(volumes, size_bytes, text):
    capacity = status._capacity(drives(volumes))

    assert capacity["size_bytes"] == size_bytes
    assert count_text(capacity["disks"], status._unknown_disks(drives(volumes))) == text


def test_shards_are_spread_over_disks_before_partitions():
    partitions = drives((number, [f"sd{number % 3}"]) for number in range(12))

    assert tolerance(partitions, policy("ec-4-2")).disks == 1


def test_the_banner_says_when_disks_are_unknown():
    assert UNKNOWN_DISKS in describe_durability(policy("ec-2-1"), [1, 2, UnknownDisk(3)])
    assert UNKNOWN_DISKS not in describe_durability(policy("ec-2-1"), [1, 2, 3])
