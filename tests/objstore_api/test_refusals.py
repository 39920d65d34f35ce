"""Requests that must be refused before they authenticate, reveal or delete anything."""

from datetime import UTC, datetime, timedelta

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from objects.models import Upload
from objstore_api.swift.handlers import deleting
from objstore_core.tenants import credentials
from tests.support.in_process.aws import Aws, allow, error_of, send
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
