"""Every cell of the table of operations, on every API that has the operation."""

import re
from types import SimpleNamespace

import pytest

from objects.access.operations import OPERATIONS
from objects.access.parameters import VALUES
from objstore_api.s3.operations import TABLE
from tests.objstore_api.operation_cases import CASES, NEW, REDIRECT, UNTIL
from tests.support.in_process.aws import allow
from tests.support.in_process.boto import post_form

TAG_KEYS = ("aws:requesttag/team", "s3:requestobjecttag/team", "s3:existingobjecttag/team")
ALL_KEYS = {*VALUES, *TAG_KEYS}
# Sent with S3's requests to operations that do not act on them.
NOISE = {
    "x-amz-metadata-directive": "COPY",
    "x-amz-object-ownership": "ObjectWriter",
    "x-amz-storage-class": "STANDARD",
    "x-amz-tagging": "Team=noise",
}


@pytest.fixture
def world(api, small_parts):
    """A locked bucket with a version and an open upload, and a bucket that anybody may use."""
    bucket, free = api.new_bucket("Enabled"), api.new_bucket("Enabled")
    for name in (bucket, free):
        api.put(f"buckets/{name}/object-lock", {"enabled": True}, expect=200)
    api.put(f"buckets/{bucket}/tags", {"tags": {"stage": "live"}}, expect=200)
    api.s3("PUT", f"/{free}/k", b"data", {"x-amz-tagging": "Team=red"})
    old = {"x-amz-tagging": "Team=old"}
    api.s3("PUT", f"/{bucket}/cold", b"data", old | {"x-amz-storage-class": "GLACIER"})
    old |= {"x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": UNTIL}
    stored = api.s3("PUT", f"/{bucket}/k", b"data", old | {"x-amz-object-lock-legal-hold": "OFF"})
    begun = api.s3("POST", f"/{bucket}/open?uploads=", headers=NEW | REDIRECT).body.decode()
    upload = re.search("<UploadId>(.*)</UploadId>", begun)[1]
    part = api.s3("PUT", f"/{bucket}/open?partNumber=1&uploadId={upload}", b"part")["etag"]
    version, account = stored["x-amz-version-id"], api.tenant.account_id
    return SimpleNamespace(
        bucket=bucket,
        free=free,
        version=version,
        upload=upload,
        part=part,
        account=account,
        owner=api.tenant.canonical_id,
    )


def filled(value, world):
    if isinstance(value, dict):
        return {name: filled(inner, world) for name, inner in value.items()}
    if isinstance(value, list):
        return [filled(inner, world) for inner in value]
    if not isinstance(value, str):
        return value
    return re.sub(r"\{(\w+)\}", lambda found: getattr(world, found[1]), value)


def status_of(case, user, world):
    """403 also for a batch whose item was denied."""
    method, path = filled(case.request, world).split()
    body, headers = filled(case.body, world), filled(case.headers, world)
    if case.api == "rest":
        response = user.request(method, path, body or b"", headers=headers)
        status, text = response.status_code, response.getvalue()
    elif case.api == "swift":
        return user.swift(method, path, headers=headers).status
    else:
        if case.api == "form":
            response = post_form(user, world.bucket, body)
        else:
            acts_on = OPERATIONS[case.operation].keys
            is_write = "s3:x-amz-storage-class" in acts_on or case.operation == "CopySource"
            response = user.s3(method, path, body.encode(), ({} if is_write else NOISE) | headers)
        status, text = response.status, response.body
    assert status >= 400 or b"AccessDenied" in text or not re.search(b'<Error>|"failed":1', text)
    return 403 if b"AccessDenied" in text else status


def exactly(keys):
    """Holds only if these keys have these values, and no other key of an operation has any."""
    absent = ALL_KEYS - {name.lower() for name in keys}
    return {"StringNotLike": dict.fromkeys(absent, "*")} | ({"StringLike": keys} if keys else {})


@pytest.mark.parametrize("case", CASES, ids=str)
def test_an_operation_needs_its_actions_and_has_its_keys(api, world, case):
    actions = [f"s3:{name}" for name in case.actions.split()]
    elsewhere = allow("s3:*", f"arn:aws:s3:::{world.free}*")
    if case.granted:
        elsewhere = allow("s3:*", f"arn:aws:s3:::{world.bucket}/{case.granted}")
    for action in actions:
        others = [one for one in actions if one != action]
        user = api.new_user(elsewhere, *([allow(others)] if others else []))
        assert status_of(case, user, world) == 403, f"it works without {action}"

    user = api.new_user(elsewhere, allow(actions, Condition=exactly(filled(case.keys, world))))
    status = status_of(case, user, world)

    assert status < 300 or status == case.status


def test_every_operation_with_keys_or_several_actions_has_a_case():
    needing = {name for name, row in OPERATIONS.items() if row.keys or len(row.needs) > 1}
    # The replication protocol has tests of its own, in test_replication_access.py.
    elsewhere = {"ReplicateObject", "ListReplicas"}
    # So have MinIO's extensions, in tests/objstore_api/s3/minio.
    elsewhere |= {"ListenBucketNotification", "ListenNotification", "ForceDeleteBucket"}
    assert needing - {case.operation for case in CASES} == elsewhere


def test_every_s3_operation_that_is_not_public_has_a_row():
    assert {row.name for row in TABLE if not row.public} <= OPERATIONS.keys()


def test_every_key_of_a_row_has_a_value():
    keys = {key for row in OPERATIONS.values() for key in row.keys}
    assert {key for key in keys if not key.endswith("/")} == VALUES.keys()
