"""GraphQL mutations have the effects, and meet the refusals, of the other APIs."""

from urllib.parse import urlsplit

import pytest

from objstore_core.base.names import random_hex
from tests.objects.access_logs.test_access_logs import delivered, records
from tests.objstore_api.operation_cases import UNTIL
from tests.support.commands import run_json
from tests.support.in_process.boto import read
from tests.support.in_process.graphql import codes, data, send
from tests.support.raw_asgi import plain


def mutate(api, field, **variables):
    (value,) = data(api, f"mutation {{ {field} }}", **variables).values()
    return value


def copy(source, target, key="copy", selection="key"):
    arguments = f'sourceBucket: "{source}", sourceKey: "k", bucket: "{target}", key: "{key}"'
    return f"copyObject({arguments}) {{ {selection} }}"


def test_a_bucket_is_created_tagged_and_deleted(api, s3):
    name = f"made-{random_hex(8)}"
    selection = "name settings { tags objectLock { enabled } }"
    field = f'createBucket(name: "{name}", objectLock: true, tags: {{a: "b"}}) {{ {selection} }}'

    assert mutate(api, field) == {
        "name": name,
        "settings": {"tags": {"a": "b"}, "objectLock": {"enabled": True}},
    }
    query = f'mutation ($tags: StringMap!) {{ tagBucket(name: "{name}", tags: $tags) }}'
    data(api, query, tags={"cost centre": "7"})
    assert s3.get_bucket_tagging(Bucket=name)["TagSet"] == [{"Key": "cost centre", "Value": "7"}]
    data(api, query, tags={})
    api.get(f"buckets/{name}/tags", expect=404)
    assert mutate(api, f'deleteBucket(name: "{name}")') is True
    api.get(f"buckets/{name}", expect=404)


def test_an_object_is_tagged_copied_into_an_encrypted_bucket_and_deleted(
    api, s3, bucket, versioned
):
    api.put(f"buckets/{versioned}/encryption", {"algorithm": "AES256"}, expect=200)
    s3.put_object(Bucket=bucket, Key="k", Body=b"bytes", Metadata={"m": "1"})

    mutate(api, f'tagObject(bucket: "{bucket}", key: "k", tags: {{team: "red"}})')
    copied = mutate(api, copy(bucket, versioned, selection="size versionId"))

    head = s3.head_object(Bucket=versioned, Key="copy")
    assert copied == {"size": 5, "versionId": head["VersionId"]}
    assert (head["Metadata"], head["ServerSideEncryption"]) == ({"m": "1"}, "AES256")
    assert api.get(f"buckets/{versioned}/object-tags/copy").json() == {"tags": {"team": "red"}}
    assert read(s3, versioned, "copy") == b"bytes"
    deleted = mutate(api, f'deleteObject(bucket: "{versioned}", key: "copy") {{ isDeleteMarker }}')
    assert deleted == {"isDeleteMarker": True}
    api.get(f"buckets/{versioned}/objects/copy", expect=404)


def test_a_lock_and_a_quota_hold(api, operator, versioned):
    api.put(f"buckets/{versioned}/object-lock", {"enabled": True}, expect=200)
    lock = {"x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": UNTIL}
    stored = api.put(f"buckets/{versioned}/objects/k", b"12345", headers=lock, expect=200).json()
    api.new_token(role="operator").patch(f"buckets/{versioned}/limits", {"quota_bytes": 7})
    arguments = f'bucket: "{versioned}", key: "k", versionId: "{stored["version_id"]}"'

    assert codes(api, f"mutation {{ {copy(versioned, versioned)} }}") == ["QuotaExceeded"]
    assert codes(api, f"mutation {{ deleteObject({arguments}) {{ key }} }}") == ["AccessDenied"]
    assert codes(api, f'mutation {{ deleteBucket(name: "{versioned}") }}') == ["BucketNotEmpty"]
    mutate(api, f"deleteObject({arguments}, bypassGovernance: true) {{ key }}")
    assert mutate(api, f'deleteBucket(name: "{versioned}")')


def test_a_presigned_url_works_on_s3(site, api, bucket):
    api.put(f"buckets/{bucket}/objects/k", b"bytes", expect=200)
    signed = mutate(api, f'presign(bucket: "{bucket}", key: "k") {{ url method headers }}')
    url = urlsplit(signed["url"])

    answer = site.send_s3(plain("GET", f"{url.path}?{url.query}", headers={"host": url.netloc}))

    assert (signed["method"], answer.status, answer.body) == ("GET", 200, b"bytes")


def test_a_read_only_token_changes_nothing(api, bucket):
    api.put(f"buckets/{bucket}/objects/k", b"x", expect=200)
    fields = [
        f'createBucket(name: "new-{bucket}") {{ name }}',
        f'tagBucket(name: "{bucket}", tags: {{a: "b"}})',
        f'tagObject(bucket: "{bucket}", key: "k", tags: {{a: "b"}})',
        copy(bucket, bucket),
        f'deleteObject(bucket: "{bucket}", key: "k") {{ key }}',
        f'deleteBucket(name: "{bucket}")',
        f'presign(bucket: "{bucket}", key: "k", method: PUT) {{ url }}',
    ]
    reader = api.new_token(scopes=["read"])
    assert codes(reader, f"mutation {{ {' '.join(fields)} }}") == ["AccessDenied"] * len(fields)


@pytest.mark.parametrize("key", ["", "\\u0000", "k" * 1025])
def test_an_impossible_key_is_a_client_error(api, bucket, key):
    api.put(f"buckets/{bucket}/objects/k", b"x", expect=200)
    named = f'bucket: "{bucket}", key: "{key}"'
    mutations = f"""mutation {{ deleteObject({named}) {{ key }} tagObject({named}, tags: {{}})
        presign({named}) {{ url }} {copy(bucket, bucket, key)} }}"""

    errors = send(api, mutations)[1]["errors"]

    assert [error["extensions"]["status"] for error in errors] == [400] * 4
    assert len(api.get(f"buckets/{bucket}/objects").json()["results"]) == 1


def test_each_field_is_a_line_of_the_access_log(site, api, s3, bucket):
    logs = api.new_bucket()
    run_json("access_log", "enable", bucket, f"{logs}/log/")

    response = api.post(
        "/graphql",
        {"query": f'mutation {{ deleteObject(bucket: "{bucket}", key: "k") {{ key }} }}'},
    )

    [line] = [one for one in records(delivered(site, s3, logs)) if one[7] == "k"]
    assert line[5:7] == [response["X-Request-Id"], "API.DELETE.OBJECT"]
    assert line[8].startswith("DELETE /graphql")


def test_a_policy_sees_the_source_of_a_copy(api, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"a")
    condition = {"StringLike": {"s3:x-amz-copy-source": f"*{bucket}/k"}}
    user = api.new_user(
        {"Effect": "Allow", "Action": "s3:*", "Resource": "*"},
        {"Effect": "Deny", "Action": "s3:PutObject", "Resource": "*", "Condition": condition},
    )

    source = {"x-amz-copy-source": f"{bucket}/k"}
    assert user.s3("PUT", f"/{bucket}/copy", headers=source).status == 403
    assert codes(user, f"mutation {{ {copy(bucket, bucket)} }}") == ["AccessDenied"]
