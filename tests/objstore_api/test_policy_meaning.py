"""Policies refuse what they say they refuse, however a request is worded."""

import json
from datetime import timedelta

import pytest
from botocore.exceptions import ClientError

from objects import blocking
from objects.access.requester import Requester
from objects.services.versions import write
from objects.values.client import ClientInfo
from objects.values.draft import Draft
from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied
from objstore_core.base.io import bridge
from objstore_core.base.io.streams import Whole
from objstore_core.base.names import random_hex
from objstore_core.tenants import credentials
from tests.support.in_process.aws import allow, document
from tests.support.in_process.boto import boto_client, read, refused, upload_parts
from tests.support.raw_asgi import plain, presigned

KEY_ID = "s3:x-amz-server-side-encryption-aws-kms-key-id"
HOLD = "s3:object-lock-legal-hold"
BLOCKS = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")


def denied_if(api, action, condition):
    """A user who may do anything but this."""
    deny = {"Effect": "Deny", "Action": action, "Resource": "*", "Condition": condition}
    return api.new_user(allow("s3:*"), deny)


def for_everyone(bucket, action="s3:*", **more):
    return allow(action, f"arn:aws:s3:::{bucket}*", Principal="*", **more)


@pytest.fixture
def kms_key(operator):
    return operator.post("kms-keys", {"name": f"key-{random_hex(8)}"}, expect=201).json()["name"]


def test_a_write_once_policy_lets_nothing_be_overwritten(api, s3, bucket):
    user = api.new_user(allow("s3:PutObject", Condition={"Null": {"s3:if-none-match": "false"}}))
    assert user.s3("PUT", f"/{bucket}/k", b"first", {"if-none-match": "*"}).status == 200

    for header, status in (("*", 412), ('"x", *', 412), ('"x"', 403), ("", 403)):
        sent = {"if-none-match": header}
        assert user.s3("PUT", f"/{bucket}/k", b"later", sent).status == status
        assert user.put(f"buckets/{bucket}/objects/k", b"later", headers=sent).status_code == status
    assert read(s3, bucket, "k") == b"first"


def test_a_policy_can_demand_conditional_writes_of_multipart_uploads(api, bucket):
    condition = {"Null": {"s3:if-none-match": "true"}, "Bool": {"s3:ObjectCreationOperation": True}}
    s3, where = (
        boto_client(denied_if(api, "s3:PutObject", condition)),
        {"Bucket": bucket, "Key": "k"},
    )
    where["UploadId"] = s3.create_multipart_upload(**where)["UploadId"]
    part = {"PartNumber": 1, "ETag": s3.upload_part(**where, PartNumber=1, Body=b"x")["ETag"]}

    with refused("AccessDenied"):
        s3.complete_multipart_upload(**where, MultipartUpload={"Parts": [part]})
    s3.complete_multipart_upload(**where, MultipartUpload={"Parts": [part]}, IfNoneMatch="*")


@pytest.mark.parametrize(
    "in_policy",
    ["{}", "alias/{}", "arn:aws:kms:us-east-1:1:key/{}", "arn:aws:kms:*:*:alias/{}", "*/{}"],
)
def test_a_denied_kms_key_is_denied_under_every_spelling(api, bucket, kms_key, in_policy):
    condition = {"StringLike": {KEY_ID: in_policy.format(kms_key)}}
    put = boto_client(denied_if(api, "s3:PutObject", condition)).put_object
    where = {"Bucket": bucket, "Key": "k", "ServerSideEncryption": "aws:kms"}

    for prefix in ("", "alias/", "arn:aws:kms:elsewhere:7:key/"):
        with refused("AccessDenied"):
            put(**where, SSEKMSKeyId=prefix + kms_key)
    put(**where, SSEKMSKeyId="alias/aws/s3")


def test_the_spelling_of_a_key_cannot_satisfy_a_pattern(api, bucket, kms_key):
    user = api.new_user(allow("s3:PutObject", Condition={"StringLike": {KEY_ID: "*prod*"}}))

    with refused("AccessDenied"):
        boto_client(user).put_object(
            Bucket=bucket,
            Key="k",
            ServerSideEncryption="aws:kms",
            SSEKMSKeyId=f"arn:aws:kms:prod:1:key/{kms_key}",
        )


@pytest.mark.parametrize(
    ("condition", "is_refused"),
    [
        ({"StringEquals": {KEY_ID: "KEY"}}, True),
        ({"StringNotEquals": {KEY_ID: "KEY"}}, False),
        ({"StringEquals": {"s3:x-amz-storage-class": "STANDARD"}}, True),
        # Null asks whether the request itself named a value.
        ({"Null": {KEY_ID: "true"}}, True),
        ({"Null": {KEY_ID: "false"}}, False),
        ({"Null": {"s3:x-amz-storage-class": "false"}}, False),
    ],
)
def test_conditions_see_the_defaults_that_a_write_gets(api, bucket, kms_key, condition, is_refused):
    api.put(f"buckets/{bucket}/encryption", {"algorithm": "aws:kms", "key_id": kms_key}, expect=200)
    user = denied_if(api, "s3:PutObject", json.loads(json.dumps(condition).replace("KEY", kms_key)))

    assert user.s3("PUT", f"/{bucket}/k").status == (403 if is_refused else 200)
    user.put(f"buckets/{bucket}/objects/k", expect=403 if is_refused else 200)
    if not is_refused:
        upload_parts(boto_client(user), bucket, "k", [b"part"])


@pytest.mark.parametrize(
    ("condition", "asked"),
    [
        ({"StringEquals": {"s3:x-amz-acl": "private"}}, {"ACL": "private"}),
        ({"StringEquals": {"s3:RequestObjectTag/a": "b"}}, {"Tagging": "a=b"}),
        ({"Null": {"s3:x-amz-storage-class": "false"}}, {"StorageClass": "STANDARD"}),
        (
            {"Null": {"s3:x-amz-server-side-encryption": "false"}},
            {"ServerSideEncryption": "AES256"},
        ),
    ],
)
def test_whoever_may_start_an_upload_may_finish_or_abort_it(api, bucket, condition, asked):
    s3 = boto_client(
        api.new_user(allow(["s3:PutObject", "s3:PutObjectTagging"], Condition=condition))
    )
    where = {"Bucket": bucket, "Key": "k"}
    with refused("AccessDenied"):
        s3.create_multipart_upload(**where)

    upload_parts(s3, bucket, "k", [b"part"], asked)
    upload = s3.create_multipart_upload(**where, **asked)["UploadId"]
    s3.list_parts(**where, UploadId=upload)
    s3.abort_multipart_upload(**where, UploadId=upload)


@pytest.mark.parametrize("in_policy", ["id={}", 'id="{}"'])
@pytest.mark.parametrize("sent", ["id={}", 'id="{}"'])
def test_a_grantee_is_the_same_with_and_without_quotes(api, other, bucket, in_policy, sent):
    grantee = other.tenant.canonical_id
    condition = {"StringEquals": {"s3:x-amz-grant-read": in_policy.format(grantee)}}
    asked = {"GrantRead": sent.format(grantee)}

    allowed = api.new_user(allow("s3:*", Condition=condition))
    upload_parts(boto_client(allowed), bucket, "k", [b"part"], asked)

    denied = denied_if(api, "s3:*", condition)
    with refused("AccessDenied"):
        boto_client(denied).put_object_acl(Bucket=bucket, Key="k", **asked)
    grants = [{"type": "id", "grantee": grantee, "permission": "READ"}]
    denied.put(f"buckets/{bucket}/object-acl/k", {"grants": grants}, expect=403)


@pytest.mark.parametrize("operator", ["StringEquals", "StringLike"])
def test_a_deny_by_email_address_holds_for_a_grant_by_id(api, s3, other, bucket, operator):
    other.tenant.email = f"{other.tenant.name}@Example.com"
    other.tenant.save(update_fields=["email"])
    named = f'emailaddress="{other.tenant.email.upper()}"'
    condition = {operator: {"s3:x-amz-grant-read": named}}
    s3.put_object(Bucket=bucket, Key="k")
    statement = {"Effect": "Deny", "Principal": "*", "Action": "s3:*", "Condition": condition}
    statement["Resource"] = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [statement]}))

    for attempt in (
        lambda **grant: s3.put_object(Bucket=bucket, Key="new", **grant),
        lambda **grant: s3.put_object_acl(Bucket=bucket, Key="new", **grant),
        lambda **grant: s3.copy_object(Bucket=bucket, Key="c", CopySource=f"{bucket}/k", **grant),
        lambda **grant: upload_parts(s3, bucket, "parts", [b"part"], grant),
        lambda **grant: s3.put_bucket_acl(Bucket=bucket, **grant),
    ):
        attempt(GrantRead=f"id={api.tenant.canonical_id}")
        with refused("AccessDenied"):
            attempt(GrantRead=f"id={other.tenant.canonical_id}")


def test_a_default_that_arrives_during_a_write_satisfies_no_condition(api, s3, bucket):
    who = Requester(credentials.add_key(api.user).access_key, ClientInfo())
    put = blocking.call(write.prepare, who, bucket, "k", Draft())
    condition = {"StringNotEquals": {"s3:x-amz-server-side-encryption": "AES256"}}
    deny = for_everyone(bucket, "s3:PutObject", Condition=condition) | {"Effect": "Deny"}

    api.put(f"buckets/{bucket}/encryption", {"algorithm": "AES256"}, expect=200)
    s3.put_bucket_policy(Bucket=bucket, Policy=document(deny))

    with pytest.raises(AccessDenied):
        bridge.run(put(Whole(b"plain")))
    assert s3.put_object(Bucket=bucket, Key="k")["ServerSideEncryption"] == "AES256"


def test_a_bucket_without_a_named_ownership_has_the_default_one(api):
    condition = {"StringEquals": {"s3:x-amz-object-ownership": "ObjectWriter"}}
    s3, name = boto_client(denied_if(api, "s3:CreateBucket", condition)), f"b-{random_hex(12)}"

    with refused("AccessDenied"):
        s3.create_bucket(Bucket=name)
    s3.create_bucket(Bucket=name, ObjectOwnership="BucketOwnerEnforced")


def test_a_refusal_of_a_new_buckets_tags_makes_terraform_tag_it_afterwards(api):
    s3 = boto_client(api.new_user(allow(["s3:CreateBucket", "s3:PutBucketTagging"])))
    name, tags = f"bucket-{random_hex(12)}", [{"Key": "team", "Value": "red"}]

    with pytest.raises(ClientError, match="is not authorized to perform: s3:TagResource"):
        s3.create_bucket(Bucket=name, CreateBucketConfiguration={"Tags": tags})

    s3.create_bucket(Bucket=name)
    s3.put_bucket_tagging(Bucket=name, Tagging={"TagSet": tags})


def test_an_upload_that_said_it_has_no_legal_hold_keeps_that_value(api, s3, versioned):
    api.put(f"buckets/{versioned}/object-lock", {"enabled": True}, expect=200)
    off, on = (
        boto_client(api.new_user(allow("s3:Put*", Condition={"StringEquals": {HOLD: status}})))
        for status in ("OFF", "ON")
    )
    where = {"Bucket": versioned, "Key": "k"}
    upload = off.create_multipart_upload(**where, ObjectLockLegalHoldStatus="OFF")["UploadId"]

    off.upload_part(**where, UploadId=upload, PartNumber=1)
    with refused("AccessDenied"):
        on.upload_part(**where, UploadId=upload, PartNumber=1)


def test_a_listing_without_a_prefix_lists_the_empty_prefix(api, bucket):
    user = api.new_user(
        allow("s3:ListBucket", Condition={"StringLikeIfExists": {"s3:prefix": "a/*"}})
    )

    assert user.s3("GET", f"/{bucket}?prefix=a%2F").status == 200
    assert user.s3("GET", f"/{bucket}").status == 403
    user.get(f"buckets/{bucket}/objects", expect=403)


def test_what_a_reader_may_not_see_is_left_out_of_the_headers(api, s3, versioned):
    api.put(f"buckets/{versioned}/object-lock", {"enabled": True}, expect=200)
    api.put(f"buckets/{versioned}/lifecycle", {"rules": [{"expiration_days": 9}]}, expect=200)
    held = {"x-amz-tagging": "a=b", "x-amz-object-lock-legal-hold": "ON"}
    written = api.put(f"buckets/{versioned}/objects/k", b"x", headers=held, expect=200)
    names = ("x-amz-expiration", "x-amz-tagging-count", "x-amz-object-lock-legal-hold")

    for user, shown in ((api, names), (api.new_user(allow("s3:GetObject")), names[:1])):
        for response in (
            user.s3("GET", f"/{versioned}/k"),
            user.get(f"buckets/{versioned}/objects/k"),
        ):
            assert tuple(name for name in names if name in response) == shown
            assert response["x-amz-expiration"] == written["x-amz-expiration"]


def test_an_old_signature_can_be_denied(api, s3, site, bucket):
    s3.put_object(Bucket=bucket, Key="k")
    user = denied_if(api, "s3:*", {"NumericGreaterThan": {"s3:signatureAge": 20_000}})

    for age_s, status in ((0, 200), (30, 403)):
        signed_at = clock.now() - timedelta(seconds=age_s)
        request = presigned(user.signer, "GET", f"/{bucket}/k", now=signed_at)
        assert site.send_s3(request).status == status


def test_an_unsigned_body_can_be_denied(api, site, bucket):
    condition = {"StringEquals": {"s3:x-amz-content-sha256": "UNSIGNED-PAYLOAD"}}
    user = denied_if(api, "s3:PutObject", condition)

    assert user.s3("PUT", f"/{bucket}/k", b"x").status == 200
    assert site.send_s3(presigned(user.signer, "PUT", f"/{bucket}/k", b"x")).status == 403


@pytest.mark.parametrize(
    "condition",
    [
        {"StringEquals": {"aws:PrincipalAccount": "anonymous"}},
        {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}},
    ],
)
def test_restrict_public_buckets_refuses_every_anonymous_request(api, s3, site, bucket, condition):
    s3.put_object(Bucket=bucket, Key="k")
    s3.put_bucket_policy(Bucket=bucket, Policy=document(for_everyone(bucket, Condition=condition)))
    assert site.send_s3(plain("GET", f"/{bucket}/k")).status == 200

    blocks = dict.fromkeys(BLOCKS, True)
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=blocks)

    assert site.send_s3(plain("GET", f"/{bucket}/k")).status == 403


def test_a_policy_for_the_anonymous_account_is_public(s3, bucket):
    statement = for_everyone(bucket, Condition={"StringEquals": {"aws:userid": "anonymous"}})
    s3.put_bucket_policy(Bucket=bucket, Policy=document(statement))

    assert s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"]["IsPublic"]


def test_a_suspended_tenants_buckets_are_closed_to_everybody(
    api, other, operator, s3, site, bucket
):
    s3.put_object(Bucket=bucket, Key="k", ACL="public-read")
    s3.put_bucket_policy(Bucket=bucket, Policy=document(for_everyone(bucket)))
    api.put(f"buckets/{bucket}/website", {"redirect_host": "example.org"}, expect=200)
    own, as_tenant = other.new_bucket(), {"X-Objstore-Tenant": api.tenant.name}

    def statuses():
        return {
            site.send_s3(plain("GET", f"/{bucket}/k")).status,
            site.send_s3(plain("PUT", f"/{bucket}/new")).status,
            site.send_s3(plain("GET", "/", b"", {"host": f"{bucket}.s3-website.localhost"})).status,
            other.s3("GET", f"/{bucket}").status,
            other.s3("PUT", f"/{own}/k", headers={"x-amz-copy-source": f"{bucket}/k"}).status,
            other.get(f"buckets/{bucket}/objects/k").status_code,
            operator.get(f"buckets/{bucket}/objects/k", headers=as_tenant).status_code,
            operator.get(f"buckets/{bucket}/objects", headers=as_tenant).status_code,
        }

    assert statuses() == {200, 301}
    operator.patch(f"tenants/{api.tenant.name}", {"suspended": True}, expect=200)
    assert statuses() == {403}
    operator.patch(f"tenants/{api.tenant.name}", {"suspended": False}, expect=200)
    assert statuses() == {200, 301}


def test_a_suspension_stops_a_writer_that_the_gateway_remembers(api, other, operator, s3, bucket):
    s3.put_bucket_policy(Bucket=bucket, Policy=document(for_everyone(bucket)))
    assert [other.s3("PUT", f"/{bucket}/k", b"x").status for _ in range(2)] == [200, 200]

    operator.patch(f"tenants/{api.tenant.name}", {"suspended": True}, expect=200)

    assert other.s3("PUT", f"/{bucket}/k", b"y").status == 403


def test_an_operator_changes_the_settings_of_a_suspended_tenant(api, operator, s3, bucket):
    s3.put_bucket_policy(Bucket=bucket, Policy=document(for_everyone(bucket)))
    operator.patch(f"tenants/{api.tenant.name}", {"suspended": True}, expect=200)
    as_tenant = {"X-Objstore-Tenant": api.tenant.name}

    assert api.delete(f"buckets/{bucket}/policy").status_code in (401, 403)
    operator.get(f"buckets/{bucket}/policy", expect=403)  # as its own tenant
    operator.get("buckets", headers=as_tenant, expect=200)
    operator.put(f"buckets/{bucket}/acl", {"canned": "private"}, headers=as_tenant, expect=200)
    operator.delete(f"buckets/{bucket}/policy", headers=as_tenant, expect=204)
    operator.get(f"buckets/{bucket}/policy", headers=as_tenant, expect=404)
    operator.put(f"buckets/{bucket}-new", headers=as_tenant, expect=403)


def test_a_stranger_is_refused_before_its_body_is_read(api, other, s3, bucket):
    condition = {"Null": {"s3:x-amz-server-side-encryption": "true"}}
    deny = for_everyone(bucket, "s3:PutObject", Condition=condition) | {"Effect": "Deny"}
    s3.put_bucket_policy(Bucket=bucket, Policy=document(deny))

    response = other.s3("PUT", f"/{bucket}/k", b"body", {"expect": "100-continue"})

    assert (response.status, response.reads) == (403, 0)
