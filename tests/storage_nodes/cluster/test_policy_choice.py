"""The automatic default survives the loss of a host wherever the drives allow it."""

from itertools import product
from uuid import UUID

import pytest

from storage_nodes.cluster.inventory import DriveView
from storage_nodes.cluster.policy_choice import Protection, best_for, protection
from storage_nodes.policy import policy


def drives_of(*counts, zone=lambda host: host, address=lambda host: f"10.0.0.{host}"):
    hosts = [host for host, count in enumerate(counts) for _ in range(count)]
    return [
        DriveView(
            id=number,
            uuid=UUID(int=number),
            state="active",
            weight=1.0,
            size_bytes=1 << 40,
            free_bytes=1 << 40,
            device=number,
            node=UUID(int=host),
            zone=zone(host),
            address=f"http://{address(host)}:9101",
            socket=None,
            host="",
            node_state="up",
            group="default",
            trash_bytes=0,
        )
        for number, host in enumerate(hosts, 1)
    ]


@pytest.mark.parametrize(
    ("counts", "expected"),
    [
        ((1,), "rep-1"),
        ((9,), "ec-6-3"),
        ((12,), "ec-6-3"),
        ((1, 1), "rep-2"),
        ((1, 1, 1), "rep-3"),
        ((2, 2, 2), "ec-4-2"),
        ((3, 3), "ec-3-3"),
        ((4, 4), "ec-3-3"),
        ((3, 3, 3), "ec-6-3"),
        ((4, 4, 4), "ec-6-3"),
        ((1, 3, 4), "ec-4-3"),
        ((9, 1), "rep-3"),
    ],
)
def test_the_choice_for_common_clusters(counts, expected):
    assert best_for(drives_of(*counts)).name == expected


def test_every_small_cluster_of_several_hosts_survives_one():
    for counts in [*product((1, 2, 5), repeat=2), *product((1, 4), repeat=3)]:
        drives = drives_of(*counts)
        chosen = best_for(drives)
        assert chosen.width <= len(drives), counts
        assert protection(drives, chosen).hosts >= 1, counts


def test_hosts_in_one_zone_are_told_apart_by_address():
    assert best_for(drives_of(4, 4, zone=lambda host: 0)).name == "ec-3-3"


def test_nodes_at_one_address_and_in_one_zone_are_one_host():
    same = {"zone": lambda host: host // 3, "address": lambda host: f"10.0.0.{host // 3}"}
    drives = drives_of(4, 4, 4, 4, **same)

    assert protection(drives, policy("ec-6-3")).hosts == 0
    assert protection(drives, best_for(drives)).hosts == 1


@pytest.mark.parametrize(
    ("one", "other", "exceeds"),
    [
        ((2, 2, 2), (0, 0, 0), True),
        ((1, 1, 2), (0, 0, 3), True),
        ((1, 1, 3), (1, 1, 2), True),
        ((1, 1, 3), (2, 2, 2), False),
        ((2, 2, 2), (1, 1, 3), False),
        ((1, 1, 3), (1, 1, 3), False),
    ],
)
def test_more_protection_means_a_host_is_survived_or_nothing_is_given_up(one, other, exceeds):
    assert Protection(*one).exceeds(Protection(*other)) == exceeds


def test_a_host_with_three_nodes_gets_no_more_shards_than_the_others_in_its_zone():
    drives = drives_of(
        4, 4, 4, 4, 4, zone=lambda node: 0, address=lambda node: f"10.0.0.{max(node, 2)}"
    )

    assert protection(drives, policy("ec-6-3")).hosts == 1
