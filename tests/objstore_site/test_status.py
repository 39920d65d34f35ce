"""What `objstore status` concludes from the state of nodes, drives and data."""

from datetime import UTC, datetime

import pytest

from objstore_site.status.report import Report
from objstore_site.status.storage import add_storage

SERVING = {name: {name} for name in "abc"}


@pytest.fixture
def cluster():
    """Three healthy nodes, each with one drive on its own disk."""
    room = {"size_bytes": 1 << 40, "free_bytes": 1 << 38, "trash_bytes": 0, "group": "default"}
    return {
        "policies": [{"drives": 2, "disks": 2}],
        "metadata": {
            "synchronous_standbys": 1,
            "writes_blocked": False,
            "reason": "No standby confirms.",
        },
        "clock": {"jump_s": 0, "wait_s": 0},
        "ownership": {"reason": "", "waiting": []},
        "collection": {"drives_ahead": [], "drives_unverified": [], "refuses_requests": False},
        "feed": {"journal_lag_s": 0.0},
        "full": False,
        "capacity": {"disks": 3, "size_bytes": 3 << 40, "free_bytes": 1 << 40},
        "segments": {"degraded": 0, "unreadable": 0, "spare_drives": 2},
        "stored": {"levels": [{"drives": 2}], "journal": {"drives": 2}},
        "scrub": {"inconsistent": 0},
        "observed": {"fresh": True},
        "groups": [],
        "nodes": [{"name": name, "state": "up"} for name in SERVING],
        "drives": [
            {"id": name, "uuid": name, "node": name, "state": "active"} | room for name in SERVING
        ],
    }


def report_of(cluster, serving=SERVING):
    report = Report(home="/srv/objstore")
    add_storage(report, cluster, serving)
    return report


@pytest.mark.parametrize(
    ("part", "change", "state", "exit_status", "text"),
    [
        ("segments", {}, "healthy", 0, "survives the loss of 2 physical disks"),
        ("capacity", {"disks": 1}, "warning", 0, "share 1 physical disk"),
        ("segments", {"spare_drives": 0}, "warning", 0, "one physical disk can lose data"),
        ("segments", {"degraded": 2, "spare_drives": 1}, "degraded", 3, "of 1 physical disk."),
        ("metadata", {"synchronous_standbys": 0}, "healthy", 0, "depends on its own disk"),
        ("stored", {"journal": {"drives": None}}, "warning", 0, "loss of 2 physical disks"),
        ("stored", {"levels": [{"drives": 0, "segments": 1}]}, "warning", 0, "no redundancy"),
        ("stored", {"levels": [{"drives": 0, "segments": 0}]}, "healthy", 0, "of 2 physical disks"),
        ("observed", {"fresh": False}, "degraded", 3, "dispatcher"),
        (
            "observed",
            {"asleep": True, "last_seen": datetime(2026, 1, 2, tzinfo=UTC)},
            "healthy",
            0,
            "last tested at 2026-01-02",
        ),
        ("feed", {"journal_lag_s": 900}, "degraded", 3, "900 s behind"),
        ("clock", {"jump_s": 259_200, "wait_s": 600}, "warning", 0, "clock skipped 3 days"),
        ("ownership", {"waiting": ["CDN purges"]}, "warning", 0, "waits: CDN purges"),
        ("collection", {"drives_ahead": [2]}, "degraded", 3, "objstore reconcile"),
        (
            "collection",
            {"drives_ahead": [2], "refuses_requests": True},
            "unavailable",
            4,
            "objstore reconcile",
        ),
        (
            "collection",
            {"copy_holds": [{"id": "7", "is_space_low": True}]},
            "warning",
            0,
            "release 7",
        ),
        ("collection", {"drives_unverified": [2]}, "warning", 0, "could not see 1 drive"),
        ("collection", {"awaited_members": ["store2"]}, "warning", 0, "started without store2"),
        ("collection", {"drives_ahead": [2], "drives_unmergeable": [2]}, "degraded", 3, "older"),
        ("stored", {"journal": {"drives": -1}}, "degraded", 3, "cannot be rebuilt"),
        ("segments", {"degraded": 1, "unreadable": 1}, "unavailable", 4, "cannot be read"),
        ("metadata", {"writes_blocked": True}, "unavailable", 4, "No standby"),
    ],
)
def test_the_worst_problem_decides_the_state(cluster, part, change, state, exit_status, text):
    cluster[part] |= change

    report = report_of(cluster)

    assert (report.state, report.exit_status) == (state, exit_status)
    assert text in report.to_text()


def test_no_redundancy_is_promised_until_the_database_knows_of_a_silent_node(cluster):
    report = report_of(cluster, {"a": {"a"}, "b": {"b"}})

    assert (report.state, report.nodes, report.survives) == (
        "degraded",
        {"up": 2, "total": 3},
        None,
    )


def test_a_node_whose_drives_were_removed_is_not_missed(cluster):
    cluster["drives"][2]["state"] = "removed"

    assert report_of(cluster, {"a": {"a"}, "b": {"b"}}).state == "healthy"


@pytest.mark.parametrize(("trash_bytes", "is_full"), [(0, True), (1 << 30, False)])
def test_one_full_drive_is_named_unless_its_trash_makes_room(cluster, trash_bytes, is_full):
    cluster["drives"][0] |= {"free_bytes": 0, "trash_bytes": trash_bytes, "path": "/mnt/disk1"}

    assert ("/mnt/disk1 is full" in str(report_of(cluster).problems)) == is_full
