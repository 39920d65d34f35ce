"""Requests that must be refused before they authenticate, reveal or delete anything."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from objects.access.requester import Requester
from objects.models import Upload
from objects.values.client import ClientInfo
from objstore_api.swift.handlers import deleting
from objstore_core.base.io import bridge
from objstore_core.tenants import credentials
from objstore_features.events.listening.listener import Selection, listen
from tests.support.in_process.aws import Aws, allow, document, error_of, send
from tests.support.raw_asgi import plain
from workers.runtime.runner import run_job

URL = "http://127.0.0.1:9000/"
BODY = b"Action=ListUsers&Version=2010-05-08"


def list_users(api, *, service="iam", skew=timedelta(), token=None, access_key=None):
    """An IAM request whose signature is correct for the given scope, time and credentials."""
    keys = Credentials(access_key or api.key.access_key, api.key.secret_key, token)
    signer = SigV4Auth(keys, service, "us-east-1")
    form = {"content-type": "application/x-www-form-urlencoded"}
    request = AWSRequest("POST", URL, form, BODY)
    request.context["timestamp"] = (datetime.now(UTC) + skew).strftime("%Y%m%dT%H%M%SZ")
    signer._modify_request_before_signing(request)
    text = signer.string_to_sign(request, signer.canonical_request(request))
    signer._inject_signature_to_request(request, signer.signature(text, request))
    return send(api.site, "POST", URL, request.headers, BODY)


@pytest.mark.parametrize(
    ("change", "error"),
    [
        ({"skew": timedelta(days=-1)}, b"SignatureDoesNotMatch"),
        ({"skew": timedelta(days=1)}, b"SignatureDoesNotMatch"),
        ({"service": "sqs"}, b"SignatureDoesNotMatch"),
        ({"token": "not-a-session"}, b"InvalidClientTokenId"),
        ({"access_key": "x"}, b"InvalidClientTokenId"),
    ],
    ids=["expired", "future", "another service", "stray token", "malformed key"],
)
def test_iam_refuses_a_signature_that_is_not_valid_here_and_now(api, change, error):
    assert list_users(api).status == 200

    response = list_users(api, **change)

    assert response.status == 403
    assert error in response.body


def test_iam_refuses_a_disabled_key(api):
    assert list_users(api).status == 200

    credentials.disable(api.key.access_key)

    assert b"InvalidClientTokenId" in list_users(api).body


def test_a_copy_does_not_reveal_a_missing_source_to_a_user_who_may_not_list(api, bucket):
    copy = {"Bucket": bucket, "Key": "copy", "CopySource": f"{bucket}/missing"}
    actions = ["s3:GetObject", "s3:PutObject"]
    blind = Aws.of(api.new_user(allow(actions)))
    listing = Aws.of(api.new_user(allow([*actions, "s3:ListBucket"])))

    assert error_of(blind.s3.copy_object, **copy) == "AccessDenied"
    assert error_of(listing.s3.copy_object, **copy) == "NoSuchKey"


@pytest.mark.parametrize("denied", ["s3:ListBucketMultipartUploads", "s3:AbortMultipartUpload"])
def test_emptying_a_bucket_keeps_and_reports_uploads_that_the_user_may_not_touch(
    api, bucket, denied
):
    api.s3("POST", f"/{bucket}/open?uploads=")
    user = api.new_user(allow("s3:*"), allow(denied, Effect="Deny"))
    job = user.post(f"buckets/{bucket}/empty", {"confirm": bucket}, expect=202).json()["id"]

    run_job(job)

    assert user.get(f"batch/{job}").json()["failed"] == 1
    assert Upload.objects.get(bucket__name=bucket).key == "open"


def test_refused_swift_deletes_delete_nothing(api, bucket, monkeypatch):
    monkeypatch.setattr(deleting, "MAX_BULK_DELETES", 1)
    api.s3("PUT", f"/{bucket}/kept", b"data")
    line = f"{bucket}/kept\n".encode()

    api.site.swift("POST", f"{api.swift_account}?bulk-delete", line, expect=401)
    api.swift("POST", "?bulk-delete", line * 2, expect=413)
    api.swift("DELETE", f"/{bucket}/kept", headers={"x-if-delete-at": "1"}, expect=400)

    assert api.s3("GET", f"/{bucket}/kept").body == b"data"


def bucket_tagged(api, s3, tags):
    """A new bucket with these tags, which holds the object `kept`."""
    bucket = api.new_bucket()
    s3.put_object(Bucket=bucket, Key="kept", Body=b"data")
    if tags:
        tag_set = [{"Key": key, "Value": value} for key, value in tags.items()]
        s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": tag_set})
    return bucket


@pytest.mark.parametrize("key", ["s3:BucketTag", "s3:ResourceTag", "aws:ResourceTag"])
@pytest.mark.parametrize(
    ("tags", "status"),
    [
        ({"team": "red"}, 200),
        ({"TEAM": "red"}, 200),
        ({"team": "blue"}, 403),
        ({"owner": "red"}, 403),
        ({}, 403),
    ],
    ids=["same tag", "name in capitals", "another value", "another name", "no tags"],
)
def test_a_bucket_tag_condition_allows_only_buckets_with_that_tag(api, s3, key, tags, status):
    bucket = bucket_tagged(api, s3, tags)
    user = api.new_user(allow("s3:GetObject", Condition={"StringEquals": {f"{key}/Team": "red"}}))

    assert user.s3("GET", f"/{bucket}/kept").status == status


def test_a_deny_by_bucket_tag_prevents_deletes_until_the_tag_is_removed(api, s3):
    bucket = bucket_tagged(api, s3, {"protected": "yes"})
    protected = {"StringEquals": {"s3:BucketTag/protected": "yes"}}
    user = api.new_user(allow("s3:*"), allow("s3:DeleteObject", Effect="Deny", Condition=protected))

    assert user.s3("DELETE", f"/{bucket}/kept").status == 403
    assert api.s3("GET", f"/{bucket}/kept").body == b"data"

    s3.delete_bucket_tagging(Bucket=bucket)

    assert user.s3("DELETE", f"/{bucket}/kept").status == 204


def test_a_public_website_does_not_serve_an_object_with_a_customer_key(site, s3, bucket):
    public = allow("s3:GetObject", f"arn:aws:s3:::{bucket}/*", Principal="*")
    s3.put_bucket_policy(Bucket=bucket, Policy=document(public))
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "i"}})
    customer_key = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    s3.put_object(Bucket=bucket, Key="open", Body=b"page")
    s3.put_object(Bucket=bucket, Key="sealed", Body=b"page", **customer_key)
    s3.put_object(Bucket=bucket, Key="moved", WebsiteRedirectLocation="/secret", **customer_key)

    def visit(method, path):
        return site.send_s3(plain(method, path, headers={"host": f"{bucket}.s3-website.localhost"}))

    assert visit("GET", "/open").body == b"page"
    assert visit("GET", "/sealed").status == 403
    assert visit("HEAD", "/sealed").status == 403
    assert visit("GET", "/moved").status == 403


def test_an_object_acl_that_names_another_owner_is_refused_and_changes_nothing(
    api, other, s3, bucket
):
    ownership = {"Rules": [{"ObjectOwnership": "ObjectWriter"}]}
    s3.put_bucket_ownership_controls(Bucket=bucket, OwnershipControls=ownership)
    where = {"Bucket": bucket, "Key": "kept"}
    s3.put_object(**where, Body=b"data")
    before = s3.get_object_acl(**where)
    stranger = Aws.of(other).s3.list_buckets()["Owner"]["ID"]
    grants = [{"Grantee": {"Type": "CanonicalUser", "ID": stranger}, "Permission": "READ"}]

    given_away = {"Owner": {"ID": stranger}, "Grants": grants}
    assert error_of(s3.put_object_acl, **where, AccessControlPolicy=given_away) == "AccessDenied"

    after = s3.get_object_acl(**where)
    assert (after["Owner"], after["Grants"]) == (before["Owner"], before["Grants"])
    assert other.s3("GET", f"/{bucket}/kept").status == 403

    s3.put_object_acl(**where, AccessControlPolicy={"Owner": before["Owner"], "Grants": grants})
    assert other.s3("GET", f"/{bucket}/kept").body == b"data"


def test_listening_to_all_buckets_leaves_out_a_bucket_where_listening_is_denied(api, site):
    hidden, shown = api.new_bucket(), api.new_bucket()
    denial = allow("s3:ListenBucketNotification", f"arn:aws:s3:::{hidden}", Effect="Deny")
    user = api.new_user(allow("s3:*"), denial)
    who = Requester(user.key.access_key, ClientInfo())

    async def first_records():
        listener = await listen(site.store, who, None, Selection(events=["s3:ObjectCreated:*"]))
        try:
            # Events arrive in order, so that of `hidden` would be the first.
            for bucket in (hidden, shown):
                assert (await asyncio.to_thread(api.s3, "PUT", f"/{bucket}/new")).status == 200
            while (records := await listener.receive(1)) == []:
                pass
            return records
        finally:
            listener.close()

    assert [record["s3"]["bucket"]["name"] for record in bridge.run(first_records())] == [shown]
