"""What a gateway keeps of versions, headers, rights and keys never outlives a change."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from objects.metadata import version_cache
from objects.metadata.found import Question
from objects.models import Version
from objstore_core.base import clock
from objstore_core.base.io import bridge
from objstore_core.base.names import random_hex
from objstore_core.base.observability import metrics
from objstore_core.kms import control as kms
from objstore_core.kms import keyring
from objstore_core.kms.models import KmsKey
from objstore_core.tenants.models import AccountUser
from storage_nodes.models import Segment
from tests.support.clock import FakeClock
from tests.support.raw_asgi import plain

READ = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}
TAGS = {"TagSet": [{"Key": "color", "Value": "red"}]}


def warmed(api, bucket, body=b"first", headers=None):
    path = f"/{bucket}/key"
    assert api.s3("PUT", path, body, headers).status == 200
    assert api.s3("GET", path).body == body
    return path


@pytest.fixture
def path(api, bucket):
    return warmed(api, bucket)


def test_an_overwrite_a_delete_and_a_new_bucket_of_the_same_name(api, s3, bucket, path):
    warmed(api, bucket, b"second", {"x-amz-meta-100%b": "%s"})
    assert api.s3("HEAD", path)["x-amz-meta-100%b"] == "%s"
    api.s3("DELETE", path)
    assert api.s3("GET", path).status == 404
    s3.delete_bucket(Bucket=bucket)
    s3.create_bucket(Bucket=bucket)
    assert api.s3("GET", path).status == 404
    assert "x-amz-meta-100%b" not in api.s3("HEAD", warmed(api, bucket, b"third"))


def test_one_requests_headers_do_not_reach_the_next(api, path):
    assert "content-range" in api.s3("GET", path, headers={"range": "bytes=0-1"})
    assert api.s3("GET", f"{path}?response-content-type=x")["content-type"] == "x"
    response = api.s3("GET", path)
    assert "content-range" not in response
    assert response["content-type"] == "binary/octet-stream"


def test_new_tags_are_counted_only_for_those_who_may_read_them(api, s3, bucket, path):
    s3.put_object_tagging(Bucket=bucket, Key="key", Tagging=TAGS)
    for caller in (api, api.new_user(READ), api):
        assert ("x-amz-tagging-count" in caller.s3("GET", path)) == (caller is api)


def test_a_changed_acl(site, s3, bucket, path):
    for acl, status in (("public-read", 200), ("private", 403)):
        s3.put_object_acl(Bucket=bucket, Key="key", ACL=acl)
        assert site.send_s3(plain("GET", path)).status == status


def test_a_changed_lock(api, s3):
    bucket = f"locked-{random_hex(8)}"
    s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    path, name = warmed(api, bucket), {"Bucket": bucket, "Key": "key"}
    for year, hold in ((2090, "ON"), (2091, "OFF")):
        until = datetime(year, 1, 1, tzinfo=UTC)
        s3.put_object_retention(**name, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": until})
        assert s3.head_object(**name)["ObjectLockRetainUntilDate"] == until
        s3.put_object_legal_hold(**name, LegalHold={"Status": hold})
        assert s3.head_object(**name)["ObjectLockLegalHoldStatus"] == hold
    assert "x-amz-object-lock-mode" not in api.new_user(READ).s3("HEAD", path)


def test_changed_lifecycle_rules_and_versioning(api, s3, bucket, path):
    for name in ("one", "two"):
        rule = {"ID": name, "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 9}}
        s3.put_bucket_lifecycle_configuration(
            Bucket=bucket, LifecycleConfiguration={"Rules": [rule]}
        )
        assert name in api.s3("HEAD", path)["x-amz-expiration"]
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    assert api.s3("HEAD", path)["x-amz-version-id"] == "null"
    warmed(api, bucket, b"second")
    assert "x-amz-expiration" not in api.s3("HEAD", f"{path}?versionId=null")


def test_rows_that_change_without_a_revision_as_after_a_restore(api, bucket, path):
    versions = Version.objects.filter(bucket__name=bucket)
    for status in ("COMPLETED", "FAILED"):
        versions.update(replication=status)
        assert api.s3("HEAD", path)["x-amz-replication-status"] == status
    segment = Segment.objects.filter(id=versions.get().extents.get().segment_id)
    for last, durability in ((0, "replicated-2"), (1 << 30, "replicated-3")):
        segment.update(confirmed=[1 << 30, 1 << 30, last])
        assert api.s3("HEAD", path)["x-objstore-durability"] == durability


def test_last_modified_follows_a_clock_that_was_put_back(api, path):
    written = api.s3("HEAD", path)["last-modified"]
    with clock.use(FakeClock(datetime(2020, 1, 1, tzinfo=UTC))):
        assert api.s3("HEAD", path)["last-modified"] == "Wed, 01 Jan 2020 00:00:00 GMT"
    assert api.s3("HEAD", path)["last-modified"] == written


@pytest.mark.parametrize(("limit", "value"), [("MAX_VERSIONS", 1), ("MAX_TEXT_LENGTH", 1500)])
def test_versions_are_evicted(site, api, bucket, monkeypatch, limit, value):
    def version():
        return bridge.run(site.store.look(Question(None, bucket, "key", None, True))).version

    monkeypatch.setattr(version_cache, limit, value)
    metadata = {"x-amz-meta-long": "x" * 1000}
    warmed(api, bucket, headers=metadata)
    first = version()
    assert version() is first
    warmed(api, api.new_bucket(), headers=metadata)
    assert version() is not first


@pytest.mark.parametrize(
    "statements",
    [
        [READ | {"Resource": "arn:aws:s3:::*/public/*"}],
        [READ | {"Resource": "arn:aws:s3:::*/${aws:username, 'key'}"}],
        [READ | {"Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}}],
        [READ, READ | {"Effect": "Deny", "Resource": "arn:aws:s3:::*/key"}],
        [{"Effect": "Allow", "Action": "s3:GetObject", "NotResource": "arn:aws:s3:::*/key"}],
    ],
)
def test_a_narrowed_user_policy(api, path, statements):
    user = api.new_user(READ)
    assert user.s3("GET", path).status == 200
    policy = {"Version": "2012-10-17", "Statement": statements}
    AccountUser.objects.filter(id=user.user.id).update(policy=policy)
    assert user.s3("GET", path).status == 403


def test_a_grant_covers_no_other_action_tenant_or_bucket_policy(api, other, s3, bucket, path):
    user = api.new_user(READ | {"Action": ["s3:GetObject", "s3:PutObject"]})
    warmed(user, bucket)
    assert user.s3("GET", f"{path}?versionId=null").status == 403
    assert user.s3("PUT", path, b"x", {"x-amz-tagging": "a=b"}).status == 403
    assert other.new_user(READ).s3("GET", path).status == 403
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:*Object", "Resource": "*"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [deny]}))
    assert user.s3("PUT", path, b"x").status == 403
    assert user.s3("GET", path).status == 403


def test_conditions_are_evaluated_for_each_request(api, s3, bucket, path):
    end = clock.now() + timedelta(days=1)
    condition = {
        "DateLessThan": {"aws:CurrentTime": end.strftime("%Y-%m-%dT%H:%M:%SZ")},
        "StringNotEquals": {"s3:ExistingObjectTag/color": "red"},
    }
    user = api.new_user(READ | {"Condition": condition})
    assert user.s3("GET", path).status == 200
    with clock.use(FakeClock(end)):
        assert user.s3("GET", path).status == 403
    assert user.s3("GET", path).status == 200
    s3.put_object_tagging(Bucket=bucket, Key="key", Tagging=TAGS)
    assert user.s3("GET", path).status == 403


def test_a_kms_key_that_is_disabled_removed_or_replaced(api, bucket, monkeypatch):
    monkeypatch.setattr(keyring, "CACHE_S", 0)
    name, sse = kms.create(f"key-{random_hex(8)}").name, "x-amz-server-side-encryption"
    path = warmed(api, bucket, headers={sse: "aws:kms", f"{sse}-aws-kms-key-id": name})
    calls = dict(metrics.kms_operations.values)
    assert api.s3("GET", path, headers={"range": "bytes=1-2"}).body == b"ir"
    assert metrics.kms_operations.values == calls

    kms.set_enabled(name, False)
    assert b"KMS.DisabledException" in api.s3("GET", path).body
    kms.set_enabled(name, True)
    assert api.s3("GET", path).body == b"first"
    KmsKey.objects.filter(name=name).delete()
    assert b"KMS.NotFoundException" in api.s3("GET", path).body
    kms.create(name)
    assert b"KMS.KeyUnavailableException" in api.s3("GET", path).body


@pytest.mark.parametrize("position", [0, 17, 30], ids=["salt", "ciphertext", "tag"])
def test_each_read_authenticates_the_ciphertext(site, api, bucket, position):
    path = warmed(api, bucket, headers={"x-amz-server-side-encryption": "AES256"})
    extent = Version.objects.get(bucket__name=bucket).extents.get()
    for status in (500, 200):
        site.store.segments._bytes[extent.segment_id][extent.offset + position] ^= 1
        assert api.s3("GET", path).status == status
