"""Server access logs: who may deliver where, and what the records say."""

import json
import re
import shlex

import pytest

from buckets import control
from objects.access_logs import buffer
from objects.services.access_logs import delivery
from objects.services.access_logs.targets import SERVICE
from objstore_core.base.errors import SlowDown
from objstore_core.base.io import bridge
from tests.support.commands import run_json
from tests.support.in_process.boto import boto_client, post_form, read, refused, upload_parts
from tests.support.in_process.logins import logged_in
from tests.support.raw_asgi import plain, presigned


@pytest.fixture
def logs(api, versioned):
    name = api.new_bucket()
    run_json("access_log", "enable", versioned, f"{name}/log/")
    return name


def delivered(site, s3, logs):
    bridge.run(site.store.access_logs.flush(30))
    keys = [one["Key"] for one in s3.list_objects_v2(Bucket=logs).get("Contents", ())]
    return {key: read(s3, logs, key).decode() for key in keys}


def records(files):
    lines = [line for text in files.values() for line in text.splitlines()]
    parsed = [shlex.split(re.sub(r"[\[\]]", '"', line)) for line in lines]
    assert {len(fields) for fields in parsed} == {26}
    return parsed


def enable(s3, source, target, **more):
    status = {"LoggingEnabled": {"TargetBucket": target, "TargetPrefix": "log/", **more}}
    s3.put_bucket_logging(Bucket=source, BucketLoggingStatus=status)


def accept(s3, target, principal=None, **more):
    statement = {"Effect": "Allow", "Principal": principal or {"Service": SERVICE}}
    statement |= {"Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{target}/log/*", **more}
    s3.put_bucket_policy(Bucket=target, Policy=json.dumps({"Statement": [statement]}))


def test_every_api_leaves_records(site, api, s3, versioned, logs):
    version = s3.put_object(Bucket=versioned, Key="a b", Body=b"12345")["VersionId"]
    s3.copy_object(Bucket=api.new_bucket(), Key="copy", CopySource=f"{versioned}/a b")
    site.send_s3(plain("GET", f"/{versioned}/a%20b"))
    api.get(f"buckets/{versioned}/objects/a b")
    api.get(f"buckets/{versioned}/objects/absent")
    logged_in(api).get(f"/ui/buckets/{versioned}/download/", {"key": "a b"})
    api.post(
        "batch",
        {"operation": "move", "operations": [{"bucket": versioned, "key": "a b", "dest_key": "c"}]},
    )
    s3.delete_objects(Bucket=versioned, Delete={"Objects": [{"Key": "c"}]})

    files = delivered(site, s3, logs)
    assert [
        re.fullmatch(r"log/\d{4}(-\d\d){5}-[0-9A-F]{16}", key) is not None for key in files
    ] == [True]
    found = records(files)
    assert [(one[6], one[7], one[9], one[10]) for one in found] == [
        ("REST.PUT.OBJECT", "a%20b", "200", "-"),
        ("REST.COPY.OBJECT_GET", "a%20b", "200", "-"),
        ("REST.GET.OBJECT", "a%20b", "403", "AccessDenied"),
        ("API.GET.OBJECT", "a%20b", "200", "-"),
        ("API.GET.OBJECT", "absent", "404", "NoSuchKey"),
        ("API.GET.OBJECT", "a%20b", "200", "-"),
        ("BATCH.MOVE.OBJECT_PUT", "c", "200", "-"),
        ("BATCH.MOVE.OBJECT", "a%20b", "200", "-"),
        ("BATCH.DELETE.OBJECT", "c", "204", "-"),
        ("REST.POST.MULTI_OBJECT_DELETE", "-", "200", "-"),
    ]
    put, root = found[0], f"arn:aws:iam::{api.tenant.account_id}:root"
    assert (put[1], put[4], put[12], put[17], found[2][4]) == (versioned, root, "5", version, "-")


def test_the_record_of_a_form_upload_has_its_host(site, api, s3, versioned, logs):
    s3.put_object(Bucket=versioned, Key="k")
    assert post_form(api, versioned, {}).status == 204

    put, post = records(delivered(site, s3, logs))

    assert (post[6], post[21]) == ("REST.POST.OBJECT", "HtmlForm")
    assert "-" not in (put[22], post[22])


def by_operation(site, s3, logs):
    found = {}
    for fields in records(delivered(site, s3, logs)):
        found.setdefault(fields[6], []).append(fields)
    return found


@pytest.mark.parametrize(("kind", "size"), [("OBJECT", "5"), ("PART", "2")])
def test_a_copy_leaves_records_of_its_source_and_destination(site, s3, versioned, logs, kind, size):
    version = s3.put_object(Bucket=versioned, Key="a", Body=b"12345")["VersionId"]
    s3.put_object(Bucket=versioned, Key="b", Body=b"overwritten")
    source = {"CopySource": {"Bucket": versioned, "Key": "a", "VersionId": version}}
    if kind == "OBJECT":
        s3.copy_object(Bucket=versioned, Key="b", **source)
    else:
        upload_parts(s3, versioned, "b", [source | {"CopySourceRange": "bytes=1-2"}])

    found = by_operation(site, s3, logs)
    [get], [put] = found[f"REST.COPY.{kind}_GET"], found[f"REST.COPY.{kind}"]
    assert (get[3:6], get[18:]) == (put[3:6], put[18:])
    assert (put[7], put[8][:5], put[9], put[12]) == ("b", "PUT /", "200", size)
    [text] = delivered(site, s3, logs).values()
    assert f" REST.COPY.{kind}_GET a - 200 - - 5 - - - - {version} - SigV4 " in text


def test_a_deny_can_name_the_targets_account(api, s3, versioned):
    target = api.new_bucket()
    allowed = {"Effect": "Allow", "Principal": {"Service": SERVICE}, "Action": "s3:PutObject"}
    allowed["Resource"] = f"arn:aws:s3:::{target}/*"
    own = {"StringEquals": {"aws:ResourceAccount": api.tenant.account_id}}
    statements = [allowed, allowed | {"Effect": "Deny", "Condition": own}]
    s3.put_bucket_policy(Bucket=target, Policy=json.dumps({"Statement": statements}))

    with refused("AccessDenied", "denies"):
        enable(s3, versioned, target)


def test_a_multi_delete_leaves_a_record_of_each_key(site, s3, versioned, logs):
    version = s3.put_object(Bucket=versioned, Key="a")["VersionId"]
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject"}
    deny["Resource"] = f"arn:aws:s3:::{versioned}/kept"
    s3.put_bucket_policy(Bucket=versioned, Policy=json.dumps({"Statement": [deny]}))
    keys = [{"Key": "a", "VersionId": version}, {"Key": "kept"}]

    s3.delete_objects(Bucket=versioned, Delete={"Objects": keys})

    found = by_operation(site, s3, logs)
    [request] = found["REST.POST.MULTI_OBJECT_DELETE"]
    assert request[7:11] == ["-", f"POST /{versioned}?delete HTTP/1.1", "200", "-"]
    assert [one[3:6] for one in found["BATCH.DELETE.OBJECT"]] == [request[3:6]] * 2
    [text] = delivered(site, s3, logs).values()
    assert f" BATCH.DELETE.OBJECT a - 204 - - - - - - - {version} " in text
    assert " BATCH.DELETE.OBJECT kept - 403 AccessDenied - - - - - - - " in text


def test_refused_copies_and_batch_listings_are_logged(site, api, other, s3, versioned, logs):
    s3.put_object(Bucket=versioned, Key="a/b", Body=b"12345")
    with refused("AccessDenied"):
        boto_client(other).copy_object(
            Bucket=other.new_bucket(), Key="k", CopySource=f"{versioned}/a/b"
        )
    with refused("NoSuchKey"):
        s3.copy_object(Bucket=api.new_bucket(), Key="k", CopySource=f"{versioned}/absent")
    dry_run = {"operation": "delete", "prefix": "a/", "options": {"dry_run": True}}
    api.post("batch", dry_run | {"bucket": versioned}, expect=200)

    found = by_operation(site, s3, logs)
    denied, missing = found["REST.COPY.OBJECT_GET"]
    assert denied[4] == f"arn:aws:iam::{other.tenant.account_id}:root"
    assert denied[7:13] == ["a/b", "-", "403", "AccessDenied", "-", "-"]
    assert missing[9:11] == ["404", "NoSuchKey"]
    assert [one[7] for one in found["BATCH.LIST.BUCKET"]] == ["a/"]


def test_a_client_can_neither_forge_a_record_nor_leak_its_signature(site, api, s3, versioned, logs):
    request = presigned(api.signer, "GET", f"/{versioned}/a%0Ab%22")
    request = request.with_header(b"referer", b"http://h/b/page?X-Amz-Signature=secret")
    site.send_s3(request.with_header(b"user-agent", b"x\" [y] \\ 'z\xff"))
    [record] = records(delivered(site, s3, logs))
    assert (record[7], record[16]) == ("a%0Ab%22", "x%22 %5By%5D %5C %27z%FF")
    assert "X-Amz-Signature=XXXX" in record[8]
    assert record[15].endswith("X-Amz-Signature=XXXX")


def test_partitioned_keys(site, api, s3, versioned, logs):
    key_format = {"PartitionedPrefix": {"PartitionDateSource": "EventTime"}}
    enable(s3, versioned, logs, TargetObjectKeyFormat=key_format)
    assert (
        s3.get_bucket_logging(Bucket=versioned)["LoggingEnabled"]["TargetObjectKeyFormat"]
        == key_format
    )
    folder = f"log/{api.tenant.account_id}/us-east-1/{versioned}"
    pattern = folder + r"/(\d{4})/(\d\d)/(\d\d)/\1-\2-\3-00-00-00-\w+"
    assert [key for key in delivered(site, s3, logs) if re.fullmatch(pattern, key)]


def test_the_target_must_accept_the_log(api, other, s3, bucket):
    own, theirs, stranger = api.new_bucket(), other.new_bucket(), boto_client(other)
    with refused("InvalidTargetBucketForLogging"):
        enable(s3, bucket, "no-such-bucket")
    accept(s3, own, "*")
    accept(stranger, theirs)
    for target in (own, theirs):
        with refused("AccessDenied"):
            enable(s3, bucket, target)
    assert "LoggingEnabled" not in s3.get_bucket_logging(Bucket=bucket)

    accept(
        stranger, theirs, Condition={"StringEquals": {"aws:SourceAccount": api.tenant.account_id}}
    )
    enable(s3, bucket, theirs)
    s3.put_bucket_acl(Bucket=own, ACL="log-delivery-write")
    enable(s3, bucket, own)
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus={})
    api.get(f"buckets/{bucket}/logging", expect=404)


def test_a_stranger_who_takes_the_targets_name_gets_nothing(site, api, other, s3, versioned, logs):
    s3.head_bucket(Bucket=versioned)
    s3.delete_bucket(Bucket=logs)
    control.create(other.tenant.id, logs, region="us-east-1")
    stranger = boto_client(other)
    accept(stranger, logs, Condition={"StringEquals": {"aws:SourceAccount": api.tenant.account_id}})
    assert delivered(site, stranger, logs) == {}


def test_a_delivery_is_retried_and_the_buffer_is_bounded(site, s3, versioned, logs, monkeypatch):
    failures, put = [SlowDown()], delivery.writing.put

    async def fail_once(*arguments):
        if failures:
            raise failures.pop()
        return await put(*arguments)

    monkeypatch.setattr(buffer, "_RETRY_S", 0)
    monkeypatch.setattr(delivery.writing, "put", fail_once)
    s3.head_bucket(Bucket=versioned)
    monkeypatch.setattr(buffer, "MAX_BUFFERED_BYTES", 1)
    s3.list_objects(Bucket=versioned)
    assert [one[6] for one in records(delivered(site, s3, logs))] == ["REST.HEAD.BUCKET"]
    assert not failures


def test_the_dashboard_extends_the_targets_policy(api, bucket):
    target = api.new_bucket()
    form = {"part": "logging", "target_bucket": target, "target_prefix": "a*/"}
    logged_in(api).post(f"/ui/buckets/{bucket}/logging/", form)
    assert api.get(f"buckets/{bucket}/logging").json()["target_prefix"] == "a*/"
    [statement] = api.get(f"buckets/{target}/policy").json()["Statement"]
    assert statement["Resource"] == f"arn:aws:s3:::{target}/a?/*"
