"""What MinIO allows a user although no statement names it."""

import json

import pytest
from botocore.exceptions import ClientError

from tests.objstore_api.s3.minio.test_admin import SECRET, admin_as, aws, keys_of, policy, unique
from tests.support.accounts import client_for


@pytest.fixture(params=["user", "session"])
def client_with(request, account, tmp_path):
    """Makes a client that has a MinIO policy, as a user or as a session of the root."""

    def make(document):
        root = account.access_key, account.secret_key
        if request.param == "session":
            answer = aws("sts", account, *root).assume_role(
                RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="app", Policy=json.dumps(document)
            )
            return aws("s3", account, *keys_of(answer))
        admin, name, path = admin_as(account, *root), unique("app"), tmp_path / "policy.json"
        path.write_text(json.dumps(document))
        admin.user_add(name, SECRET)
        admin.policy_add(name, str(path))
        admin.policy_set(name, user=name)
        return client_for(account.endpoint, name, SECRET)

    return make


def test_a_user_sees_only_the_buckets_that_it_may_list(client_with, s3, bucket):
    s3.create_bucket(Bucket=unique("a-hidden"))
    app = client_with(policy("s3:ListBucket", resource=bucket))
    page = app.list_buckets(MaxBuckets=1)
    assert [one["Name"] for one in page["Buckets"]] == [bucket]
    assert "ContinuationToken" not in page


def test_a_reader_learns_of_missing_keys_and_copies_tags(client_with, s3, bucket):
    s3.put_object(Bucket=bucket, Key="mine/k", Body=b"data", Tagging="a=b")
    app = client_with(policy("s3:GetObject", "s3:PutObject", resource=f"{bucket}/mine/*"))
    with pytest.raises(ClientError, match="NoSuchKey"):
        app.get_object(Bucket=bucket, Key="mine/missing")
    app.copy_object(Bucket=bucket, Key="mine/copy", CopySource=f"{bucket}/mine/k")
    tags = s3.get_object_tagging(Bucket=bucket, Key="mine/copy")["TagSet"]
    assert tags == [{"Key": "a", "Value": "b"}]
    for denied in (
        lambda: app.get_object(Bucket=bucket, Key="other/missing"),
        lambda: app.get_object_tagging(Bucket=bucket, Key="mine/k"),
        lambda: app.list_objects_v2(Bucket=bucket, Prefix="mine/"),
        app.list_buckets,
    ):
        with pytest.raises(ClientError, match="AccessDenied"):
            denied()
