"""`manage.py cluster` and the admin pages: what an operator is told."""

from datetime import timedelta
from pathlib import Path
from typing import Any
from uuid import UUID

import psycopg
import pytest
from django.core.management import CommandError

from objstore_core.base import clock
from objstore_core.jobs.models import Change
from objstore_core.tenants.models import Audit
from storage_nodes.cluster.registration import register_node
from storage_nodes.models import Drive, KeptShard, Node, RetiredLayout, Segment, SegmentShard
from tests.support import session
from tests.support.clusters import record_journal, store_coded
from tests.support.commands import run, run_json
from tests.support.console import save

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("small_reserves")]


def test_the_default_cluster_says_that_it_does_not_survive_its_disk(
    three_zones: list[Drive],
) -> None:
    record_journal(three_zones[::3])
    found = run_json("cluster", "status")

    promise = found["tolerance"]
    assert (promise["policy"], promise["drives"], promise["zones"]) == ("ec-6-3", 3, 1)
    assert promise["disks"] == 0
    assert promise["reason"] == (
        "All 12 drives share one physical disk: data survives the loss of drive directories,"
        " but not of that disk."
    )
    assert found["metadata"]["synchronous_standbys"] == 0


def test_drives_on_one_disk_are_counted_once(three_zones: list[Drive]) -> None:
    Drive.objects.update(size_bytes=1000 << 20, free_bytes=400 << 20)
    found = run_json("cluster", "status")

    assert found["capacity"] == {
        "disks": 1,
        "size_bytes": 1000 << 20,
        "free_bytes": 400 << 20,
    }
    assert [zone["drives"] for zone in found["zones"]] == [4, 4, 4]


def test_drives_on_disks_of_their_own_are_told_apart_by_machine(
    three_zones: list[Drive],
) -> None:
    for node in Node.objects.all():
        Node.objects.filter(pk=node.pk).update(host=node.name)
    for number, drive in enumerate(three_zones):
        Drive.objects.filter(pk=drive.pk).update(device=number % 4, disks=[f"sd{number % 4}"])
    found = run_json("cluster", "status")

    assert found["capacity"]["disks"] == 12
    assert "a separate disk" in found["tolerance"]["reason"]
    # The metadata's one disk is the weaker part of the promise.
    assert found["tolerance"]["disks"] == 0
    assert found["policies"][0]["disks"] == 3


def test_drives_out_of_service_lower_what_is_survived(three_zones: list[Drive]) -> None:
    gone = [drive.pk for drive in three_zones[:4]]
    Drive.objects.filter(pk__in=gone).update(state="gone")
    found = run_json("cluster", "status")

    assert found["tolerance"]["reason"].startswith("ec-6-3 needs 9 drives and 8 can be written to")
    assert found["policies"][0]["layout"] == "replicated"


def test_segments_short_of_shards_are_counted(three_zones: list[Drive]) -> None:
    numbers = [drive.pk for drive in three_zones]
    store_coded(numbers[:9], numbers[:9], numbers[3:12], [0, *numbers[4:12]])
    SegmentShard.objects.create(segment_id=UUID(int=2), epoch=1, index=0, state="missing")
    found = run_json("cluster", "status")["segments"]
    assert found["states"] == {"stored": {"count": 4, "bytes": 40}}
    assert (found["degraded"], found["spare_drives"]) == (2, 2)

    Drive.objects.filter(pk=numbers[9]).update(state="gone")
    found = run_json("cluster", "status")["segments"]
    assert (found["degraded"], found["spare_drives"]) == (3, 1)


def test_a_node_that_is_down_takes_its_shards_out_of_reach(three_zones: list[Drive]) -> None:
    numbers = [drive.pk for drive in three_zones]
    store_coded([*numbers[:3], *numbers[4:7], *numbers[8:11]])
    record_journal(three_zones[::3])
    assert "Existing data survives the loss of 3 more drives, " in run("cluster", "status")

    Node.objects.filter(name="node-1").update(state="down")
    found = run_json("cluster", "status")["segments"]
    assert (found["degraded"], found["out_of_reach"], found["spare_drives"]) == (1, 1, 0)
    page = run("cluster", "status")
    assert "Existing data survives the loss of 0 more drives, 0 nodes or 0 zones." in page
    assert "1 of them with shards on a node that is down." in page
    reasons = [line["reason"] for line in run_json("drive", "list")]
    assert reasons == ["Unreachable: its node is down."] * 4 + [""] * 8


def test_a_shard_is_missed_once_however_many_reasons_there_are(three_zones: list[Drive]) -> None:
    numbers = [drive.pk for drive in three_zones]
    store_coded(numbers[:9])
    SegmentShard.objects.create(segment_id=UUID(int=1), epoch=1, index=0, state="missing")
    Drive.objects.filter(pk=numbers[0]).update(state="gone")

    assert run_json("cluster", "status")["segments"]["spare_drives"] == 2


def test_what_cannot_be_read_now_is_said_first(three_zones: list[Drive]) -> None:
    store_coded([drive.pk for drive in three_zones[:9]])
    Node.objects.filter(name="node-1").update(state="down")

    page = run("cluster", "status").splitlines()
    assert page[2] == "1 segment cannot be read now: too many drives are down."


def test_states_nobody_has_looked_at_lately_are_called_outdated(
    three_zones: list[Drive],
) -> None:
    Node.objects.update(last_seen=clock.now())
    assert "outdated" not in run("cluster", "status")

    Node.objects.update(last_seen=clock.now() - timedelta(minutes=5))
    assert "outdated" in run("cluster", "status")


def test_the_page_for_people_has_the_promise_and_every_drive(three_zones: list[Drive]) -> None:
    record_journal(three_zones[::3])
    page = run("cluster", "status")

    assert "survives the loss of 3 drives, 1 node, 1 zone\nor 0 physical disks." in page
    for drive in three_zones:
        assert drive.path in page


def test_an_empty_cluster_has_a_status(tmp_path: Path) -> None:
    register_node(zone="z", name="n", address="http://127.0.0.1:1", socket=None, drives=[])
    found = run_json("cluster", "status")

    assert found["tolerance"]["reason"] == "No drive can be written to."
    assert run("cluster", "status")


def test_a_node_is_registered_by_command(tmp_path: Path) -> None:
    drive = tmp_path / "drive"
    drive.mkdir()
    found = run_json(
        *("cluster", "register", "node-9", "--zone", "attic"),
        *("--address", "http://10.0.0.9:9101", "--drives", str(drive)),
    )

    assert found["missing"] == []
    assert list(found["drives"]) == [str(drive)]
    node = Node.objects.get(name="node-9")
    assert (node.zone.name, node.address) == ("attic", "http://10.0.0.9:9101")
    assert str(node.socket).endswith("node-9.sock")


def test_a_directory_in_use_is_refused_in_one_sentence(tmp_path: Path) -> None:
    (tmp_path / "used").mkdir()
    (tmp_path / "used" / "file").touch()
    with pytest.raises(CommandError, match="not empty"):
        run(
            *("cluster", "register", "node-9", "--zone", "attic"),
            *("--address", "http://10.0.0.9:9101", "--drives", str(tmp_path / "used")),
        )


@pytest.mark.parametrize("model", ["zone", "node", "drive", "segment", "segmentshard"])
def test_every_row_has_its_page_in_admin(
    three_zones: list[Drive], admin_client: Any, model: str
) -> None:
    assert admin_client.get(f"/admin/storage_nodes/{model}/").status_code == 200
    assert admin_client.get(f"/admin/storage_nodes/{model}/?q=node-1").status_code == 200


def test_admin_lists_a_kept_shard_only_while_no_segment_uses_it(admin_client: Any) -> None:
    pack = Segment.objects.create(
        id=UUID(int=1), storage_policy="rep-3", layout="replicated", state="sealed", drives=[4, 1]
    )
    for index in (0, 1):
        KeptShard.objects.create(
            id=UUID(int=index), segment_id=pack.id, epoch=1, index=index, drive=1, path=f"{index}"
        )

    def listed() -> list[str]:
        page = admin_client.get("/admin/storage_nodes/keptshard/")
        return [one.path for one in page.context["cl"].result_list]

    assert listed() == ["0"]
    Segment.objects.update(state="dead")
    RetiredLayout.objects.create(
        segment_id=pack.id, epoch=1, drives=[4, 1], layout="replicated", not_before=clock.now()
    )
    assert listed() == ["0"]  # its successor may be incomplete
    RetiredLayout.objects.update(trashed_at=clock.now())
    assert listed() == ["0", "1"]


def test_a_weight_edited_in_admin_leaves_the_rest_of_the_row_alone(
    three_zones: list[Drive], admin_client: Any
) -> None:
    save(admin_client, f"/admin/storage_nodes/drive/{three_zones[0].pk}/change/", weight="3")

    drive = Drive.objects.get(pk=three_zones[0].pk)
    assert (drive.weight, drive.state, drive.uuid) == (3.0, "active", three_zones[0].uuid)
    assert Audit.objects.get(action__startswith="drive.").action == "drive.change"


def test_status_names_the_transaction_that_blocks_the_journal(request):
    url = session.current().worker_database()
    with psycopg.connect(url) as blocker, psycopg.connect(url, autocommit=True) as later:
        blocker.execute("SELECT pg_current_xact_id()")
        later.execute("SELECT pg_current_xact_id()")
        request.getfixturevalue("three_zones")
        Change.objects.update(at="2020-01-01T00:00Z")

        assert f"(process {blocker.info.backend_pid}," in run("cluster", "status")
