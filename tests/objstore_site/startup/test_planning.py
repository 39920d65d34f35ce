"""Every decision of a start, as a table of facts and plans. No disk or store is involved."""

from dataclasses import replace
from pathlib import Path

import pytest

from objstore_core.base.db.damage import DatabaseDamaged
from objstore_site.home.location import Location
from objstore_site.startup import report
from objstore_site.startup.execution import carry_out
from objstore_site.startup.facts import (
    ClockFacts,
    Comparison,
    CopyFacts,
    DatabaseFacts,
    DriveFacts,
    DriveState,
    Facts,
    HomeFacts,
    Invocation,
    KeyFacts,
    Layout,
    LiveCopy,
    Server,
)
from objstore_site.startup.planning import Step, decide
from objstore_site.system.complaint import Complaint
from storage_nodes.volumes.mounts import Position
from storage_nodes.volumes.volume import Capabilities

HOME, ORIGINAL = Path("/home"), Path("/original")
POSITION = Position("/home", "/", "/home")
DRIVES = {
    "ok": {"state": DriveState.PRESENT, "has_journal": True},
    "blank": {"state": DriveState.PRESENT},
    "returned": {"state": DriveState.PRESENT, "was_replaced": True},
    "shared": {"state": DriveState.PRESENT, "other_home": ORIGINAL},
    "copied": {"state": DriveState.PRESENT, "is_file_copy": True},
    "new": {"state": DriveState.EMPTY_DISK, "was_used": False},
    "empty": {"state": DriveState.EMPTY_DISK},
    "absent": {"state": DriveState.ABSENT},
    "failing": {"state": DriveState.FAILING, "error_number": 5},
    "unmounted": {"state": DriveState.UNMOUNTED, "unmounted_at": "/mnt"},
    "foreign": {"state": DriveState.OTHER_STORE},
    "new-foreign": {"state": DriveState.OTHER_STORE, "was_used": False},
}
ROUTINE = [
    Step.REPAIR_FILES, Step.START_SERVERS, Step.CHECK_PAGES, Step.MIGRATE, Step.CHECK_ROWS,
    Step.COMPARE, Step.REGISTER, Step.MATCH_DRIVES, Step.PROVISION, Step.SAVE, Step.DECLARE,
]  # fmt: skip
NO_KEYS = {"are_in_home": False}
KEYS_ON_DRIVES = NO_KEYS | {"are_on_drives": True, "has_secret": True}
NEW_HOME = {"home": {"is_new": True}, "exists": False, "is_private": False}
NEW_STORE = NEW_HOME | {"keys": NO_KEYS, "recorded": None}
CLUSTER = {"home": {"is_cluster_member": True}, "server": Server.CLUSTER}
FIXED_OWNER = Capabilities(owner_and_mode=False)
DIFFERS, EMPTY = Comparison.DIFFERS, Comparison.EMPTY


def store(drives="ok ok ok ok", *, home=(), keys=(), recorded=(), **database):
    """A healthy store, apart from the arguments."""
    found = [
        DriveFacts(path=Path(f"/disk{number}"), **DRIVES[kind])
        for number, kind in enumerate(drives.split())
    ]
    location = Location(home=POSITION, database=POSITION, **dict(recorded or ()))
    return Facts(
        invocation=Invocation(drives=tuple(one.path for one in found)),
        home=HomeFacts(path=HOME, **dict(home)),
        recorded=None if recorded is None else location,
        drives=tuple(found),
        keys=KeyFacts(**dict(keys)),
        database=DatabaseFacts(**database),
    )


def copy(**shared):
    return store(home={"copy": CopyFacts(original=ORIGINAL, **shared)})


# fmt: off
# The steps beyond the routine.
STARTS = {
    "an ordinary start": (store(), ""),
    "a first start": (store("new new", **NEW_STORE), ""),
    "a first start in one directory": (store("", **NEW_STORE), ""),
    "an interrupted first start": (store("blank", comparison=EMPTY, recorded=None), ""),
    "a copy": (copy(), "MARK_COPY"),
    "a move": (replace(store(), corrected_layout=Layout()), "RECORD_LAYOUT"),
    "a damaged identity": (
        replace(store(), damaged_files=(Path("/disk0/objstore.json"),)), "RENEW_FILES"),
    "a lost database": (store(exists=False), "REBUILD"),
    "an emptied database": (store(comparison=EMPTY), "REBUILD"),
    "a database moved away before any record": (
        store(exists=False, recorded=None, has_predecessor=True), "REBUILD"),
    "an empty database without a record": (store(comparison=EMPTY, recorded=None), ""),
    "a lost home": (store(keys=KEYS_ON_DRIVES, **NEW_HOME), "FETCH_KEYS REBUILD"),
    "the home's disk replaced": (
        store("empty ok", keys=KEYS_ON_DRIVES, **NEW_HOME), "FETCH_KEYS REBUILD REPLACE_DRIVES"),
    "a damaged database": (store(damage="bad"), "REPLACE_DAMAGED"),
    "a damaged copy": (store(damage="bad", live_copy=LiveCopy.NEW), "REPLACE_DAMAGED"),
    "a damaged one that had to stay": (store(unrepaired="full", comparison=DIFFERS), ""),
    "an outdated database": (store(comparison=DIFFERS), "MERGE"),
    "one that is to be served as it is": (store(comparison=DIFFERS, serves_outdated=True), ""),
    "a live copy": (store(live_copy=LiveCopy.NEW), "MARK_LIVE_COPY REPLACE_LIVE_COPY MERGE"),
    "a live copy that was merged": (store(live_copy=LiveCopy.MERGED), "REPLACE_LIVE_COPY"),
    "a live copy without drives": (
        store("unmounted", live_copy=LiveCopy.NEW), "MARK_LIVE_COPY WAIT_FOR_DRIVE"),
    "a live copy with other nodes": (
        store(live_copy=LiveCopy.MERGED, comparison=Comparison.HAS_OTHER_HOSTS), ""),
    "an outdated external database": (store(server=Server.EXTERNAL, comparison=DIFFERS), "MERGE"),
    "an empty external database": (store(server=Server.EXTERNAL, comparison=EMPTY), ""),
    "an embedded database left from before": (
        store(recorded={"database_server": "other"}, comparison=DIFFERS), ""),
    "a cluster's host": (store(comparison=DIFFERS, **CLUSTER), "JOIN_CLUSTER"),
    "a host whose peers have the drives": (store("absent", recorded={"has_other_hosts": True}), ""),
    "one new disk of four": (store("ok ok ok empty"), "REPLACE_DRIVES"),
    "three empty disks of four": (store("ok empty empty empty"), ""),
    "the same, with other hosts": (store("ok empty empty empty", other_drives=8), "REPLACE_DRIVES"),
    "a new disk while requests are refused": (store("ok empty", refuses_requests=True), ""),
    "an added disk": (store("ok new"), ""),
    "an unmounted disk": (store("ok unmounted"), ""),
    "an emptied directory": (store("ok absent"), ""),
    "a failing disk": (store("ok failing"), ""),
    "another store's disk at a known path": (store("ok foreign"), ""),
    "a replaced drive that returns": (store("ok returned"), "TAKE_BACK_DRIVES"),
    "no drive": (store("unmounted empty"), "WAIT_FOR_DRIVE"),
    "a share whose owner and mode suit PostgreSQL": (store(capabilities=FIXED_OWNER), ""),
    "a full volume": (store(is_private=False, capabilities=Capabilities(error_number=28)), ""),
}
# The reason, and what its message advises.
REFUSALS = [
    (copy(shares_database_files=True), "copy_shares_files", "cp -aL"),
    (copy(shares_membership=True), "copy_of_member", "rename /original"),
    (copy(shares_servers=True), "copy_shares_servers", "of its own"),
    (store("ok shared"), "drive_of_other_home", "rename /original"),
    (
        store(home={"moved_from": ORIGINAL, "disputed_drives": (Path("/disk0"),)}),
        "drive_disputed",
        "run --home /home /disk0",
    ),
    (store("new-foreign"), "drive_of_other_store", "run --home /home/objstore-home /disk0`"),
    (store(home={"unmounted_at": "/mnt"}, keys=KEYS_ON_DRIVES), "home_unmounted", "at /mnt"),
    (store("", home={"unmounted_at": "/mnt"}, keys=NO_KEYS), "home_unmounted", "at /mnt"),
    (store(keys=NO_KEYS, recorded={"has_other_hosts": True}), "member_without_keys", "join"),
    (store(keys=NO_KEYS), "keys_lost", "objstore keys import"),
    (store(keys=KEYS_ON_DRIVES | {"has_secret": False}), "secret_needed", "root password"),
    (store(exists=False, unmounted_at="/ssd"), "database_unmounted", "at /ssd"),
    (store(exists=False, recorded={"database_server": "a"}), "database_elsewhere", "DATABASE_URL"),
    (store(exists=False, recorded=None), "database_elsewhere", "--drive /disk3`"),
    (store("unmounted absent", exists=False), "database_and_drives_missing", "Mount /disk0."),
    (store("", capabilities=FIXED_OWNER, **NEW_STORE), "database_volume", "--home"),
    (store("blank", damage="bad"), "database_damaged", "rebuild"),
    (store(damage="bad", serves_outdated=True), "database_damaged", "rebuild"),
    (store(damage="bad", recorded={"has_other_hosts": True}), "database_damaged", "rebuild"),
]
# fmt: on


@pytest.mark.parametrize(("facts", "steps"), STARTS.values(), ids=STARTS)
def test_a_start_takes_the_safe_steps(facts, steps):
    plan = decide(facts)

    assert plan.refusal is None
    assert [step.name for step in plan.steps if step not in ROUTINE] == steps.split()
    assert {"home", "keys", "database", "clock"} <= dict(report.describe_facts(facts)).keys()


@pytest.mark.parametrize(("facts", "reason", "advice"), REFUSALS)
def test_a_start_without_a_safe_step_takes_none(facts, reason, advice):
    plan = decide(facts)

    assert (plan.refusal.reason, plan.steps) == (reason, ())
    assert advice in plan.refusal.message


def test_only_an_empty_disk_is_formatted_and_the_other_lost_drives_are_named():
    plan = decide(store("empty unmounted failing ok ok ok new"))

    assert [one.path.name for one in plan.replaced] == ["disk0"]
    assert [one.path.name for one in plan.missing] == ["disk1", "disk2"]


def test_a_running_store_only_follows_its_disks():
    plan = decide(store("ok empty", home={"is_running": True}, comparison=DIFFERS))

    assert plan.steps == (Step.MATCH_DRIVES, Step.REPLACE_DRIVES, Step.SAVE)


def test_only_a_file_copy_may_have_a_journal_that_ends_early():
    cases = (store(), store("ok copied"), store(live_copy=LiveCopy.NEW))

    assert [decide(one).accepts_short_journal for one in cases] == [False, True, True]


@pytest.mark.parametrize(("now", "warnings"), [(0, 1), (9000, 0), (900_000, 0)])
def test_a_clock_that_went_back_is_reported(now, warnings):
    facts = replace(store(), clock=ClockFacts(now=now, last_write=10_000))

    assert len(decide(facts).remarks) == warnings


def taken(*, damaged_at=(), comparison=Comparison.MATCHES):
    steps, damaged_at = [], list(damaged_at)

    def act(step, facts):
        steps.append(step)
        if step in damaged_at:
            damaged_at.remove(step)
            raise DatabaseDamaged("bad")
        if step in (Step.COMPARE, Step.REPLACE_DAMAGED):
            return facts.with_database(comparison=comparison, damage="")
        return facts

    carry_out(store(), act)
    return steps


def test_what_a_step_learns_changes_the_rest_of_the_plan():
    assert taken() == ROUTINE
    assert taken(comparison=DIFFERS) == [*ROUTINE[:6], Step.MERGE, *ROUTINE[6:]]


@pytest.mark.parametrize("step", [Step.START_SERVERS, Step.COMPARE, Step.PROVISION])
def test_damage_at_any_step_leads_to_a_rebuild_and_a_whole_preparation(step):
    steps = taken(damaged_at=[step])

    assert steps[steps.index(step) + 1] is Step.REPLACE_DAMAGED
    assert steps[-5:] == ROUTINE[6:]


@pytest.mark.parametrize("again", [Step.REPLACE_DAMAGED, Step.PROVISION])
def test_a_database_is_replaced_at_most_once(again):
    with pytest.raises(Complaint, match="damaged too"):
        taken(damaged_at=[Step.MIGRATE, again])


def test_a_start_checks_only_a_database_that_is_its_own_and_not_new():
    checked = [store(), store(server=Server.EXTERNAL), store(serves_outdated=True)]
    others = [store(**CLUSTER), store(is_rebuilt=True), store("new", **NEW_STORE)]

    assert [one for one in checked + others if Step.CHECK_PAGES in decide(one).steps] == checked
