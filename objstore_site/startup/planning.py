"""Turns the facts of a start into its plan. `decide` is pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum

from objstore_core.base.clock_jumps import TOLERANCE_S
from objstore_core.base.wording import counted
from objstore_site.startup import refusals
from objstore_site.startup.facts import Comparison, DriveFacts, DriveState, Facts, LiveCopy, Server
from objstore_site.startup.refusals import Refusal
from storage_nodes.volumes import system_disk


class Step(Enum):
    """What a start can do, in order. `objstore doctor` prints the values."""

    MARK_COPY = "Mark this store as a copy, which leaves the original's tiers and backups alone."
    RECORD_LAYOUT = "Correct the home's list of drives."
    RENEW_FILES = "Renew the damaged identities of drives, and the home's damaged markers."
    REPAIR_FILES = "Restore the modes and empty directories that a file copy may have lost."
    MARK_LIVE_COPY = "Record that the database was copied while it ran."
    JOIN_CLUSTER = "Start this host's share of the cluster's servers, and wait for the primary."
    START_SERVERS = "Start the embedded servers, if any."
    FETCH_KEYS = "Take any keys that the home lacks from the drives, with the store's secret."
    CHECK_PAGES = "Check the database's pages and commit log, and rebuild any damaged index."
    MIGRATE = "Create or migrate the schema."
    CHECK_ROWS = "Compare the database's rows with the journal, if it is small."
    COMPARE = "Compare the database with the drives, and plan a rebuild or a merge if needed."
    REBUILD = "Rebuild the missing database from the drives."
    REPLACE_DAMAGED = "Set the damaged database aside, and rebuild it from the drives."
    REPLACE_LIVE_COPY = "Journal the copied database's last changes, and rebuild it."
    MERGE = "Merge what the drives have into the database, unless it was rebuilt."
    REGISTER = "Register this host's nodes, and format its new drives."
    MATCH_DRIVES = "Look up each drive in the database, and name those that are missing."
    TAKE_BACK_DRIVES = "Take back the drives that were replaced and have returned."
    REPLACE_DRIVES = "Put a new drive on each empty disk that stands in for a lost one."
    PROVISION = "Apply the settings, and create the root key and the admin if they are missing."
    SAVE = "Record the store's location, and update the copies of its keys."
    AWAIT_HOSTS = "Wait until all listed hosts have joined the new cluster."
    FINISH_FOUNDING = "Choose the default storage policy for the drives of all hosts."
    DECLARE = "Take in MinIO's volume, the default buckets and the declaration file, if any."
    WAIT_FOR_DRIVE = "Serve nothing until a drive appears, and then start again."


@dataclass(frozen=True, kw_only=True)
class StartPlan:
    """Either a refusal, or steps with their arguments."""

    refusal: Refusal | None = None
    steps: tuple[Step, ...] = ()
    replaced: tuple[DriveFacts, ...] = ()
    taken_back: tuple[DriveFacts, ...] = ()
    missing: tuple[DriveFacts, ...] = ()
    # In a file copy, a drive that was copied late knows of journal files that came too late.
    accepts_short_journal: bool = False
    remarks: tuple[str, ...] = ()


def decide(facts: Facts) -> StartPlan:
    """What to do, as far as the facts go. For a running store, how to follow its disks."""
    if not facts.home.is_running and (refusal := refusals.find(facts)):
        return StartPlan(refusal=refusal)
    lost = [one for one in facts.drives if one.was_used and one.state is not DriveState.PRESENT]
    replaced = _replaceable(facts, lost)
    taken_back = tuple(
        one for one in facts.drives if one.was_replaced and one.state is DriveState.PRESENT
    )
    steps = {Step.MATCH_DRIVES, Step.SAVE}
    if not facts.home.is_running:
        steps |= {*_home_steps(facts), *_database_steps(facts)}
    if facts.corrected_layout is not None:
        steps.add(Step.RECORD_LAYOUT)
    if facts.damaged_files:
        steps.add(Step.RENEW_FILES)
    if facts.keys.are_on_drives:
        steps.add(Step.FETCH_KEYS)
    if taken_back:
        steps.add(Step.TAKE_BACK_DRIVES)
    if replaced:
        steps.add(Step.REPLACE_DRIVES)
    return StartPlan(
        steps=tuple(step for step in Step if step in steps),
        replaced=replaced,
        taken_back=taken_back,
        missing=tuple(one for one in lost if one not in replaced),
        accepts_short_journal=facts.database.live_copy is LiveCopy.NEW
        or any(one.is_file_copy for one in facts.drives),
        remarks=tuple(_remarks(facts)),
    )


def _home_steps(facts: Facts) -> Iterator[Step]:
    if facts.home.copy:
        yield Step.MARK_COPY
    yield from (Step.REPAIR_FILES, Step.REGISTER, Step.PROVISION, Step.DECLARE)
    if facts.home.is_founding and facts.database.server is Server.CLUSTER:
        yield from (Step.AWAIT_HOSTS, Step.FINISH_FOUNDING)
    # Nothing could be read, and nothing would show that the database is current.
    if not (facts.present or facts.home.is_new or facts.has_other_hosts):
        yield Step.WAIT_FOR_DRIVE


def _database_steps(facts: Facts) -> Iterator[Step]:
    database = facts.database
    if database.damage:
        yield Step.REPLACE_DAMAGED
        return
    yield Step.JOIN_CLUSTER if database.server is Server.CLUSTER else Step.START_SERVERS
    yield Step.MIGRATE
    if _needs_check(facts):
        yield from (Step.CHECK_PAGES, Step.CHECK_ROWS)
    if database.unrepaired or not facts.recovers_by_itself:
        return
    if database.live_copy is LiveCopy.NEW:
        yield Step.MARK_LIVE_COPY  # starting the server removes the evidence
    if facts.present:
        if database.comparison is None:
            yield Step.COMPARE
        yield from _recovery_steps(facts)


def _needs_check(facts: Facts) -> bool:
    """A shared database is checked by a job, and a live copy is replaced in any case."""
    database = facts.database
    is_shared = facts.home.is_cluster_member or facts.has_other_hosts
    is_known = database.is_rebuilt or database.unrepaired or database.live_copy is LiveCopy.NEW
    return database.exists and facts.has_journal and not (is_shared or is_known)


def _recovery_steps(facts: Facts) -> Iterator[Step]:
    database, recorded = facts.database, facts.recorded
    is_embedded = database.server is Server.EMBEDDED
    is_wrong_server = is_embedded and recorded is not None and recorded.database_server
    if is_wrong_server or database.comparison is Comparison.HAS_OTHER_HOSTS:
        return
    if database.comparison is Comparison.EMPTY or not database.exists:
        # Without evidence that it was embedded, the store's real database may be elsewhere.
        if is_embedded and facts.has_journal and (recorded or database.has_predecessor):
            yield Step.REBUILD
        return
    if database.live_copy is not LiveCopy.NO:
        yield Step.REPLACE_LIVE_COPY
    if database.comparison is Comparison.DIFFERS or database.live_copy is LiveCopy.NEW:
        yield Step.MERGE


def _replaceable(facts: Facts, lost: list[DriveFacts]) -> tuple[DriveFacts, ...]:
    # If most disks are empty, the wrong volumes were mounted, and new data must not go there.
    total = len(facts.present) + len(lost) + facts.database.other_drives
    if 2 * len(lost) > total or facts.database.refuses_requests:
        return ()
    return tuple(one for one in lost if one.state is DriveState.EMPTY_DISK)


def _remarks(facts: Facts) -> Iterator[str]:
    if facts.home.copy:
        yield f"This store was copied from {facts.home.copy.original}."
    elif facts.home.moved_from:
        yield f"This store was moved from {facts.home.moved_from}."
    if warnings := [one.warning for one in facts.drives if one.warning]:
        yield system_disk.joined(warnings)
    for volume in dict.fromkeys(facts.volumes.values()):
        if volume.unsafe_options:
            yield f"Warning: {volume.unsafe_options_text} Remove them."
    if (behind_s := (facts.clock.last_write or 0) - facts.clock.now) > TOLERANCE_S:
        hours = counted(round(behind_s / 3600), "hour")
        yield f"Warning: the clock is {hours} behind the store's last write. Check the time."
