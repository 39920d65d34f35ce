"""The status of the cluster as a page for people. Pure: from `cluster.status()` to text."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from objstore_core.base.wording import counted
from objstore_core.django_helpers.commands import table
from storage_nodes.cluster import copy_holds, lost_data
from storage_nodes.volumes import failure_domains

_FULL = "The store is full: uploads fail with 507. Delete objects or add drives."


def status_page(
    found: dict[str, Any],
    service: Sequence[str] = (),
    tables: Sequence[tuple[str, list[dict[str, Any]]]] = (),
) -> str:
    """The page, with the lines and tables that higher layers have about the service."""
    is_down = found["segments"]["out_of_reach"] or any(
        one["state"] == "gone" for one in found["drives"]
    )
    stored = [problem for problem, _ in unreadable_data(found, are_drives_down=bool(is_down))]
    stored = stored or _stored(found["segments"], found["stored"])
    service = [*service, ""] if service else []
    lines = [
        f"Cluster {found['cluster']}",
        "",
        *([_FULL] if found["full"] else []),
        *([found["collection"]["reason"]] if found["collection"]["held"] else []),
        *map(copy_holds.describe, found["collection"].get("copy_holds", ())),
        # Unreadable data is more urgent than anything about the service.
        *(stored + service if found["segments"]["unreadable"] else service + stored),
        journal_line(found["stored"]["journal"]),
        *_promise(found),
        *_contents(found),
        *_feed(found["feed"]),
    ]
    for title, rows in (
        *tables,
        ("Losses survived, by policy", _policies(found)),
        ("Drive groups", [_readable(group) for group in found["groups"]]),
        ("Zones", [_readable(zone) for zone in found["zones"]]),
        ("Nodes", found["nodes"]),
        ("Drives", [drive_row(drive) for drive in found["drives"]]),
    ):
        lines += ["", title, table(rows)]
    return "\n".join(lines)


def drive_row(drive: dict[str, Any]) -> dict[str, Any]:
    """One drive's line in a table."""
    if drive["drained_at"] and drive["state"] == "draining":
        drive = drive | {"reason": "Drained: it can be removed."}
    return _readable(_without(drive, "uuid", "trash_bytes", "drained_at"))


def _stored(segments: dict[str, Any], stored: dict[str, Any]) -> list[str]:
    """What the data there are still bear; those of the last moments are told of by the promise."""
    spare, tolerance = segments["spare_drives"], stored["tolerance"]
    if spare is None and any(not level["segments"] for level in stored["levels"]):
        spare = tolerance["drives"]  # of MinIO's files
    if spare is None:
        return []
    drives, nodes, zones = (max(0, tolerance[name] or 0) for name in ("drives", "nodes", "zones"))
    return [
        f"Existing data survives the loss of {counted(min(spare, drives), 'more drive')},"
        f" {counted(nodes, 'node')} or {counted(zones, 'zone')}."
    ]


def journal_line(journal: dict[str, Any]) -> str:
    """After which losses the database can be rebuilt."""
    if journal["drives"] is None:
        return "The database cannot be rebuilt from the drives yet: the journal has no snapshot."
    if journal["drives"] < 0:
        return "The database cannot be rebuilt from the drives: a journal file has no copy left."
    return (
        f"The database can be rebuilt from the journal after the loss of"
        f" {counted(journal['drives'], 'more drive')}, {counted(journal['nodes'], 'node')} or"
        f" {counted(journal['zones'], 'zone')}."
    )


def space_line(space: dict[str, Any]) -> str:
    """What takes the space on the drives."""
    uses = ("live", "staged", "garbage", "trash")
    sizes = ", ".join(f"{size_text(space[f'{use}_bytes'])} {use}" for use in uses)
    if saved := space.get("saved_bytes"):
        sizes += f"; compression saves {size_text(saved)}"
    return f"On the drives{' (estimated)' if space['estimated'] else ''}: {sizes}."


def _promise(found: dict[str, Any]) -> list[str]:
    promise = found["tolerance"]
    losses = [
        counted(promise["drives"], "drive"),
        counted(promise["nodes"], "node"),
        counted(promise["zones"], "zone"),
        counted(promise["disks"], "physical disk"),
    ]
    is_uncertain = found.get("unknown_disks") and found["capacity"]["disks"] > 1
    fresh = counted(promise["until_coded"], "drive")
    return [
        f"Data written now ({promise['policy']}) survives the loss of {', '.join(losses[:-1])}",
        f"or {losses[-1]}.",
        promise["reason"],
        *([failure_domains.UNKNOWN_DISKS] if is_uncertain else []),
        f"Until they are coded, small objects survive the loss of {fresh}."
        if promise["policy"].startswith("ec-")
        else f"When a write is acknowledged, it survives the loss of {fresh}.",
        found["metadata"]["reason"],
    ]


def _policies(found: dict[str, Any]) -> list[dict[str, Any]]:
    """A line each; a reason only where it is another than the one already given."""
    told = found["tolerance"]["reason"]
    return [
        {**_without(one, "needed"), "reason": "" if one["reason"] in told else one["reason"]}
        for one in found["policies"]
    ]


def _contents(found: dict[str, Any]) -> list[str]:
    capacity, segments = found["capacity"], found["segments"]
    count = sum(one["count"] for one in segments["states"].values())
    disks = failure_domains.count_text(capacity["disks"], found.get("unknown_disks", 0))
    silent = segments["out_of_reach"]
    lines = [
        f"{disks} of {size_text(capacity['size_bytes'])},"
        f" {size_text(capacity['free_bytes'])} free above the reserve.",
        f"{counted(count, 'segment')}, {segments['degraded']} degraded"
        + (f", {silent} of them with shards on a node that is down." if silent else "."),
        space_line(found["space"]),
        "Scrub: {verified} of {segments} segments verified, {overdue} overdue,"
        " {inconsistent} inconsistent.".format(**found["scrub"]),
    ]
    if found["surveyed_at"]:
        at = datetime.fromisoformat(found["surveyed_at"]).astimezone(UTC)
        lines.append(f"These totals are from the survey at {at:%H:%M} UTC; --scan counts them now.")
    if not found["observed"]["fresh"]:
        lines.append("Node states below may be outdated. Check that the dispatcher is running.")
    return lines


def _feed(feed: dict[str, Any]) -> list[str]:
    lines = [f"The journal is {feed['journal_lag_s']:.0f} s behind the database."]
    if blocker := feed["blocker"]:
        holder = f"process {blocker['pid']}" if blocker["pid"] else "prepared"
        lines.append(
            f"PostgreSQL transaction {blocker['xid']} ({holder}, {blocker['application']!r}, user"
            f" {blocker['user']}) has blocked the journal and the change feed for"
            f" {blocker['blocked_s']:.0f} s. Commit it or roll it back."
        )
    if feed["consumers"]:
        lines += ["", "Change feed consumers", table(feed["consumers"])]
    return lines


def _readable(row: dict[str, Any]) -> dict[str, Any]:
    """Bytes as sizes."""
    return {
        name.removesuffix("_bytes"): size_text(value) if name.endswith("_bytes") else value
        for name, value in row.items()
    }


def _without(row: dict[str, Any], *names: str) -> dict[str, Any]:
    return {name: value for name, value in row.items() if name not in names}


def size_text(count: int) -> str:
    """Bytes as people read them."""
    size = float(count)
    for unit in ("B", "KiB", "MiB", "GiB", "TiB"):
        if size < 1024:
            return f"{size:.4g} {unit}"
        size /= 1024
    return f"{size:.4g} PiB"


def unreadable_data(found: dict[str, Any], *, are_drives_down: bool) -> list[tuple[str, str]]:
    """The problems and remedies for the lost objects and other unreadable segments of a status."""
    lost = found.get("lost", {"segments": 0})
    problems = [lost_data.advice(lost)] if lost["segments"] else []
    if count := found["segments"]["unreadable"] - lost["segments"]:
        problems.append(unreadable_advice(count, are_drives_down=are_drives_down))
    return problems


def unreadable_advice(count: int, *, are_drives_down: bool) -> tuple[str, str]:
    """Why that many segments cannot be read, and what to do."""
    start, names = f"{counted(count, 'segment')} cannot be read", "`objstore durability what-if`"
    if are_drives_down:
        return (
            f"{start} now: too many drives are down.",
            f"Bring them back. {names} names the objects.",
        )
    return (
        f"{start}: all drives are up, but the files are missing or damaged.",
        "Run `objstore cluster verify` to find out which objects are affected.",
    )
