"""`manage.py drive`: what an operator may decide about a drive."""

import shutil
from pathlib import Path
from uuid import UUID

import pytest
from django.core.management import CommandError
from django.db import connection

from objstore_core.base import config as configuration
from objstore_core.jobs.models import Job
from objstore_core.tenants.models import Audit
from storage_nodes.cluster.registration import register_node
from storage_nodes.models import Drive, Node
from storage_nodes.segment_models import Segment
from tests.support.clusters import store_coded
from tests.support.commands import run, run_json
from tests.support.nodes import RunningNode, running_node

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("small_reserves")]


def test_drives_are_listed(three_zones: list[Drive]) -> None:
    assert [line["path"] for line in run_json("drive", "list")] == [d.path for d in three_zones]
    assert run("drive", "list").splitlines()[0].split() == [
        *("ID", "ZONE", "NODE", "PATH", "STATE", "GROUP", "WEIGHT", "SIZE", "FREE", "REASON")
    ]


@pytest.mark.parametrize("by", ["pk", "uuid", "path"])
def test_a_weight_is_set_by_number_identity_or_path(three_zones: list[Drive], by: str) -> None:
    drive = three_zones[5]
    found = run_json("drive", "weight", str(getattr(drive, by)), "2.5")

    drive.refresh_from_db()
    assert drive.weight == found["weight"] == 2.5
    assert Audit.objects.get().action == "drive.weight"


@pytest.mark.parametrize("weight", ["-1", "nan", "inf"])
def test_a_weight_that_is_none_is_refused(three_zones: list[Drive], weight: str) -> None:
    with pytest.raises(CommandError):
        run("drive", "weight", str(three_zones[0].pk), "--", weight)

    assert set(Drive.objects.values_list("weight", flat=True)) == {1.0}


@pytest.mark.parametrize("drive", ["99999", "/nowhere", str(UUID(int=1)), "99999999999999999999"])
def test_a_drive_nobody_knows_is_one_sentence(three_zones: list[Drive], drive: str) -> None:
    with pytest.raises(CommandError, match="There is no drive"):
        run("drive", "weight", drive, "1")


def test_a_dead_disk_is_replaced_by_a_new_drive_at_its_path(three_zones: list[Drive]) -> None:
    dead = three_zones[0]
    shutil.rmtree(dead.path)
    Drive.objects.filter(pk=dead.pk).update(state="gone")
    run("drive", "remove", str(dead.pk))
    Path(dead.path).mkdir()
    found = run_json(
        *("cluster", "register", "node-1", "--zone", "zone-1"),
        *("--address", "http://127.0.0.1:9101", "--drives", dead.path),
    )

    assert found["missing"] == []
    assert found["drives"][dead.path] != dead.pk
    dead.refresh_from_db()
    assert dead.state == "removed"


@pytest.mark.parametrize("force", [[], ["--force"]])
def test_a_drive_in_use_is_not_removed(three_zones: list[Drive], force: list[str]) -> None:
    with pytest.raises(CommandError, match="this one is active: unmount it first"):
        run("drive", "remove", str(three_zones[0].pk), *force)

    assert set(Drive.objects.values_list("state", flat=True)) == {"active"}


def test_a_fenced_drive_is_removed_when_it_is_said_to_be_dead(three_zones: list[Drive]) -> None:
    dead = three_zones[0]
    store_coded([drive.pk for drive in three_zones[:9]])
    Drive.objects.filter(pk=dead.pk).update(state="fenced")
    with pytest.raises(CommandError, match="this one is fenced: use --force"):
        run("drive", "remove", str(dead.pk))

    assert run_json("drive", "remove", str(dead.pk), "--force")["state"] == "removed"


def test_drives_of_a_node_that_never_returns_are_removed(three_zones: list[Drive]) -> None:
    numbers = [drive.pk for drive in three_zones]
    store_coded([*numbers[:3], *numbers[4:7], *numbers[8:11]])
    Node.objects.filter(name="node-1").update(state="down")
    with pytest.raises(CommandError, match="on a node that is down: use --force"):
        run("drive", "remove", str(numbers[0]))

    for number in numbers[:4]:
        run("drive", "remove", str(number), "--force")
    assert Drive.objects.filter(state="removed").count() == 4


def test_copies_that_nobody_has_confirmed_may_be_needed(three_zones: list[Drive]) -> None:
    fenced, gone, other = (drive.pk for drive in three_zones[::4])
    sealed = Segment.objects.create(
        id=UUID(int=1),
        storage_policy="rep-3",
        layout="replicated",
        state="sealed",
        size=10,
        drives=[fenced, gone, other],
        confirmed=[10, 10, 5],
    )
    Drive.objects.filter(pk=gone).update(state="gone")
    Drive.objects.filter(pk=fenced).update(state="fenced")
    with pytest.raises(CommandError, match="1 segment cannot be read without this drive"):
        run("drive", "remove", str(fenced), "--force")

    Segment.objects.filter(pk=sealed.pk).update(confirmed=[10, 10, 10])
    run("drive", "remove", str(fenced), "--force")


def test_a_drive_that_stored_data_need_is_not_removed(three_zones: list[Drive]) -> None:
    numbers = [drive.pk for drive in three_zones]
    store_coded(numbers[:9], numbers[3:12])
    Drive.objects.filter(pk__in=numbers[1:4]).update(state="gone")
    Drive.objects.filter(pk=numbers[0]).update(state="fenced")
    with pytest.raises(CommandError, match="1 segment cannot be read without this drive"):
        run("drive", "remove", str(numbers[0]), "--force")

    assert Drive.objects.get(pk=numbers[0]).state == "fenced"


@pytest.mark.cluster
def test_a_fence_is_lifted_by_command() -> None:
    with running_node() as node:
        _register(node)
        _report_error(node)
        Drive.objects.update(state="fenced", reason="EIO")
        with configuration.override(nodes={"key_file": node.home / "keys" / "node.key"}):
            run("drive", "clear-fence", str(node.drives[0]))

        assert not (node.paths[0] / "fence").exists()
        assert list(Drive.objects.values_list("state", "reason")) == [("active", "")]


def test_a_fence_of_a_node_that_does_not_answer_stays(three_zones: list[Drive]) -> None:
    Node.objects.update(address="http://127.0.0.1:1")
    Drive.objects.filter(pk=three_zones[0].pk).update(state="fenced")
    with pytest.raises(CommandError, match="cannot be reached"):
        run("drive", "clear-fence", str(three_zones[0].pk))

    assert Drive.objects.get(pk=three_zones[0].pk).state == "fenced"


def _register(node: RunningNode) -> None:
    with configuration.override(nodes={"key_file": node.home / "keys" / "node.key"}):
        register_node(
            zone="zone-1",
            name=node.name,
            address=node.address,
            socket=node.socket,
            drives=node.paths,
        )


def _report_error(node: RunningNode) -> None:
    (node.paths[0] / "fence").touch()
    node.kill()
    node.start()
    with connection.cursor() as cursor:
        cursor.execute("update node set address = %s", [node.address])


def test_maintenance_commands_queue_their_jobs(three_zones):
    drained = run_json("drive", "drain", "--node", "node-1")
    assert [line["state"] for line in drained] == ["draining"] * 4
    assert "draining" not in run("drive", "undrain", "--node", "node-1")
    run("drive", "scrub", three_zones[0].path)
    run("cluster", "reclaim", "--no-wait")

    assert sorted(Job.objects.values_list("family", flat=True)) == [
        "default_policy",
        "reclaim",
        "scrub",
    ]
    assert "stay readable" in run("durability", "what-if", "--node", "node-1", "node-2")
    assert run_json("durability", "cluster")["levels"] == []


def test_group_names_are_normalized_and_bad_ones_change_nothing(three_zones, tmp_path):
    assert run_json("drive", "group", three_zones[0].path, " Cold")["group"] == "cold"
    (empty := tmp_path / "empty").mkdir()
    with pytest.raises(CommandError, match="group's name"):
        run("drive", "add", str(empty), "--group", "a@b")

    assert not list(empty.iterdir())
    assert [one["drives"] for one in run_json("cluster", "status")["groups"]] == [1, 11]


def test_the_admin_drains_a_drive_but_not_all(three_zones, admin_client):
    def act(action, drives):
        form = {"action": action, "_selected_action": [drive.pk for drive in drives]}
        return admin_client.post("/admin/storage_nodes/drive/", form, follow=True).content

    assert b"Add drives first" in act("drain", three_zones)
    assert b"Scrubbing 1 drive" in act("scrub", three_zones[:1])
    act("drain", three_zones[:1])
    assert Drive.objects.get(state="draining") == three_zones[0]
