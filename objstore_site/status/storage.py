"""Interprets the document of `cluster status`. No function here does I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

from objstore_core.base.wording import counted
from objstore_core.jobs import instance
from objstore_core.jobs.trusted_clock import ExpiryHold
from objstore_features.health.problems import level_of
from objstore_site.status.report import Problem, Report, State
from storage_nodes.cluster import replacement
from storage_nodes.cluster.holds import Hold
from storage_nodes.cluster.status_text import journal_line, unreadable_data

_MAX_JOURNAL_LAG_S = 300
_MIN_FREE = 0.1
_SEE_DRIVES = "`objstore drive list` shows each drive's state and the reason."
_SEE_CLUSTER = "See `objstore cluster status`."
_REDUNDANCY = "`objstore doctor` says what is missing."
_SEE_JOURNAL = "See `objstore jobs list --family journal`."


def add_storage(
    report: Report, cluster: dict[str, Any], serving: dict[str, Collection[str]]
) -> None:
    """`serving` has the UUIDs of the working drives of each node that has just answered."""
    drives = [one for one in cluster["drives"] if one["state"] != "removed"]
    nodes = {one["node"] for one in drives}
    down = [
        one
        for one in drives
        if one["state"] in ("gone", "fenced") or one["uuid"] not in serving.get(one["node"], ())
    ]
    silent = sorted(nodes - serving.keys())
    report.nodes = {"up": len(nodes) - len(silent), "total": len(nodes)}
    report.drives = {"up": len(drives) - len(down), "total": len(drives)}
    report.capacity = cluster["capacity"]
    report.unknown_disks = cluster.get("unknown_disks", 0)
    report.database_standbys = cluster["metadata"]["synchronous_standbys"]
    if cluster["observed"].get("asleep"):
        report.asleep_since = cluster["observed"]["last_seen"].isoformat(timespec="seconds")
    if len(down) == len(drives):
        report.problems.append(
            Problem(State.UNAVAILABLE, "No drive is in service.", _SEE_DRIVES, "no-drives")
        )
    for name in silent:
        text = f"No answer from {name}."
        report.problems.append(
            Problem(State.DEGRADED, text, "Run `objstore doctor` for details.", "node-down", name)
        )
    for one in (one for one in down if one["node"] in serving):
        advice = replacement.advice(one["id"], one["path"], one["state"], one["reason"])
        report.problems.append(Problem(State.DEGRADED, *advice, "drive-down", str(one["id"])))
    is_away = any(one["state"] != "fenced" for one in down)
    for index, advice in enumerate(unreadable_data(cluster, are_drives_down=is_away)):
        is_lost = not index and cluster.get("lost", {}).get("segments")
        code = "data-lost" if is_lost else "data-unreadable"
        report.problems.append(Problem(State.UNAVAILABLE, *advice, code))
    report.problems += [*_outages(cluster), *_degradation(cluster)]

    # The tolerance is computed from the database, and is too high until that knows of a failure.
    known_down = {one["name"] for one in cluster["nodes"] if one["state"] == "down"}
    if all(one["state"] in ("gone", "fenced") or one["node"] in known_down for one in down):
        report.survives = _survives(cluster)
    report.problems += [*_risks(cluster, is_complete=not down), *_space(cluster)]


def _shares_disks(cluster: dict[str, Any]) -> bool:
    present = sum(one["state"] not in ("gone", "removed") for one in cluster["drives"])
    return bool(cluster["capacity"]["disks"] < present)


def _survives(cluster: dict[str, Any]) -> dict[str, int]:
    """The lower of what new data and stored data survive."""
    new = cluster["policies"][0]
    # Not the overall tolerance: that includes the journal, which is reported on its own.
    # So are MinIO's files, whose level has no segments.
    stored = [one["drives"] for one in cluster["stored"]["levels"] if one.get("segments") != 0]
    stored.append(cluster["segments"]["spare_drives"])
    drives = max(0, min([new["drives"], *(one for one in stored if one is not None)]))
    # Stored data is only measured in drives. Each that it lacks is taken to cost a whole disk.
    return {"drives": drives, "disks": max(0, new["disks"] - (new["drives"] - drives))}


def _outages(cluster: dict[str, Any]) -> Iterator[Problem]:
    if cluster["full"]:
        yield Problem(
            State.UNAVAILABLE, "The store is full.", "Delete objects or add drives.", "store-full"
        )
    if cluster["metadata"]["writes_blocked"]:
        yield Problem(
            State.UNAVAILABLE, cluster["metadata"]["reason"], "Start a standby.", "writes-blocked"
        )


def _degradation(cluster: dict[str, Any]) -> Iterator[Problem]:
    collection = cluster["collection"]
    hold = Hold(
        collection["drives_ahead"],
        collection["drives_unverified"],
        collection["refuses_requests"],
        collection.get("damage", ""),
        collection.get("awaited_members", ()),
        collection.get("drives_unmergeable", ()),
    )
    if hold.refuses_requests:
        yield Problem(State.UNAVAILABLE, hold.problem, hold.fix, "collection-held")
    elif hold:
        code = "collection-held" if hold.is_critical else "drives-unverified"
        yield Problem(level_of(hold.is_critical), hold.problem, hold.fix, code)
    for copy in collection.get("copy_holds", ()):
        if copy["is_space_low"]:
            text = "A drive is nearly full, and no space is freed while files are held for a copy."
            fix = f"Let the copy finish, or run `objstore backup release {copy['id']}`."
            yield Problem(State.WARNING, text, fix, "hold-fills-disk")
    if count := cluster["segments"]["degraded"]:
        text = f"Shards are missing or damaged in {counted(count, 'segment')}."
        yield Problem(
            State.DEGRADED, text, "See `objstore jobs list --family repair`.", "segments-degraded"
        )
    if count := cluster["scrub"]["inconsistent"]:
        text = f"The scrub found {counted(count, 'inconsistent segment')}."
        yield Problem(
            State.DEGRADED, text, "Run `objstore cluster verify`.", "segments-inconsistent"
        )
    if not cluster["observed"]["fresh"]:
        yield Problem(
            State.DEGRADED,
            "Node health is stale.",
            "Check that a dispatcher is running.",
            "nodes-unobserved",
        )
    if (lag_s := cluster["feed"]["journal_lag_s"]) > _MAX_JOURNAL_LAG_S:
        text = f"The journal is {lag_s:.0f} s behind the database."
        yield Problem(State.DEGRADED, text, _SEE_CLUSTER, "journal-behind")
    journal = cluster["stored"]["journal"]
    if journal["drives"] is None or journal["drives"] < 0:
        level = State.WARNING if journal["drives"] is None else State.DEGRADED
        yield Problem(level, journal_line(journal), _SEE_JOURNAL, "journal-unreadable")


def _risks(cluster: dict[str, Any], *, is_complete: bool) -> Iterator[Problem]:
    if hold := ExpiryHold(**cluster["clock"]):
        yield Problem(State.WARNING, hold.problem, hold.fix, "clock")
    if waiting := instance.OwnershipHold(**cluster["ownership"]):
        yield Problem(State.WARNING, waiting.problem, instance.FIX, "copy")
    # An acknowledgement ends when the number of disks changes.
    layout = str(cluster["capacity"]["disks"])
    if _shares_disks(cluster):
        disks = counted(cluster["capacity"]["disks"], "physical disk")
        text = f"The drives share {disks}, and drives on the same disk fail together."
        yield Problem(
            State.WARNING,
            text,
            "Give each drive its own disk for data that matters.",
            "shared-disks",
            layout,
        )
    if is_complete and not _survives(cluster)["drives"]:
        yield Problem(
            State.WARNING,
            "Some data has no redundancy, so losing one drive loses it.",
            _REDUNDANCY,
            "no-redundancy",
            layout,
        )
    if count := cluster["scrub"].get("overdue"):
        text = f"Scrubbing is overdue for {counted(count, 'segment')}."
        yield Problem(State.WARNING, text, "Run `objstore jobs run scrub`.", "scrub-overdue")
    for one in cluster["drives"]:
        if one.get("drained_at") and one["state"] != "removed":
            number = str(one["id"])
            fix = f"Run `objstore drive remove {number}`."
            yield Problem(
                State.WARNING, f"Drive {number} is drained.", fix, "drive-drained", number
            )


def _space(cluster: dict[str, Any]) -> Iterator[Problem]:
    low = [
        one["path"]
        for one in cluster["drives"]
        if one["state"] == "active"
        and one["free_bytes"] + one["trash_bytes"] < _MIN_FREE * one["size_bytes"]
    ]
    if low:
        named = ", ".join(low[:3]) + (" and others" if low[3:] else "")
        text = f"Less than {_MIN_FREE:.0%} is free on {counted(len(low), 'drive')}: {named}."
        yield Problem(State.WARNING, text, "Reclaim space or add drives.", "disk-low")
    full_groups = {group["name"] for group in cluster["groups"] if group["full"]}
    for one in () if cluster["full"] else cluster["drives"]:
        has_room = one["free_bytes"] + one["trash_bytes"] or not one["size_bytes"]
        if one["state"] == "active" and not has_room and one["group"] not in full_groups:
            text = f"Drive {one['id']} at {one['path']} is full, so new data goes to fewer drives."
            yield Problem(
                State.WARNING,
                text,
                "`objstore cluster space` shows what fills it.",
                "drive-full",
                str(one["id"]),
            )
    for group in cluster["groups"]:
        if group["full"] and not cluster["full"]:
            text = f"The drive group {group['name']} is full."
            yield Problem(
                State.WARNING, text, "Add drives to it.", "drive-full", f"group/{group['name']}"
            )
