"""Listening for events, and MinIO's notification rules and messages."""

import json
import secrets
from contextlib import contextmanager
from urllib.parse import urlencode

import boto3
import pytest
import requests
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.objstore_api.s3.minio.bucket_policies import allow
from tests.support.accounts import create_account
from tests.support.local_store import wait_for
from tests.support.webhook import webhook

CHANGES = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]


@contextmanager
def listening(account, bucket, events=CHANGES, *, keys=None, **filters):
    """The response, whose `records` wait for the next event. `keys=()` is anonymous."""
    query = urlencode({"events": events, "ping": 1, **filters}, doseq=True)
    request = AWSRequest("GET", f"{account.endpoint}/{bucket}?{query}")
    if keys != ():
        credentials = Credentials(*keys or (account.access_key, account.secret_key))
        S3SigV4Auth(credentials, "s3", "us-east-1").add_auth(request)
    headers = dict(request.headers)
    with requests.get(request.url, headers=headers, stream=True, timeout=60) as response:
        lines = response.iter_lines(chunk_size=None)
        response.records = (one for line in lines for one in json.loads(line)["Records"] or ())
        yield response


def summary(record):
    return record["eventName"].removeprefix("s3:"), record["s3"]["object"]["key"]


def user_with(account, *statements):
    iam = boto3.client(
        "iam", "us-east-1", endpoint_url=account.endpoint,
        aws_access_key_id=account.access_key, aws_secret_access_key=account.secret_key,
    )  # fmt: skip
    name = f"user-{secrets.token_hex(4)}"
    policy = {"Version": "2012-10-17", "Statement": [{"Resource": "*"} | s for s in statements]}
    iam.create_user(UserName=name)
    iam.put_user_policy(UserName=name, PolicyName="p", PolicyDocument=json.dumps(policy))
    key = iam.create_access_key(UserName=name)["AccessKey"]
    return key["AccessKeyId"], key["SecretAccessKey"]


def test_a_listener_gets_the_later_changes_that_it_selects(account, s3, bucket):
    s3.put_object(Bucket=bucket, Key="in/before.txt", Body=b"")
    with listening(account, bucket, prefix="in/", suffix=".txt") as stream:
        for key in ("out/a.txt", "in/a.png", "in/a b+é.txt"):
            s3.put_object(Bucket=bucket, Key=key, Body=b"abc", Metadata={"colour": "red"})
        created = next(stream.records)
        s3.delete_object_tagging(Bucket=bucket, Key="in/a b+é.txt")
        s3.delete_object(Bucket=bucket, Key="in/a b+é.txt")

        assert summary(created) == ("ObjectCreated:Put", "in/a b+é.txt")
        assert summary(next(stream.records))[0] == "ObjectCreated:DeleteTagging"
        assert summary(next(stream.records))[0] == "ObjectRemoved:Delete"
    assert created["s3"]["object"]["userMetadata"]["X-Amz-Meta-Colour"] == "red"
    assert created["userIdentity"]["principalId"] == account.access_key


def test_a_listener_that_does_not_read_for_a_while_misses_nothing(account, s3, bucket):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    keys = [f"k{number}" for number in range(700)]
    with listening(account, bucket) as stream:
        s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} for key in keys]})

        assert sorted(summary(next(stream.records))[1] for _ in keys) == sorted(keys)


def test_a_listener_sees_reads(account, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"")
    with listening(account, bucket, ["s3:ObjectAccessed:Get"]) as stream:
        # Gateways notice a new listener within a second, which is the time between two pings.
        for line in stream.iter_lines(chunk_size=None):
            if records := json.loads(line)["Records"]:
                break
            s3.head_object(Bucket=bucket, Key="k")
            s3.get_object(Bucket=bucket, Key="k")

    assert summary(records[0]) == ("ObjectAccessed:Get", "k")


def test_listening_to_all_buckets_shows_those_that_may_be_seen(store, account, s3, bucket):
    hidden = {"Effect": "Deny", "Action": "s3:ListBucket", "Resource": f"arn:aws:s3:::{bucket}"}
    keys = user_with(account, {"Effect": "Allow", "Action": "s3:*"}, hidden)
    stranger, new = create_account(store, f"other-{bucket}").client(), f"{bucket}-new"
    events = [*CHANGES, "s3:BucketCreated:*"]
    with listening(account, "", events, keys=keys) as stream:
        stranger.create_bucket(Bucket=f"{bucket}-theirs")
        stranger.put_object(Bucket=f"{bucket}-theirs", Key="theirs", Body=b"")
        s3.put_object(Bucket=bucket, Key="hidden", Body=b"")
        s3.create_bucket(Bucket=new)
        s3.put_object(Bucket=new, Key="shown", Body=b"")

        records = [next(stream.records), next(stream.records)]
    assert list(map(summary, records)) == [("BucketCreated:*", ""), ("ObjectCreated:Put", "shown")]
    assert {record["s3"]["bucket"]["name"] for record in records} == {new}


UNDER_MINE = {"Condition": {"StringLike": {"s3:prefix": "mine/*"}}}


@pytest.mark.parametrize(
    ("statement", "prefix", "status"),
    [
        ({"Action": "s3:ListenBucketNotification"}, "", 200),
        ({"Action": "s3:ListBucket"}, "", 403),
        ({"NotAction": "s3:ListBucket"}, "", 403),
        ({"Action": "s3:List*"} | UNDER_MINE, "mine/", 200),
        ({"Action": "s3:List*"} | UNDER_MINE, "", 403),
    ],
)
def test_listening_is_authorized(account, bucket, statement, prefix, status):
    keys = user_with(account, {"Effect": "Allow"} | statement)
    with listening(account, bucket, keys=keys, prefix=prefix) as stream:
        assert stream.status_code == status


def test_a_stream_shows_only_what_may_be_read_and_ends_with_the_right(account, s3, bucket):
    allow(s3, bucket, "s3:ListenBucketNotification")
    with listening(account, bucket, keys=()) as stream:
        s3.put_object(Bucket=bucket, Key="k", Body=b"", Metadata={"a": "hidden"})
        shown = json.dumps(next(stream.records))
        s3.delete_bucket_policy(Bucket=bucket)
        s3.put_object(Bucket=bucket, Key="later", Body=b"")

        assert list(stream.records) == []
    assert "hidden" not in shown
    assert account.access_key not in shown


def test_a_deletion_by_mc_mirror_can_be_recognized(account, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"")
    with listening(account, bucket) as stream:
        account.client(user_agent_extra="mc-mirror:east/1").delete_object(Bucket=bucket, Key="k")

        assert next(stream.records)["source"]["userAgent"] == "mc-mirror:east"


def test_mc_mirrors_changes_as_they_happen(mc, s3, bucket, tmp_path):
    copy = tmp_path / "copy"
    s3.put_object(Bucket=bucket, Key="first", Body=b"1")
    with mc.start("mirror", "--watch", "--remove", "--quiet", f"ours/{bucket}", copy) as mirror:
        try:
            wait_for((copy / "first").exists, "the first pass")

            def arrives():
                s3.put_object(Bucket=bucket, Key="dir/a b+c", Body=b"2")
                return (copy / "dir" / "a b+c").exists()

            wait_for(arrives, "a new object")
            s3.delete_object(Bucket=bucket, Key="first")
            wait_for(lambda: not (copy / "first").exists(), "the deletion")
        finally:
            mirror.kill()


def test_a_rule_from_mc_sends_minios_messages(store, mc, s3, bucket):
    with webhook() as hook:
        options = ["--url", hook.url, "--format", "minio", "--token", "t0ken"]
        store.manage("events", "add", bucket, *options)
        for _ in range(2):
            mc.run("event", "add", "-p", f"ours/{bucket}", f"arn:minio:sqs::{bucket}:webhook")
        filtered = [f"arn:minio:sqs::{bucket}:webhook", "--event=put", "--prefix=a/", "--suffix=.b"]
        for verb in ("add", "rm"):
            mc.run("event", verb, f"ours/{bucket}", *filtered)
        assert len(mc.json("event", "ls", f"ours/{bucket}")) == 1
        s3.put_object(Bucket=bucket, Key="d/a b", Body=b"abc", ContentType="a/b")
        s3.get_object(Bucket=bucket, Key="d/a b")
        s3.put_object_tagging(
            Bucket=bucket, Key="d/a b", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]}
        )
        wait_for(lambda: len(hook.records) >= 3, "three events")

    messages = {json.loads(body)["EventName"]: json.loads(body) for _, body in hook.requests}
    assert sorted(messages) == [
        "s3:ObjectAccessed:Get",
        "s3:ObjectCreated:Put",
        "s3:ObjectCreated:PutTagging",
    ]
    for name in ("s3:ObjectAccessed:Get", "s3:ObjectCreated:Put"):
        subject = messages[name]["Records"][0]["s3"]["object"]
        assert messages[name]["Key"] == f"{bucket}/d/a b"
        assert (subject["key"], subject["size"], subject["contentType"]) == ("d%2Fa+b", 3, "a/b")
    assert hook.requests[0][0]["Authorization"] == "Bearer t0ken"
    assert f"arn:minio:sqs::{bucket}:webhook" in mc.run("event", "ls", f"ours/{bucket}")
