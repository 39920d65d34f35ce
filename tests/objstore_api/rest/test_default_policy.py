"""The default policy follows the drives, and buckets and their data follow the default."""

from dataclasses import replace
from datetime import timedelta
from uuid import uuid4

import pytest
from django.core.management import CommandError

from buckets import default_policy as service
from buckets.models import Bucket
from objects.models import Extent, Version
from objstore_core.base import clock
from objstore_core.base.config import config, override
from objstore_core.jobs.models import Job
from objstore_core.tenants.models import Tenant
from objstore_site.hosts import redundancy
from storage_nodes.cluster import default_policy as stored
from storage_nodes.cluster import policy_record
from storage_nodes.models import DefaultPolicy, Drive, Node, Segment, Zone
from tests.support.commands import run, run_json
from tests.support.work import perform
from workers.handlers.placement import default_policy as job
from workers.handlers.tiers.reencode import reencode


def add_host(drives=1, *, seen=True, group="default"):
    number = Node.objects.count() + 1
    node = Node.objects.create(
        id=uuid4(),
        name=f"host-{number}",
        zone=Zone.objects.get_or_create(name=f"rack-{number}")[0],
        address=f"http://10.0.0.{number}:9101",
        last_seen=clock.now() if seen else None,
    )
    for _ in range(drives):
        Drive.objects.create(
            id=Drive.objects.count() + 1,
            uuid=uuid4(),
            node=node,
            group=group,
            size_bytes=1 << 40,
            free_bytes=1 << 40,
        )
    return node


@pytest.fixture(autouse=True)
def one_disk(site):
    """A new store on one disk. The buckets of earlier tests keep out of the way."""
    for model in (Drive, Node, DefaultPolicy, Job):
        model.objects.all().delete()
    Bucket.objects.update(follows_default=False)
    # The open packs outlive a test, which may have moved them.
    Segment.objects.update(drives=[1, 2, 3])
    add_host()
    policy_record.choose(actor="test")


def grow(*hosts):
    for drives in hosts:
        add_host(drives)
    perform(job.default_policy)


def policy_of(bucket):
    return Bucket.objects.get(name=bucket).storage_policy


def reencoding():
    return {one.subject.split()[0] for one in Job.objects.filter(family="reencode")}


def run_reencoding():
    for one in Job.objects.filter(family="reencode"):
        perform(reencode, one.subject)
        one.delete()


def test_a_bucket_and_its_data_follow_a_growing_cluster(api, versioned, monkeypatch):
    monkeypatch.setattr(job, "PAGE_VERSIONS", 2)
    own, empty = api.new_bucket(), api.new_bucket()
    run("bucket", "set", own, "--storage-policy", "rep-1")
    for bucket in (versioned, own):
        for key, body in (("a", b""), ("b", b""), ("c", b"old"), ("c", b"new")):
            api.s3("PUT", f"/{bucket}/{key}", body)

    grow(1, 1)

    assert run_json("cluster", "default-policy") == {
        "policy": "rep-3",
        "source": "automatic",
        "survives": {"hosts": 2, "zones": 2, "drives": 2},
        "following_buckets": 2,
    }
    assert [policy_of(one) for one in (versioned, empty, own)] == ["rep-3", "rep-3", "rep-1"]
    assert reencoding() == {versioned}
    run_reencoding()
    versions = Version.objects.filter(bucket__name=versioned, key="c")
    assert [one.storage_policy for one in versions] == ["rep-3", "rep-3"]
    assert api.s3("GET", f"/{versioned}/c").body == b"new"


def test_data_is_not_reencoded_to_a_policy_that_survives_fewer_hosts(api):
    bucket = api.new_bucket()
    api.s3("PUT", f"/{bucket}/weak", b"one copy")
    add_host(3)
    add_host(3)
    run("cluster", "default-policy", "rep-3")
    perform(job.default_policy)
    Job.objects.all().delete()
    api.s3("PUT", f"/{bucket}/key", b"three copies")
    Drive.objects.create(id=20, uuid=uuid4(), node=Node.objects.get(name="host-1"))
    Drive.objects.create(id=21, uuid=uuid4(), node=Node.objects.get(name="host-1"))
    Drive.objects.update(size_bytes=1 << 40, free_bytes=1 << 40)

    run("cluster", "default-policy", "auto")
    perform(job.default_policy)

    run_reencoding()
    versions = Version.objects.filter(bucket__name=bucket).values_list("key", "storage_policy")
    assert dict(versions) == {"weak": "ec-6-3", "key": "rep-3"}


def test_a_disk_is_swapped_by_adding_one_and_draining_the_other(api, bucket):
    api.s3("PUT", f"/{bucket}/key", b"kept")
    grow(1)
    run_reencoding()
    assert policy_of(bucket) == "rep-2-1-2"

    Segment.objects.exclude(storage_policy="rep-2-1-2").update(drives=[7, 8, 9])
    run("drive", "drain", "1")
    perform(job.default_policy)
    run_reencoding()

    assert (stored.current(), Version.objects.get(bucket__name=bucket).storage_policy) == (
        "rep-1",
        "rep-1",
    )
    with pytest.raises(CommandError, match="Add drives first"):
        run("drive", "drain", "2")


def test_reencoding_waits_while_a_host_is_too_small_for_its_share(api, bucket):
    api.s3("PUT", f"/{bucket}/key", bytes(100_000))
    add_host(5)
    Drive.objects.filter(pk=1).update(size_bytes=50_000, free_bytes=50_000)

    perform(job.default_policy)

    assert (policy_of(bucket), reencoding()) == ("rep-3", set())


def test_an_upload_that_completes_late_under_the_old_policy_is_reencoded(api, s3, bucket):
    target = {"Bucket": bucket, "Key": "late"}
    upload = {"UploadId": s3.create_multipart_upload(**target)["UploadId"]}
    part = s3.upload_part(**target, **upload, PartNumber=1, Body=b"part")
    grow(1, 1)
    Bucket.objects.filter(name=bucket).update(policy_changed=clock.now() - timedelta(days=2))
    perform(job.default_policy)
    parts = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    s3.complete_multipart_upload(**target, **upload, MultipartUpload=parts)

    perform(job.default_policy)
    assert reencoding() == {bucket}

    run_reencoding()
    perform(job.default_policy)
    assert (Bucket.objects.get(name=bucket).policy_changed, reencoding()) == (None, set())


def test_reencoding_waits_for_room(api, bucket):
    api.s3("PUT", f"/{bucket}/key", bytes(100_000))
    Drive.objects.update(free_bytes=1000)
    grow(1, 1)
    assert (policy_of(bucket), reencoding()) == ("rep-3", set())

    Drive.objects.update(free_bytes=1 << 30)
    perform(job.default_policy)

    assert reencoding() == {bucket}


def test_a_node_counts_once_it_has_answered_and_lost_drives_change_nothing():
    node = add_host(seen=False)
    perform(job.default_policy)
    assert stored.current() == "rep-1"

    Node.objects.update(last_seen=clock.now())
    grow(1)
    assert stored.current() == "rep-3"

    node.drive_set.update(state="removed")
    Node.objects.update(last_seen=None)  # as after a rebuild
    perform(job.default_policy)
    assert stored.current() == "rep-3"


def test_an_operators_choice_stays_and_never_weakens_a_bucket(api, operator):
    grow(1, 1)
    bucket = api.new_bucket()

    chosen = operator.put("cluster/default-policy", {"policy": " REP-2"}, expect=200).json()
    grow(3, 3)

    assert (chosen["policy"], chosen["source"]) == ("rep-2", "operator")
    assert operator.get("cluster/default-policy", expect=200).json()["policy"] == "rep-2"
    assert (policy_of(bucket), policy_of(api.new_bucket())) == ("rep-3", "rep-2")
    api.put("cluster/default-policy", {"policy": "rep-1"}, expect=403)


@pytest.mark.parametrize("name", ["ec-1-1", "three", "rep-3", "rep-1@nowhere", "default"])
def test_a_default_that_cannot_work_is_refused(operator, name):
    operator.put("cluster/default-policy", {"policy": name}, expect=400)

    assert DefaultPolicy.objects.values_list("policy", "source").get() == ("rep-1", "automatic")


def test_the_setting_is_the_operators_choice_even_after_it_is_removed():
    given = replace(config(), explicit=frozenset({stored.SETTING}))
    with override(given, coding={"default_policy": "rep-2"}):
        service.apply_setting(actor="test")
    with pytest.raises(CommandError, match="Remove it on every host"):
        run("cluster", "default-policy", "auto")

    service.apply_setting(actor="test")
    grow(1, 1)

    assert (stored.current(), service.describe()["source"]) == ("rep-2", "operator")
    assert run_json("cluster", "default-policy", "auto")["policy"] == "rep-3"


def test_a_bucket_on_a_small_drive_group_keeps_a_policy_that_it_can_write(api, bucket):
    add_host(group="tiny")
    Tenant.objects.filter(pk=api.tenant.pk).update(drive_group="tiny")

    grow(1, 1)

    assert (stored.current(), policy_of(bucket)) == ("rep-3", "rep-1")
    assert policy_of(api.new_bucket()) == "rep-1"


@pytest.mark.parametrize("choose", [grow, lambda: service.change("auto", actor="test")])
def test_a_store_of_an_earlier_release_that_recorded_no_default_gets_one(choose):
    DefaultPolicy.objects.all().delete()
    add_host()
    add_host()
    choose()
    assert DefaultPolicy.objects.values_list("policy", "source").get() == ("rep-3", "automatic")


def test_buckets_of_an_earlier_release_follow_unless_their_policy_was_set(api):
    untouched, set_later, other = (api.new_bucket() for _ in range(3))
    run("bucket", "set", set_later, "--storage-policy", "rep-1")
    Bucket.objects.filter(name=other).update(storage_policy="rep-2")
    Bucket.objects.filter(tenant=api.tenant).update(follows_default=None)

    grow(1, 1)

    assert [policy_of(one) for one in (untouched, set_later, other)] == ["rep-3", "rep-1", "rep-2"]


def test_saving_a_buckets_storage_settings_ends_following_only_with_a_new_policy(operator):
    path = f"buckets/{operator.new_bucket()}/storage"

    def save(**changes):
        operator.put(path, operator.get(path).json() | changes, expect=200)
        found = operator.get(path).json()
        return found["storage_policy"], found["follows_default"]

    assert save(ack="strict") == ("rep-1", True)
    assert save(storage_policy="rep-2") == ("rep-2", False)
    assert save(follows_default=True) == ("rep-1", True)
    assert save(follows_default=False) == ("rep-1", False)
    assert save(storage_policy="default") == ("rep-1", True)


def test_doctor_names_data_and_buckets_that_one_failure_would_take(api, s3, bucket):
    def problems():
        return {one.problem.partition(":")[0]: one.problem for one in redundancy.check(config())}

    # The segments of this site are on drives 1, 2 and 3, of which only the first exists so far.
    Extent.objects.all().delete()
    api.s3("PUT", f"/{bucket}/key", b"one copy")
    assert bucket in problems()["Data has no redundancy"]
    target = {"Bucket": api.new_bucket(), "Key": "unfinished"}
    upload = s3.create_multipart_upload(**target)["UploadId"]
    s3.upload_part(**target, UploadId=upload, PartNumber=1, Body=b"part")
    assert target["Bucket"] in problems()["Data has no redundancy"]
    assert "New buckets get rep-1, which has no redundancy." in problems()

    for number in (2, 3):
        Drive.objects.create(id=number, uuid=uuid4(), node=Node.objects.get())
    assert not any(problem.startswith("Data") for problem in problems())

    Drive.objects.update(size_bytes=1 << 40, free_bytes=1 << 40)
    run("bucket", "set", bucket, "--storage-policy", "rep-1")
    grow(1)
    assert bucket in problems()["Data would not survive the loss of a node"]
    assert any(one.startswith("New objects have no redundancy") for one in problems())
