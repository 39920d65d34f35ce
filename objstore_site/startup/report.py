"""The facts and the plan of a start in words, for `objstore doctor`."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime

from objstore_site.startup.facts import DriveFacts, DriveState, Facts, LiveCopy, Server
from objstore_site.startup.planning import StartPlan
from storage_nodes.volumes import probe

_STATES = {
    DriveState.PRESENT: "It is present.",
    DriveState.OTHER_STORE: "It holds a drive of another store.",
    DriveState.EMPTY_DISK: "It is on an empty disk.",
    DriveState.ABSENT: "It holds no drive.",
    DriveState.NOT_NAMED: "This start does not use that path.",
}


def describe_facts(facts: Facts) -> Iterator[tuple[str, str]]:
    """Each subject, with what was found."""
    yield "home", f"{facts.home.path}: {_home(facts)}"
    for volume in dict.fromkeys(facts.volumes.values()):
        yield "volume", f"{volume.text}; identity {volume.identity or 'unknown'}."
    for drive in facts.drives:
        yield "drive", f"{drive.path}: {describe_drive(drive)}"
    for file in facts.damaged_files:
        yield "file", f"{file}: It is damaged or missing."
    places = {"in the home": facts.keys.are_in_home, "on the drives": facts.keys.are_on_drives}
    where = " and ".join(place for place, has_keys in places.items() if has_keys)
    yield "keys", f"They are {where}." if where else "None were found."
    yield "database", _database(facts)
    if missing := facts.database.capabilities.missing:
        yield "database", f"Its volume does not support {', '.join(missing)}."
    last = facts.clock.last_write
    written = f" The store last wrote at {_time(last)}." if last else ""
    yield "clock", f"It is {_time(facts.clock.now)}.{written}"


def describe_plan(plan: StartPlan) -> Iterator[str]:
    """What the start would do, in order."""
    if plan.refusal:
        yield f"Refuse. {plan.refusal.message}"
    yield from (step.value for step in plan.steps)
    yield from (f"Leave out the drive at {drive.path}." for drive in plan.missing)
    yield from (f"Print this: {remark}" for remark in plan.remarks)


def describe_drive(drive: DriveFacts) -> str:
    """One sentence about what a drive's path leads to."""
    if drive.state is DriveState.FAILING:
        return f"{probe.describe(drive.error_number)}."
    if drive.state is DriveState.UNMOUNTED:
        return f"Its disk is not mounted at {drive.unmounted_at}."
    return _STATES[drive.state]


def _home(facts: Facts) -> str:
    home = facts.home
    if home.copy:
        return f"It is a copy of {home.copy.original}."
    if home.moved_from:
        return f"It was moved from {home.moved_from}."
    if facts.keys.are_in_home:
        return "It belongs to a cluster." if home.is_cluster_member else "It holds a store."
    if home.unmounted_at:
        return f"Its disk is not mounted at {home.unmounted_at}."
    return "It is lost or incomplete." if facts.recorded else "It holds no store yet."


def _database(facts: Facts) -> str:
    database = facts.database
    if database.server is not Server.EMBEDDED:
        return "It is external." if database.server is Server.EXTERNAL else "The cluster runs it."
    if database.damage:
        return f"It is damaged. {database.damage}"
    if not database.exists:
        return "The embedded database is missing."
    if database.live_copy is not LiveCopy.NO:
        return "It is embedded, and was copied while it ran."
    return "It is embedded. Its contents are checked when it starts."


def _time(timestamp: float) -> str:
    return f"{datetime.fromtimestamp(timestamp, UTC):%Y-%m-%d %H:%M:%S} UTC"
