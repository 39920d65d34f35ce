"""An import acts as its tenant, so the policy of the bucket here decides about each object."""

import io
from datetime import UTC, datetime

import pytest

from buckets import control
from objstore_core.base.errors import AccessDenied, AccountProblem
from objstore_core.base.io import bridge
from objstore_core.tenants.iam import delegating
from objstore_core.tenants.models import Tenant
from objstore_features.importing import settings, starting
from objstore_features.importing.versions import Copy, RemoteVersion
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.errors import reason_of
from objstore_features.replication.models import Remote
from tests.support.in_process.aws import document
from tests.support.in_process.replicating import versions


class Source:
    """A remote client whose objects hold one byte and have one tag."""

    async def acall(self, operation, **_):
        if operation == "get_object_tagging":
            return {"TagSet": [{"Key": "class", "Value": "secret"}]}
        return {"Body": io.BytesIO(b"x"), "ResponseMetadata": {"HTTPHeaders": {}}}

    async def read(self, stream):
        return stream.read()


def forbid(s3, bucket, action, **more):
    resources = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/denied"]
    statement = {"Sid": "Frozen", "Effect": "Deny", "Principal": "*", "Resource": resources}
    s3.put_bucket_policy(Bucket=bucket, Policy=document(statement | {"Action": action, **more}))


def copy(api, bucket, key, *, is_marker=False, known_tags=None):
    moment, size = datetime(2020, 1, 1, tzinfo=UTC), 0 if is_marker else 1
    version = RemoteVersion(key, "v1", moment, size, "etag", is_marker, True)
    principal = Principal(delegating.of_root(api.tenant.id))
    work = Copy(api.site.store, Source(), principal, control.get(bucket), version)
    bridge.run(work.step(known_tags))


@pytest.mark.parametrize(
    ("action", "condition"),
    [
        ("s3:PutObject", {}),
        ("s3:PutObject", {"StringEquals": {"s3:RequestObjectTag/class": "secret"}}),
        ("s3:PutObjectTagging", {}),
        ("s3:ReplicateObject", {}),
        ("s3:DeleteObject", {}),
    ],
)
def test_a_denied_object_is_not_imported(api, s3, versioned, action, condition):
    forbid(s3, versioned, action, Condition=condition)
    is_marker = action == "s3:DeleteObject"
    copy(api, versioned, "allowed", is_marker=is_marker)
    with pytest.raises(AccessDenied) as raised:
        copy(api, versioned, "denied", is_marker=is_marker)
    assert "Statement Frozen of the bucket policy" in reason_of(raised.value)
    assert [one.key for one in versions(versioned)] == ["allowed"]


def test_a_second_import_does_not_retag_against_a_deny(api, s3, versioned):
    copy(api, versioned, "denied")
    s3.delete_object_tagging(Bucket=versioned, Key="denied")
    forbid(s3, versioned, "s3:PutObjectTagging")
    with pytest.raises(AccessDenied):
        copy(api, versioned, "denied", known_tags={})
    s3.delete_bucket_policy(Bucket=versioned)
    copy(api, versioned, "denied", known_tags={})
    assert versions(versioned).get().tags == {"class": "secret"}


def test_a_denied_setting_is_reported_and_left_out(s3, bucket):
    forbid(s3, bucket, "s3:PutBucketTagging")

    class Tagged:
        def __getattr__(self, operation):
            tags = {"TagSet": [{"Key": "a", "Value": "b"}]} if "tagging" in operation else {}
            return lambda **_: {"ResponseMetadata": {}, **tags}

    left_out = dict(settings.carry(Tagged(), control.get(bucket), "import"))
    assert "Statement Frozen" in left_out["tags"]
    assert list(control.get(bucket).documents) == ["policy"]


def test_nothing_is_imported_for_a_suspended_tenant(api):
    remote = Remote.objects.create(name=api.tenant.name, secret=b"", is_objstore=False)
    Tenant.objects.filter(id=api.tenant.id).update(suspended=True)
    with pytest.raises(AccountProblem):
        starting.start(remote.name, [], api.tenant.name, "test")
