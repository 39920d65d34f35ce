"""What a new owner does first in the dashboard."""

import json

import pytest

from buckets.models import Bucket
from objstore_core.base.names import random_hex
from tests.support.in_process.logins import logged_in


@pytest.fixture
def client(operator):
    return logged_in(operator)


def switch(client, bucket, is_on):
    path = f"/ui/buckets/{bucket}/settings/"
    [card] = (one for one in client.get(path).context["cards"] if one.part == "policy")
    posted = {"part": "policy", "etag": card.initial["etag"], "enabled": "on" if is_on else ""}
    return client.post(path, posted, follow=True).text


def test_the_public_switch_leaves_other_statements_alone(client, s3, bucket):
    def statements():
        return json.loads(s3.get_bucket_policy(Bucket=bucket)["Policy"])["Statement"]

    def store(*some):
        s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": some}))

    objects = f"arn:aws:s3:::{bucket}/*"
    read = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": objects}
    deny = read | {"Effect": "Deny", "Resource": f"{objects}.key"}
    for is_on in (False, True, False):
        assert "downloads: saved" in switch(client, bucket, is_on)
    store(deny)
    for is_on, expected in ((True, [deny, read]), (True, [deny, read]), (False, [deny])):
        switch(client, bucket, is_on)
        assert statements() == expected

    folder = read | {"Resource": f"{objects}.png"}
    store(read | {"Sid": "", "Principal": {"AWS": ["*"]}, "Resource": [objects]}, folder)
    assert "still gives public access" in switch(client, bucket, False)
    assert statements() == [folder]

    store(read | {"Action": ["s3:Get*", "s3:PutObject"]})
    assert "Another statement lets anyone download" in switch(client, bucket, False)


@pytest.mark.parametrize("block", ["BlockPublicPolicy", "RestrictPublicBuckets"])
def test_the_switch_does_not_pretend_to_work_under_a_block(client, s3, bucket, block):
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={block: True})
    assert "downloads: saved" not in switch(client, bucket, True)


def test_a_replication_rule_turns_versioning_on_unless_its_bucket_is_missing(client, s3, bucket):
    other, path = f"{bucket}-copy", f"/ui/buckets/{bucket}/replication/?rule=new"
    form = client.get(path).context["form"]
    posted = {one.name: "on" for one in form if one.value() is True} | {"bucket": other}

    assert client.post(path, posted).status_code == 200
    assert "Status" not in s3.get_bucket_versioning(Bucket=bucket)
    s3.create_bucket(Bucket=other)
    assert client.post(path, posted | {"storage_class": "a b"}).status_code == 200
    assert "Status" not in s3.get_bucket_versioning(Bucket=other)
    assert client.post(path, posted).status_code == 302
    assert s3.get_bucket_versioning(Bucket=other)["Status"] == "Enabled"
    [rule] = s3.get_bucket_replication(Bucket=bucket)["ReplicationConfiguration"]["Rules"]
    assert rule["ExistingObjectReplication"] == {"Status": "Enabled"}
    s3.delete_bucket_replication(Bucket=bucket)


def test_a_rule_that_lacks_object_lock_leaves_its_destination_unversioned(client, s3, bucket):
    s3.create_bucket(Bucket=(source := f"{bucket}-locked"), ObjectLockEnabledForBucket=True)
    posted = {"bucket": bucket, "versioning": "on", "enabled": "on"}

    page = client.post(f"/ui/buckets/{source}/replication/?rule=new", posted)

    assert f"Enable object lock on {bucket} first" in page.text
    assert "Status" not in s3.get_bucket_versioning(Bucket=bucket)


def test_an_empty_store_leads_to_a_bucket_and_its_key(client, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("buckets.directory.at_home", Bucket.objects.none)
        text = client.get("/ui/").text
    assert all(one in text for one in ("S3 clients connect to", "Import from", "Set up notif"))
    [link] = (one for one in text.split('"') if one.endswith("?then=key"))

    page = client.post(link, {"name": (name := f"b{random_hex(8)}")}, follow=True)

    assert page.context["form"].initial == {"buckets": name, "name": name, "access": "read-write"}
    assert "Get started" not in client.get("/ui/").text


def test_minio_addresses_and_unknown_ones_lead_somewhere(client):
    for path, target in (("/login", "/ui/"), ("/browser/photos/a", "/ui/buckets/photos/")):
        assert client.get(path).url == target
    page = client.get("/ui/nothing/")
    assert (page.status_code, "/ui/buckets/" in page.text) == (404, True)
    assert "/ui/cells/" not in page.text
    assert "/ui/cells/" in client.get("/ui/more/").text
    client.logout()
    assert client.get("/nothing").status_code == 404
