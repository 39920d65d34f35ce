"""Drive paths are remembered, and a new store gets a default policy that fits them."""

import shutil
from dataclasses import replace
from datetime import timedelta
from unittest.mock import Mock

import pytest
from django.core.management.base import CommandError
from django.db.models.functions import Now

from buckets import control
from buckets import default_policy as policy_service
from objstore_api.dashboard import attention
from objstore_core.base import notices
from objstore_core.base.config import config, override
from objstore_core.base.errors import (
    ConfigurationError,
    InvalidArgument,
    InvalidRequest,
)
from objstore_core.jobs import instance
from objstore_core.jobs.models import StoreInstance
from objstore_core.tenants.models import Audit, Tenant
from objstore_site.home.directory import Home
from objstore_site.home.drives import remembered_drives
from objstore_site.hosts.consolidation import consolidate
from objstore_site.preparation.actions import Actions
from objstore_site.preparation.recognition import recognize_drives
from objstore_site.startup import copies
from objstore_site.startup.facts import Invocation
from objstore_site.startup.gathering import gather
from objstore_site.startup.planning import Step
from storage_nodes.cluster import default_policy, expansion, replacement
from storage_nodes.models import DefaultPolicy, Drive, Node
from storage_nodes.node import added_drives, one_drive
from storage_nodes.node.identity import IDENTITY
from storage_nodes.policy import policy
from storage_nodes.volumes.fingerprints import birth_ns
from tests.objstore_site.home.drives.conftest import prepare
from tests.support.commands import run, run_json
from tests.support.small_faults import fail_lookups

pytestmark = pytest.mark.django_db


def registered():
    return sorted(drive.path.rpartition("/")[2] for drive in Drive.objects.exclude(state="removed"))


@pytest.mark.parametrize(("count", "losses"), list(enumerate([0, 1, 2, 2, 2, 2, 3, 3, 3, 3], 1)))
def test_buckets_of_a_new_store_fit_its_drives(home, count, losses):
    prepare(*map(str, range(count)))

    bucket = control.create(Tenant.objects.get().pk, "photos", region="us-east-1")

    chosen = policy(bucket.storage_policy)
    assert (chosen.width, chosen.parity) == (min(count, 9), losses)
    promise = f"survives the loss of {losses} drive" if losses else "no redundancy"
    assert promise in Home(home).durability.read_text()


def test_an_explicit_policy_wins_even_if_it_equals_the_default():
    prepare("a")

    with override(replace(config(), explicit=frozenset({"OBJSTORE_CODING_DEFAULT_POLICY"}))):
        assert default_policy.current() == "ec-6-3"


def test_a_store_that_predates_the_choice_keeps_its_policy():
    with override(cluster={"nodes": 1}):
        prepare()
        DefaultPolicy.objects.all().delete()
        Audit.objects.all().delete()
        prepare()

    assert default_policy.current() == "ec-6-3"


def test_drives_can_be_added_reordered_and_moved(tmp_path):
    prepare("a", "b")
    (tmp_path / "a").rename("moved")
    prepare("c", "b/", "moved")
    prepare()

    assert (registered(), default_policy.current()) == (["b", "c", "moved"], "rep-2")


def test_leaving_out_a_drive_is_refused(home, tmp_path):
    prepare("a", "b")

    with pytest.raises(CommandError, match=r"also uses .*/b\."):
        prepare("a", "typo")

    assert registered() == [path.name for path in remembered_drives(home)] == ["a", "b"]
    assert not (tmp_path / "typo").exists()


@pytest.mark.parametrize("state", ["active", "removed"])
def test_a_restart_does_not_recreate_a_missing_drive(home, tmp_path, state):
    prepare("a", "b")
    shutil.rmtree("b")
    Drive.objects.filter(path__endswith="/b").update(state=state)

    prepare()

    assert not (tmp_path / "b").exists()
    assert "no redundancy" in Home(home).durability.read_text()


def test_a_store_with_drives_in_its_home_refuses_paths():
    prepare()

    with pytest.raises(ConfigurationError, match="without drive paths"):
        prepare("a")


@pytest.mark.parametrize(
    ("second", "message"),
    [
        ("./a", "overlap"),
        ("a/b", "overlap"),
        ("", "is empty"),
        ("home", "contains the home"),
        ("photos", "not empty"),
        ("photos/cat.jpg", "Not a directory"),
    ],
)
def test_an_unusable_path_changes_nothing(home, tmp_path, second, message):
    (tmp_path / "photos").mkdir()
    (tmp_path / "photos/cat.jpg").touch()

    with pytest.raises(ConfigurationError, match=message):
        prepare("a", second)

    assert not (tmp_path / "a").exists()
    assert registered() == remembered_drives(home) == []


def test_version_1_of_the_drives_file_is_read_and_a_newer_one_refused(home):
    (home / "drives.json").write_text('{"version": 1, "drives": ["/mnt/a"]}')
    assert list(map(str, remembered_drives(home))) == ["/mnt/a"]

    (home / "drives.json").write_text('{"version": 2}')
    with pytest.raises(ConfigurationError, match="version 2"):
        remembered_drives(home)


def test_a_store_moves_although_a_drive_is_missing(tmp_path):
    prepare("old/a", "old/b", "old/c")
    shutil.move("old", "new")
    shutil.rmtree("new/b")

    prepare("new/a", "new/b", "new/c")

    assert sorted(one.path for one in Drive.objects.all()) == [f"{tmp_path}/new/{n}" for n in "abc"]
    assert not (tmp_path / "new" / "b").exists()


def test_a_replaced_drive_stays_known_and_a_working_one_is_not_replaced(home):
    prepare("a", "b")
    (home / "nodes" / "node-1").mkdir(parents=True)
    with pytest.raises(CommandError, match="still holds"):
        run("drive", "replace", "b")
    shutil.rmtree("b")

    run("drive", "replace", "b")
    prepare("a", "b")

    assert [one.state for one in Drive.objects.order_by("pk")] == ["active", "gone", "active"]


def test_a_new_copy_leaves_the_originals_backups_alone_until_it_is_told(home):
    prepare("a")
    (home / notices.COPY_FILE).write_text("/srv/original")

    with override(backup={"destination": "/mnt/backups"}):
        prepare("a")
        StoreInstance.objects.all().delete()
        prepare("a")

        assert instance.hold().waiting == ["database backups"]
        with pytest.raises(CommandError, match="original's backups"):
            run("backup", "create")
        for name in ("backup", "backup_wal"):
            assert instance.is_copy()
            run("jobs", "resume", "--family", name)
    assert (instance.is_copy(), (home / notices.COPY_FILE).exists()) == (False, False)


def replace_with_copy(path):
    shutil.move(path, f"{path}.original")
    shutil.copytree(f"{path}.original", path)


@pytest.mark.parametrize("is_of_earlier_release", [False, True])
def test_a_copy_at_the_same_path_waits_for_one_command(tmp_path, is_of_earlier_release):
    prepare("a")
    if is_of_earlier_release:
        if not birth_ns(tmp_path):
            pytest.skip("the file system has no birth times")
        StoreInstance.objects.all().delete()
        Drive.objects.update(last_seen=Now() - timedelta(minutes=1))
    replace_with_copy("a")

    with override(backup={"destination": "/mnt/backups"}):
        prepare("a")
        prepare("a")
        assert run_json("cluster", "status")["ownership"]["waiting"] == ["database backups"]
        assert instance.COMMAND in str(attention.health(None).findings)
        instance.take_ownership("test")
        prepare("a")
        assert not instance.hold()


def test_repairs_and_upgrades_do_not_make_a_store_a_copy():
    with override(backup={"destination": "/mnt/backups"}):
        prepare("a", "b")
        replace_with_copy("a")
        shutil.move(shutil.copy(f"b/{IDENTITY}", "renewed"), f"b/{IDENTITY}")
        prepare("a", "b")
        assert not instance.is_copy()
        StoreInstance.objects.all().delete()
        prepare("a", "b")
        assert not instance.is_copy()


@pytest.mark.parametrize("copied", ["a", "ab"])
def test_drives_that_are_mounted_later_decide_whether_it_is_a_copy(tmp_path, copied):
    prepare("a", "b", "c")
    for name in copied:
        replace_with_copy(name)

    for _ in range(2):
        recognize_drives([tmp_path / "a"])
        assert instance.is_copy()
    for _ in range(2):
        recognize_drives([tmp_path / name for name in "abc"])
        assert instance.is_copy() == (copied == "ab")


@pytest.mark.parametrize("silent_s", [0, 600])
def test_a_copied_drive_may_join_a_store_that_is_serving(tmp_path, silent_s):
    prepare("a", "b")
    Node.objects.update(last_seen=Now() - timedelta(seconds=silent_s))
    replace_with_copy("a")

    recognize_drives([tmp_path / "a"])

    assert instance.is_copy() == bool(silent_s)


def test_a_copy_that_shares_nothing_needs_no_command():
    prepare("a")
    replace_with_copy("a")
    prepare("a")

    assert not instance.is_copy()


def test_the_start_of_one_drive_says_what_it_lacks(single, home):
    assert (registered(), default_policy.current()) == (["drive-1"], "rep-1")
    assert "detected but not repaired" in Home(home).durability.read_text()
    assert "--erasure-coding" in Home(home).durability.read_text()


def test_one_drive_gets_directories_for_a_coded_default(single, django_capture_on_commit_callbacks):
    with django_capture_on_commit_callbacks(execute=True):
        policy_service.change("ec-2-1", actor="test")
        assert registered() == ["drive-1"], "a dry run must leave nothing behind"
    assert registered() == ["drive-1", "extra-1", "extra-2"]


def test_a_coded_bucket_gets_its_directories_at_the_next_start_and_changes_no_default(single):
    control.create(Tenant.objects.get().pk, "coded", region="us-east-1", storage_policy="ec-4-2")
    prepare()
    Node.objects.update(last_seen=Now())
    policy_service.review()
    assert (len(registered()), default_policy.current()) == (6, "rep-1")
    with pytest.raises(InvalidRequest, match="bucket coded"):
        consolidate(print, actor="test")


def test_a_start_that_adds_erasure_coding_announces_the_change(home, single):
    prepare()
    assert "no redundancy" in Home(home).durability.read_text()
    one_drive.unmark(home)
    prepare()
    assert "changes from rep-1" in Home(home).durability.read_text()


def follow_disks():
    """What a start does about the drives. Returns each drive's state, oldest first."""
    actions, facts = Actions(config(), print), gather(config(), Invocation())
    for step in (Step.REGISTER, Step.MATCH_DRIVES, Step.TAKE_BACK_DRIVES, Step.REPLACE_DRIVES):
        facts = actions.take(step, facts)
    return list(Drive.objects.order_by("pk").values_list("state", flat=True))


@pytest.mark.parametrize("state", ["gone", "removed"])
def test_a_replaced_drive_that_returns_is_taken_back(tmp_path, state):
    prepare("a", "b")
    lost = Drive.objects.get(path__endswith="/b")
    (tmp_path / "b").rename("away")
    replacement.replace(lost, actor="test")
    Drive.objects.filter(pk=lost.pk).update(state=state, reason="")  # a rebuild drops the reason
    assert follow_disks() == ["active", state, "active"]

    (tmp_path / "b").rename("stand-in")
    (tmp_path / "away").rename("b")

    assert follow_disks() == follow_disks() == ["active", "active", "gone"]


def test_a_replacement_does_not_count_as_a_further_drive():
    prepare("a", "b")
    Node.objects.update(last_seen=Now())
    shutil.rmtree("b")

    replacement.replace(Drive.objects.get(path__endswith="/b"), actor="test")
    policy_service.review()

    assert policy(default_policy.current()).width == 2


def test_the_banner_counts_added_drives(single, home, tmp_path):
    expansion.add_directory(Node.objects.get(), tmp_path / "added", 1)
    policy_service.change("rep-2", actor="test")

    prepare()

    assert "rep-2 on 2 drives" in Home(home).durability.read_text()


def test_the_former_path_of_an_added_drive_is_forgotten(single, home, tmp_path):
    expansion.add_directory(Node.objects.get(), tmp_path / "added", 1)
    added_drives.record(home / "nodes" / "node-1", (tmp_path / "added").rename(tmp_path / "moved"))

    prepare()

    assert added_drives.of_home(home) == [tmp_path / "moved"]
    assert registered() == ["drive-1", "moved"]


def test_a_path_that_only_the_database_knows_is_not_replaced(single, home, tmp_path):
    lost = expansion.add_directory(Node.objects.get(), tmp_path / "lost", 1)
    added_drives.replace(home / "nodes" / "node-1", [])
    (home / "location.json").touch()
    shutil.rmtree("lost")

    with pytest.raises(CommandError, match="does not use"):
        run("drive", "replace", str(lost.pk))
    assert not (tmp_path / "lost").exists()

    added_drives.replace(home / "nodes" / "node-1", [tmp_path / "lost"])
    run("drive", "replace", str(lost.pk))
    assert (tmp_path / "lost").exists()


def test_a_drive_that_an_operator_removed_stays_removed():
    prepare("a", "b")
    Drive.objects.filter(path__endswith="/b").update(state="removed", gone_since=Now())

    assert follow_disks() == ["active", "removed"]


def test_a_drive_that_is_gone_need_not_be_named():
    prepare("a", "b")
    Drive.objects.filter(path__endswith="/b").update(state="gone")

    prepare("a", "c")

    assert registered() == ["a", "b", "c"]


def test_a_drive_that_was_not_copied_gets_a_path_in_the_copy(home, tmp_path):
    prepare("a", "b")
    lost = expansion.add_directory(Node.objects.get(), tmp_path / "lost", 1)
    stand_in = copies.stand_in_path(home, tmp_path / "lost")
    added_drives.replace(home / "nodes" / "node-1", [stand_in])

    facts = gather(config(), Invocation(drives=(tmp_path / "a", tmp_path / "b")))
    Actions(config(), print).take(Step.REGISTER, facts)

    assert Drive.objects.get(pk=lost.pk).path == str(stand_in)
    assert "drive add" in replacement.advice(lost.pk, str(stand_in), "gone", "")[1]


def test_a_refused_drive_keeps_an_identity_that_could_not_be_looked_up(
    single, tmp_path, monkeypatch
):
    node, path = Node.objects.get(), tmp_path / "added"
    expansion.add_directory(node, path, 1)
    Drive.objects.filter(path=str(path)).update(path=str(tmp_path / "former"))
    identity = (path / IDENTITY).read_bytes()
    monkeypatch.setattr(expansion, "_ask", Mock(side_effect=[None, InvalidArgument("refused")]))
    fail_lookups(monkeypatch, path / IDENTITY)

    with pytest.raises(InvalidArgument, match="refused"):
        expansion.add_drive(str(path), node_name=node.name, actor="test")

    assert (path / IDENTITY).read_bytes() == identity
