"""A copy never uses the original's drives or servers, and a moved store finds its own."""

import os
import shutil

import pytest

from objstore_core.base.errors import ConfigurationError
from objstore_site.home import location
from objstore_site.home.drives import remembered_drives
from objstore_site.management.commands.rebuild import home_drives
from objstore_site.startup import copies, layouts
from objstore_site.startup.planning import Step, decide
from objstore_site.startup.refusals import Reason
from storage_nodes.volumes.mounts import Position
from tests.support.repository import REPOSITORY
from tests.support.stopped_store import config_of, facts_of, stopped_store, with_keys

HOME = "disk0/objstore-home"


def drives_in(root):
    return [root / f"disk{number}" / "objstore-drive" for number in range(3)]


@pytest.fixture(params=["recorded", "of 0.4.0"])
def live(request, tmp_path):
    stopped_store(tmp_path / "live")
    for file in list(tmp_path.rglob(location.FILE)) if request.param == "of 0.4.0" else ():
        file.unlink()
    return tmp_path / "live"


@pytest.mark.parametrize(("how", "word"), [(shutil.copytree, "copied"), (shutil.move, "moved")])
def test_the_drives_follow_the_home_even_if_one_is_missing(live, tmp_path, how, word):
    new = tmp_path / "a" / "new"
    how(live, new)
    shutil.rmtree(new / "disk2")

    assert home_drives(new / HOME) == drives_in(new)[:2]
    for _ in range(2):  # the first start fails later on
        facts = facts_of(new / HOME)
        assert word in decide(facts).remarks[0]
        if facts.corrected_layout:
            layouts.record(facts)
        assert remembered_drives(new / HOME) == drives_in(new)


def test_a_copy_of_the_home_gets_the_drives_only_once_the_original_is_gone(live, tmp_path):
    copy = shutil.copytree(live / HOME, tmp_path / "copy")

    with pytest.raises(ConfigurationError, match="belongs to the store in"):
        home_drives(copy)
    with pytest.raises(ConfigurationError, match="belongs to the store in"):
        copies.refuse_original_drives(copy, drives_in(live))
    (live / HOME).rename(tmp_path / "old")
    assert home_drives(copy) == drives_in(live)


def test_a_link_to_the_home_is_no_copy(live, tmp_path):
    (tmp_path / "link").symlink_to(live / HOME)

    assert copies.find(tmp_path / "link") is None


def test_a_copy_made_of_hard_links_is_refused(live, tmp_path):
    copy = shutil.copytree(live, tmp_path / "copy", copy_function=os.link)

    with pytest.raises(ConfigurationError, match="through links"):
        copies.refuse_shared_servers(config_of(copy / HOME))


def test_a_copy_needs_a_database_server_of_its_own(tmp_path):
    stopped_store(tmp_path / "live", database_server=location.server_id("postgresql://a:b@db/one"))
    home = shutil.copytree(tmp_path / "live", tmp_path / "copy") / HOME

    copies.refuse_shared_servers(config_of(home, DATABASE_URL="postgresql://a:b@db/two"))
    with pytest.raises(ConfigurationError, match="of its own"):
        copies.refuse_shared_servers(config_of(home, DATABASE_URL="postgresql://a:new@db/one"))


def test_a_record_of_version_1_is_read_and_superseded(tmp_path):
    shutil.copy(REPOSITORY / "tests" / "golden" / "location-1", tmp_path / location.FILE)
    old = location.read(tmp_path)
    assert (old.generation, old.home.mount, old.home.file_system) == (3, "/mnt/disk1", "")

    location.write(tmp_path, [], location.Location(home=old.home, database=old.database))

    assert (location.read(tmp_path).version, location.read(tmp_path).generation) == (2, 4)


def test_the_golden_record_is_read_and_written_unchanged(tmp_path):
    golden = REPOSITORY / "tests" / "golden" / "location-2"
    shutil.copy(golden, tmp_path / location.FILE)
    (tmp_path / "drive").mkdir()

    location.write(tmp_path, [tmp_path / "drive"], location.read(tmp_path))

    assert (tmp_path / "drive" / location.FILE).read_bytes() == golden.read_bytes()


@pytest.mark.parametrize(("how", "is_copy"), [(shutil.copytree, True), (shutil.move, False)])
def test_a_new_home_on_copied_drives_is_a_copy(tmp_path, how, is_copy):
    with_keys(stopped_store(tmp_path / "live", tmp_path / "home")[1])
    how(tmp_path / "live", tmp_path / "new")

    plan = decide(facts_of(tmp_path / "another", drives_in(tmp_path / "new")))

    assert (Step.MARK_COPY in plan.steps) == is_copy


@pytest.fixture
def copy_without_its_added_drive(tmp_path):
    home, _ = stopped_store(tmp_path, disks=1, added=[tmp_path / "added"])
    return shutil.copytree(home, tmp_path / "copy")


def test_while_the_former_home_is_unmounted_its_drive_must_be_named(
    copy_without_its_added_drive, tmp_path, monkeypatch
):
    copy, added = copy_without_its_added_drive, tmp_path / "added"
    shutil.rmtree(tmp_path / "disk0")
    monkeypatch.setattr(Position, "is_unmounted", lambda self: self.path.endswith("disk0"))

    refusal = decide(facts_of(copy)).refusal

    assert refusal.reason is Reason.DRIVE_DISPUTED
    assert f"server --home {copy} {added}`" in refusal.message
    with pytest.raises(ConfigurationError, match="--drive"):
        home_drives(copy)
    assert decide(facts_of(copy, [added])).refusal is None


def test_a_copy_does_not_wait_for_the_originals_missing_drive(
    copy_without_its_added_drive, tmp_path
):
    shutil.rmtree(tmp_path / "added")

    for _ in range(2):  # the first start fails later on
        facts = facts_of(copy_without_its_added_drive)
        assert all(one.path.is_relative_to(facts.home.path) for one in facts.drives)
        if facts.corrected_layout:
            layouts.record(facts)
