"""Small replicas in batches: each item counts by itself, and single requests are the fallback."""

import base64
import hashlib
import json
from uuid import uuid4

import pytest
from crc32c import crc32c

from objects.rate_limits.token_buckets import LocalBuckets, SharedBuckets
from objects.services.access_logs import recording
from objects.store import Store
from objstore_api.s3.handlers import replication as handlers
from objstore_core.tenants.models import AccountUser
from objstore_features.replication.formats import batch_format
from objstore_features.replication.formats.batch_format import Item
from objstore_features.replication.formats.manifest import DIGEST_HEADER, VERSIONS_HEADER
from objstore_features.replication.models import Link, Transfer
from objstore_features.replication.sending import sender
from tests.support.front import error, serving, to_site
from tests.support.in_process.boto import read
from tests.support.in_process.replicating import DELETES, link, own_remote, run, versions
from tests.support.repository import REPOSITORY

GOLDEN = json.loads((REPOSITORY / "tests/golden/replication_batch.json").read_text())
CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": b"k" * 32}
ALLOW = {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}
DENY = {"Effect": "Deny", "Action": "s3:ReplicateObject", "Resource": "arn:aws:s3:::*/denied"}


@pytest.fixture
def target(api):
    yield api.new_bucket("Enabled")
    Link.objects.all().delete()


@pytest.fixture
def front(site, api, versioned, target, monkeypatch):
    """Only the key `first` travels alone, and its response announces batches."""
    monkeypatch.setitem(sender._SLOTS, "small", 1)
    with serving(to_site(site.send_s3)) as front:
        remote = own_remote(api.new_user(ALLOW, DENY), front)
        link(api, versioned, (f"arn:objstore:s3:{remote}::{target}", DELETES))
        put(api, versioned, "first")
        yield front


def put(api, bucket, *names):
    for name in names:
        assert api.s3("PUT", f"/{bucket}/{name}", name.encode()).status == 200


def keys(bucket):
    return [version.key for version in versions(bucket)]


def is_batch(call):
    return call.method == "POST" and not call.key


def sent_alone(front):
    return {call.key for call in front.calls if call.method == "POST" and call.key}


def item(key, content=b"data", **fields):
    manifest = {"action": "put", "identity": str(uuid4()), "size": len(content)}
    text = json.dumps(manifest | {"last_modified": "2024-07-11T10:00:00Z"} | fields).encode()
    body = len(text).to_bytes(4) + text + content + crc32c(content).to_bytes(4)
    return Item(key, hashlib.sha256(text).hexdigest(), body)


def post(api, bucket, digest, body):
    return api.s3("POST", f"/{bucket}?objstore-replica", body, {DIGEST_HEADER: digest})


def codes(api, bucket, *items):
    answer = post(api, bucket, *batch_format.encode(items))
    assert answer.status == 200, answer.body
    return [result.get("code") for result in json.loads(answer.body)["results"]]


def test_every_kind_of_small_change_arrives_in_order(api, s3, versioned, target, front):
    put(api, versioned, *map(str, range(70)))
    where = {"Bucket": versioned, "Key": 'ü "/../+'}
    ids = [s3.put_object(**where, Body=bytes(size))["VersionId"] for size in range(3)]
    s3.put_object_tagging(**where, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    s3.delete_object(**where, VersionId=ids[1])
    s3.delete_object(**where)
    s3.put_object(Bucket=versioned, Key="sse", Body=b"one", ServerSideEncryption="AES256")
    s3.put_object(Bucket=versioned, Key="sse-c", Body=b"two", **CUSTOMER)
    s3.put_object(Bucket=versioned, Key="bigger", Body=bytes(65 << 10))
    run(versioned)

    fields = ("key", "etag", "tags", "is_marker", "is_latest", "last_modified", "encryption__mode")
    assert list(versions(target).values(*fields)) == list(versions(versioned).values(*fields))
    assert (read(s3, target, "sse"), read(s3, target, "sse-c", **CUSTOMER)) == (b"one", b"two")
    assert {version.replication for version in versions(versioned)} == {"COMPLETED"}
    assert sent_alone(front) == {"first", "bigger"}


def test_a_refusal_at_either_side_fails_only_its_own_key(api, s3, versioned, target, front):
    put(api, versioned, "a", "denied", "secret", "z")
    deny = {"Principal": "*", "Action": "s3:Get*", "Resource": f"arn:aws:s3:::{versioned}/secret"}
    s3.put_bucket_policy(Bucket=versioned, Policy=json.dumps({"Statement": [DENY | deny]}))
    run(versioned)
    assert (keys(target), sent_alone(front)) == (["a", "first", "z"], {"first"})
    failed = Transfer.objects.filter(last_error__contains="AccessDenied")
    assert {transfer.key for transfer in failed} == {"denied", "secret"}
    assert not any(b"secret" in call.body for call in front.calls)


def test_an_older_destination_gets_no_batch(api, versioned, target, front):
    def as_version_2(call):
        status, headers, body = front.forward(call)
        headers.pop(VERSIONS_HEADER, None)
        return status, headers, body

    front.answer = as_version_2
    put(api, versioned, "a", "b")
    run(versioned)
    assert keys(target) == ["a", "b", "first"]
    assert not any(map(is_batch, front.calls))


@pytest.mark.parametrize(
    "answer",
    [error(405, "MethodNotAllowed"), (200, {}, b""), (200, {}, b'{"results": []}'), None],
    ids=["older gateway", "no document", "too few results", "lost"],
)
def test_the_items_of_a_failed_batch_are_sent_alone(api, versioned, target, front, answer):
    front.misbehave(is_batch, lambda call: answer or front.lose_answer(call))
    put(api, versioned, "a", "b")
    run(versioned)
    assert any(map(is_batch, front.calls))
    assert keys(target) == sorted(sent_alone(front)) == ["a", "b", "first"]
    assert not Transfer.objects.exists()


def test_a_bad_item_fails_alone(api, target):
    damaged = item("damaged")
    expected = {
        item("denied"): "AccessDenied",
        item("a"): None,
        damaged._replace(body=damaged.body.replace(b"data", b"date")): "BadDigest",
        item("swapped")._replace(body=damaged.body): "BadDigest",
        item("short", size=5): "IncompleteBody",
        item("unknown", colour="red"): "InvalidArgument",
        item("locked", lock={"lock_hold": True}): "InvalidRequest",
        item("piece", piece={"size": 65536, "offset": 0}): "InvalidArgument",
        item("absent", b"", action="amend"): "NoSuchKey",
        item("k" * 1025): "KeyTooLongError",
        item("\0"): "InvalidURI",
        item("z"): None,
    }
    assert codes(api.new_user(ALLOW, DENY), target, *expected) == list(expected.values())
    assert keys(target) == ["a", "z"]


def test_a_malformed_batch_changes_nothing(api, target):
    digest, body = batch_format.encode([item("key")])
    future = body.replace(b'"version":3', b'"version":4')
    requests = [
        batch_format.encode([]),
        batch_format.encode([item("twice"), item("twice")]),
        batch_format.encode([item(str(number)) for number in range(65)]),
        batch_format.encode([item("large", bytes(2 << 20))]),
        (digest, body.replace(b':"key"', b':"kez"')),
        (digest, body[:-1]),
        (digest, body + b"x"),
        (hashlib.sha256(future[4 : 4 + int.from_bytes(future[:4])]).hexdigest(), future),
    ]
    assert {post(api, target, *request).status for request in requests} == {400}
    assert keys(target) == []


@pytest.mark.parametrize(
    ("limit", "code"), [("quota_objects", "QuotaExceeded"), ("rate_limit", "SlowDown")]
)
def test_limits_count_each_item_once(api, target, monkeypatch, limit, code):
    tokens = LocalBuckets()

    async def take_without_refill(_, limits):
        return tokens.take(limits, now=0)

    api.patch(f"buckets/{target}/limits", {limit: 3}, expect=200)
    monkeypatch.setattr(SharedBuckets, "take", take_without_refill)
    results = codes(api, target, *map(item, "abcde"))
    assert (results.count(None), results.count(code), len(keys(target))) == (3, 2, 3)


def test_a_deny_that_comes_before_the_commit_stops_only_its_own_item(api, target, monkeypatch):
    user, commit = api.new_user(ALLOW), Store.commit

    async def deny_and_commit(store, row, found):
        policy = {"Version": "2012-10-17", "Statement": [ALLOW, DENY]}
        await store.control(AccountUser.objects.filter(pk=user.user.pk).update, policy=policy)
        return await commit(store, row, found)

    monkeypatch.setattr(Store, "commit", deny_and_commit)
    assert codes(user, target, item("denied"), item("a")) == ["AccessDenied", None]


def test_the_access_log_has_each_item(api, target, monkeypatch):
    records = []
    monkeypatch.setattr(handlers, "is_logged", lambda _: True)
    monkeypatch.setattr(recording, "add_request", lambda *given: records.append(given[-1]))
    codes(api.new_user(ALLOW, DENY), target, item("a"), item("denied"))
    assert [(record.key, record.status) for record in records] == [("a", 200), ("denied", 403)]


def test_the_golden_batch_is_written_and_accepted(api, s3, target):
    request = (GOLDEN["index_sha256"], base64.b64decode(GOLDEN["body"]))
    items = [Item(key, digest, base64.b64decode(body)) for key, digest, body in GOLDEN["items"]]
    assert batch_format.encode(items) == request
    assert post(api, target, *request).body.decode() == GOLDEN["answer"]
    assert read(s3, target, "a") == b"0123456789abcdef"
