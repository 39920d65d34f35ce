"""A drive group that is reserved for a tenant takes no other tenant's data."""

import pytest

from buckets import default_policy
from buckets.access_levels import INTELLIGENT_TIERING
from objects.metadata.commits import Row
from objects.services.tiers import control
from objstore_core.base.errors import InvalidArgument, SlowDown
from objstore_core.base.names import new_id, random_hex
from storage_nodes.models import Drive, Node, Segment, Zone
from tests.support.commands import run_json
from tests.support.in_process.boto import boto_client, upload_parts
from tests.support.in_process.leveled import BODY, Leveled
from tests.support.in_process.logins import logged_in
from tests.support.work import perform
from workers.handlers.tiers.reencode import reencode


@pytest.fixture
def group(site):
    name = f"g{random_hex(8)}"
    node = Node.objects.create(id=new_id(), name=name, zone=Zone.objects.create(name=name))
    # Beyond the numbers that the segments in memory claim to be on.
    for path in ("/a", "/b"):
        number = 1000 + Drive.objects.count()
        Drive.objects.create(id=number, node=node, uuid=new_id(), path=path, group=name)
    return name


@pytest.fixture
def owner(api, tmp_path):
    made = Leveled(api, tmp_path / "owner")
    yield made
    made.forget()


@pytest.fixture
def stranger(other, tmp_path):
    made = Leveled(other, tmp_path / "stranger")
    yield made
    made.forget()


def test_classes_levels_and_copies_lead_only_the_owner_into_the_group(group, owner, stranger):
    run_json("tiering", "reserve", group, owner.api.tenant.name)
    control.update(owner.warm, storage_policy=f"rep-2@{group}", actor="test")
    owner.map("frequent", drive_group=group)
    owner.map("infrequent", storage_policy=f"ec-4-2@{group}")
    for one in (owner, stranger):
        one.put("class", owner.warm, BODY)
        one.add("sunk")
    owner.age(31)
    for one in (owner, stranger):
        one.add("new")
        create = {"StorageClass": INTELLIGENT_TIERING}
        upload_parts(boto_client(one.api), one.bucket, "parts", [BODY], create)
    owner.s3("PUT", "class?acl", headers={"x-amz-acl": "public-read"})
    copied = {"x-amz-copy-source": f"{owner.bucket}/class", "x-amz-storage-class": owner.warm}
    stranger.s3("PUT", "copy", headers=copied)
    perform(reencode, stranger.bucket)

    held = {name for row in owner.versions for name in owner.policies(row.key)}
    assert held == {f"{name}@{group}" for name in ("rep-2", "ec-4-2", "ec-6-3")}
    assert {name for row in stranger.versions for name in stranger.policies(row.key)} == {"ec-6-3"}


def test_a_gateway_with_an_outdated_cache_writes_nothing_to_the_group(group, api, stranger):
    stranger.map("frequent", storage_policy=f"rep-2@{group}")
    for _ in range(2):
        stranger.put("cached", content=b"x")
    run_json("tiering", "reserve", group, api.tenant.name)
    stranger.add("a", content=b"small")
    assert stranger.policies("a") == {"ec-6-3"}
    assert not Segment.objects.filter(storage_policy__endswith=f"@{group}").exists()

    run_json("tiering", "release", group)
    stranger.add("b", "c", "d", content=b"small")
    assert stranger.policies("d") == {f"rep-2@{group}"}


def test_no_setting_can_send_other_tenants_to_the_group(group, api, other, operator):
    reservation = {"drive_group": group, "tenant": api.tenant.name}
    logged_in(operator).post("/ui/tiering/", reservation)
    assert reservation in operator.get("group-reservations").json()["results"]
    chosen, pin = {"storage_policy": f"rep-1@{group}"}, {"drive_group": group}
    for tenant, pinned, changed in ((other, 400, 400), (api, 200, 202)):
        operator.put(f"tenants/{tenant.tenant.name}/drive-group", pin, expect=pinned)
        operator.post(f"buckets/{tenant.new_bucket()}/reencode", chosen, expect=changed)
    with pytest.raises(InvalidArgument, match="reserved"):
        default_policy.change(f"rep-1@{group}", actor="test")
    for name in (group, "default", "nowhere"):
        operator.put(f"group-reservations/{name}", {"tenant": other.tenant.name}, expect=400)

    operator.delete(f"group-reservations/{group}", expect=204)
    operator.delete(f"group-reservations/{group}", expect=404)
    operator.put(f"group-reservations/{group}", {"tenant": other.tenant.name}, expect=409)


def test_a_group_with_other_tenants_data_cannot_be_reserved(group, api, stranger, operator):
    url, wanted = f"group-reservations/{group}", {"tenant": api.tenant.name}
    control.update(stranger.warm, storage_policy=f"rep-2@{group}", actor="test")
    s3, where = boto_client(stranger.api), {"Bucket": stranger.bucket, "Key": "a"}
    upload_id = s3.create_multipart_upload(**where, StorageClass=stranger.warm)["UploadId"]
    assert stranger.bucket in operator.put(url, wanted, expect=409).text
    s3.abort_multipart_upload(**where, UploadId=upload_id)
    stranger.put("a", stranger.warm, BODY)
    assert stranger.bucket in operator.put(url, wanted, expect=409).text
    stranger.s3("DELETE", "a", expect=204)

    in_flight = Row("put", stranger.look("a"), "a", {"storage_policy": f"rep-2@{group}"})
    operator.put(url, wanted, expect=200)
    with pytest.raises(SlowDown):
        in_flight.decide(stranger.look("a"))


def test_a_drive_with_other_data_cannot_join_the_group(group, api, stranger, operator):
    run_json("tiering", "reserve", group, api.tenant.name)
    stranger.put("a", content=BODY)
    number = Segment.objects.get(id=stranger.look("a").version.locations[0].segment_id).drives[0]
    node = Node.objects.get(name=group)
    Drive.objects.create(id=number, node=node, uuid=new_id(), path="/used")
    assert "reserved" in operator.patch(f"drives/{number}", {"group": group}, expect=400).text
    Drive.objects.filter(id=number).delete()


def test_a_level_is_not_mapped_to_a_group_that_is_too_small_for_a_write(group, operator):
    Drive.objects.filter(group=group, path="/b").update(state=Drive.State.REMOVED)
    for place in ({"storage_policy": f"rep-3@{group}"}, {"drive_group": group}):
        assert "needs 2 drives" in operator.patch("tiering/levels/frequent", place, expect=400).text


def test_reads_promote_nothing_to_a_group_that_is_nearly_full(group, owner):
    owner.add("a")
    owner.map("frequent", drive_group=group)
    for free, expected in ((9, "ec-6-3"), (11, f"ec-6-3@{group}")):
        Drive.objects.filter(group=group).update(size_bytes=100, free_bytes=free)
        owner.wait_days(1)
        owner.s3("GET", "a")
        owner.settle()
        assert owner.policies("a") == {expected}
    owner.map("frequent", drive_group="")
    owner.add("b")
    assert owner.policies("b") == {"ec-6-3"}
