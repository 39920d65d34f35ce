"""Any surviving drive leads to its store, however it was added and whatever is left around it."""

import re
import shlex
import shutil
from pathlib import Path

import pytest

from objstore_site.home import contents
from objstore_site.server import directories, survivors
from objstore_site.startup import drive_survey
from objstore_site.startup.execution import require_plan
from objstore_site.startup.planning import Step
from objstore_site.system.complaint import Complaint
from storage_nodes.node import history_mark, one_drive
from storage_nodes.volumes import mounts
from storage_nodes.volumes.mounts import Mount
from tests.support.stopped_store import facts_of, stopped_store, with_keys


def server(*paths, home=None):
    facts = facts_of(*directories.layout(paths, home))
    return facts, require_plan(facts)


def advised(*paths):
    """What each command in the refusal leads to."""
    with pytest.raises(Complaint) as refusal:
        server(*paths)
    commands = re.findall("`objstore server --home (.*?)`", str(refusal.value))
    words = [list(map(Path, shlex.split(command))) for command in commands]
    return [server(*rest, home=home) for home, *rest in words]


@pytest.fixture(params=["", "objstore-drive", "my data/objects"])
def grown(request, tmp_path):
    """The first disk, the second, and the drive that was added on that."""
    first, drives = stopped_store(tmp_path, disks=1, added=[tmp_path / "second" / request.param])
    with_keys(drives)
    return first, tmp_path / "second", drives[1]


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize("left", ["lost+found/1", "logs/gateway.log", "run/runner.lock"])
def test_an_added_drive_restores_the_first_disk(grown, order, left):
    first, second, drive = grown
    shutil.rmtree(first)
    (first / left).parent.mkdir(parents=True)
    (first / left).touch()

    facts, plan = server(*[first, second][::order])

    assert (facts.home.path, facts.present, facts.invocation.drives) == (first, [drive], ())
    assert facts.corrected_layout.is_one_drive
    assert Step.REBUILD in plan.steps
    assert [one.path for one in plan.replaced] == [one_drive.drive_path(first)]


def test_naming_an_added_drive_changes_nothing_in_a_whole_store(grown):
    first, second, drive = grown
    (drive / "trash").mkdir()

    assert server(first, second)[1] == server(first)[1]
    assert contents.survey([first, second], first, [drive]) == ([], [])


def test_it_is_found_under_other_paths(grown, tmp_path):
    shutil.rmtree(grown[0])

    facts, plan = server(tmp_path / "new", grown[2].rename(tmp_path / "moved"))

    assert (facts.home.path, len(facts.present)) == (tmp_path / "new", 1)
    assert (Step.REBUILD in plan.steps, Step.MARK_COPY in plan.steps) == (True, False)


def test_a_further_empty_directory_is_left_for_drive_add(grown, tmp_path):
    first, second, drive = grown
    shutil.rmtree(first)

    [(facts, plan)] = advised(first, second, tmp_path / "third")

    assert (facts.home.path, facts.present, len(plan.replaced)) == (first, [drive], 1)


@pytest.mark.parametrize("order", [1, -1])
def test_a_store_in_one_directory_takes_a_further_one(tmp_path, order):
    first, _ = stopped_store(tmp_path, disks=1)

    facts, plan = server(*[first, tmp_path / "second"][::order])

    assert (facts.home.path, facts.invocation.drives, plan) == (first, (), server(first)[1])
    assert facts.invocation.further_drives == (tmp_path / "second" / contents.DRIVE,)


def test_no_directory_is_added_while_a_drive_is_missing(grown, tmp_path):
    first, second, _ = grown
    assert len(server(first, second, tmp_path / "third")[0].invocation.further_drives) == 1
    shutil.rmtree(second)

    with pytest.raises(Complaint, match="other directories"):
        server(first, tmp_path / "third")


def test_a_new_store_leaves_the_backup_of_a_lost_one_alone(tmp_path):
    stopped_store(tmp_path / "lost")
    shutil.copytree(tmp_path / "lost" / "disk1", tmp_path / "new" / "disk1")
    shutil.rmtree(tmp_path / "lost")

    assert server(tmp_path / "new", home=tmp_path / "home")[0].present == []


@pytest.mark.parametrize("is_failing", [False, True])
def test_the_same_command_works_when_the_added_disk_is_lost(grown, is_failing):
    first, second, drive = grown
    shutil.rmtree(second)
    second.touch() if is_failing else second.mkdir()

    facts, plan = server(first, second)

    assert (facts.home.path, facts.invocation.drives) == (first, ())
    assert [one.path for one in plan.missing] == [drive]


def test_the_system_disk_takes_a_moved_homes_place_only_on_request(tmp_path, monkeypatch):
    table = [Mount(Path("/"), Path("/"), "8:1"), Mount(tmp_path / "disk0", Path("/"), "8:17")]
    monkeypatch.setattr(mounts, "table", lambda: table)
    first, drives = stopped_store(tmp_path, disks=1, added=[tmp_path / "second"])
    with_keys(drives)
    shutil.rmtree(first)

    [(facts, plan)] = advised(tmp_path / "unmounted", tmp_path / "second")

    assert (facts.home.path.name, Step.REBUILD in plan.steps) == ("unmounted", True)


def test_a_mirror_on_a_volume_without_an_identity_is_used_only_by_name(tmp_path, monkeypatch):
    old, new = tmp_path / "old", tmp_path / "new"
    monkeypatch.setattr(mounts, "table", lambda: [Mount(one, Path("/")) for one in (old, new)])
    first, _ = stopped_store(tmp_path, disks=1, added=[old / "deep"])
    shutil.copytree(old, new)
    assert survivors.drives_in(new, [first]) == []

    shutil.rmtree(old)

    with pytest.raises(Complaint, match="name that directory itself"):
        survivors.drives_in(new, [first])
    assert survivors.drives_in(new / "deep", [first]) == [new / "deep"]


def test_alone_it_names_commands_that_rebuild_the_store(grown):
    first, second, drive = grown
    shutil.rmtree(first)

    found = [(facts.present, Step.REBUILD in plan.steps) for facts, plan in advised(second)]

    assert found == [([drive], True)] * 2


def test_a_new_store_on_the_first_disk_does_not_hide_it(grown, tmp_path):
    first, second, drive = grown
    shutil.rmtree(first)
    stopped_store(tmp_path, disks=1)

    [(facts, plan)] = advised(first, second)

    assert (facts.present, Step.REBUILD in plan.steps) == ([drive], True)


def test_the_drive_inside_a_home_is_enough(grown):
    first, _, drive = grown
    for entry in {*first.iterdir(), first / "drives" / one_drive.FILE} - {first / "drives"}:
        shutil.rmtree(entry) if entry.is_dir() else entry.unlink()

    facts, plan = server(first)

    assert facts.present == [one_drive.drive_path(first), drive]
    assert (facts.corrected_layout.is_one_drive, Step.REBUILD in plan.steps) == (True, True)


@pytest.mark.parametrize("lost", ["drives.json", "nodes/node-1/added-drives.json"])
def test_a_lost_list_of_drives_is_restored(tmp_path, lost):
    home, drives = stopped_store(tmp_path, added=[tmp_path / "added"])
    (home / lost).unlink()

    facts = facts_of(home)

    assert (facts.present, Step.RECORD_LAYOUT in require_plan(facts).steps) == (drives, True)


def test_one_drive_leads_to_the_others_that_survived(tmp_path):
    _, drives = stopped_store(tmp_path, added=[tmp_path / "added"])
    with_keys(drives)
    shutil.rmtree(tmp_path / "disk0")

    facts, plan = server(tmp_path / "added", home=tmp_path / "home")

    assert (set(facts.present), facts.home.copy) == (set(drives[1:]), None)
    assert [one.path for one in plan.missing] == drives[:1]


def test_a_copy_of_a_drive_never_leads_to_the_originals_drives(tmp_path):
    with_keys(stopped_store(tmp_path, disks=1, added=[tmp_path / "a", tmp_path / "b"])[1])
    copy = shutil.copytree(tmp_path / "a", tmp_path / "copy")

    facts, plan = server(tmp_path / "drill", copy)

    assert (facts.present, Step.MARK_COPY in plan.steps) == ([copy], True)
    with pytest.raises(Complaint, match="belongs to the store in"):
        server(tmp_path / "drill", tmp_path / "a")


@pytest.mark.parametrize("is_original_mounted", [True, False])
def test_a_copied_home_takes_the_named_copy_of_its_added_drive(tmp_path, is_original_mounted):
    first, _ = stopped_store(tmp_path, disks=1, added=[tmp_path / "second"])
    home = shutil.copytree(first, tmp_path / "copy1")
    copy = shutil.copytree(tmp_path / "second", tmp_path / "copy2")
    if not is_original_mounted:
        shutil.rmtree(first)

    facts, plan = server(home, copy)

    assert (facts.present, facts.invocation.drives) == ([one_drive.drive_path(home), copy], ())
    assert Step.MARK_COPY in plan.steps


def test_a_neighbours_drive_does_not_prevent_a_new_store(tmp_path):
    stopped_store(tmp_path, disks=1, added=[tmp_path / "shared" / "theirs"])

    assert directories.layout([tmp_path / "shared"], None) == (tmp_path / "shared", [])


@pytest.mark.parametrize("place", ["disk1", "backup/disk1"])
def test_a_backup_on_a_new_disk_does_not_become_a_drive(tmp_path, place):
    _, drives = stopped_store(tmp_path)
    shutil.copytree(tmp_path / "disk1", tmp_path / "new" / place)
    drives.append(tmp_path / "new" / contents.DRIVE)

    assert directories.layout([one.parent for one in drives], None)[1] == drives


def test_the_remains_of_a_home_do_not_hide_the_real_one(tmp_path):
    home, drives = stopped_store(tmp_path)
    (tmp_path / "disk2" / contents.HOME / "logs").mkdir(parents=True)

    assert directories.layout([one.parent for one in reversed(drives)], None)[0] == home


def test_the_survey_knows_the_name_of_the_history_mark():
    assert drive_survey.HISTORY_MARK == history_mark.FILE
