"""A correctly signed form stores nothing unless its policy is well formed."""

import base64
import hmac
import json

import pytest

from tests.support.raw_asgi import plain

EXPIRATION = "2999-01-01T00:00:00Z"
ANY_TARGET = [["starts-with", "$bucket", ""], ["starts-with", "$key", ""]]


def encoded(document):
    text = document if isinstance(document, bytes) else json.dumps(document).encode()
    return base64.b64encode(text).decode()


def policy_with(*conditions, expiration=EXPIRATION):
    return encoded({"expiration": expiration, "conditions": [*ANY_TARGET, *conditions]})


def post(api, bucket, policy):
    """Upload four bytes to the key `posted`, with a valid V2 signature of `policy`."""
    signature = hmac.digest(api.key.secret_key.encode(), policy.encode(), "sha1")
    fields = {
        "key": "posted",
        "AWSAccessKeyId": api.key.access_key,
        "policy": policy,
        "signature": base64.b64encode(signature).decode(),
        "file": "data",
    }
    body = "".join(
        f'--b\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n'
        for name, value in fields.items()
    )
    form = {"content-type": "multipart/form-data; boundary=b"}
    return api.site.send_s3(plain("POST", f"/{bucket}", f"{body}--b--\r\n".encode(), form))


MALFORMED = {
    "not base64": "a",
    "not UTF-8": encoded(b'{"expiration": "\xff"}'),
    "not JSON": encoded(b"{"),
    "not an object": encoded([]),
    "nested too deeply": encoded(b"[" * 20_000),
    "no expiration": encoded({"conditions": ANY_TARGET}),
    "expiration without a zone": policy_with(expiration="2999-01-01T00:00:00"),
    "expiration on no day": policy_with(expiration="2999-02-30T00:00:00Z"),
    "no conditions": encoded({"expiration": EXPIRATION}),
    "empty conditions": encoded({"expiration": EXPIRATION, "conditions": []}),
    "empty condition": policy_with({}),
    "two fields in a condition": policy_with({"key": "posted", "acl": ""}),
    "unknown operator": policy_with(["ends-with", "$key", "posted"]),
    "field without a dollar sign": policy_with(["eq", "key", "posted"]),
    "no value": policy_with(["eq", "$key"]),
    "null value": policy_with({"key": None}),
    "range with one bound": policy_with(["content-length-range", 0]),
    "negative range": policy_with(["content-length-range", -1, 10]),
    "reversed range": policy_with(["content-length-range", 10, 1]),
    "range of words": policy_with(["content-length-range", "none", "many"]),
}


def test_a_form_with_a_well_formed_policy_is_stored(api, bucket):
    policy = policy_with({"key": "posted"}, ["content-length-range", 4, "4"])

    assert post(api, bucket, policy).status == 204
    assert api.s3("GET", f"/{bucket}/posted").body == b"data"


@pytest.mark.parametrize("fault", MALFORMED)
def test_a_form_with_a_malformed_policy_is_refused_and_stores_nothing(api, bucket, fault):
    response = post(api, bucket, MALFORMED[fault])

    assert response.status == 400
    assert b"<Code>InvalidPolicyDocument</Code>" in response.body
    assert api.s3("HEAD", f"/{bucket}/posted").status == 404


@pytest.mark.parametrize(
    ("policy", "code"),
    [
        (policy_with(expiration="2001-01-01T00:00:00Z"), "AccessDenied"),
        (policy_with({"key": "another"}), "AccessDenied"),
        (encoded({"expiration": EXPIRATION, "conditions": ANY_TARGET[:1]}), "AccessDenied"),
        (policy_with(["content-length-range", 0, 3]), "EntityTooLarge"),
        (policy_with(["content-length-range", 5, 9]), "EntityTooSmall"),
    ],
    ids=["expired", "another key", "field without a condition", "too large", "too small"],
)
def test_a_form_that_breaks_its_policy_is_refused_and_stores_nothing(api, bucket, policy, code):
    assert f"<Code>{code}</Code>".encode() in post(api, bucket, policy).body
    assert api.s3("HEAD", f"/{bucket}/posted").status == 404
