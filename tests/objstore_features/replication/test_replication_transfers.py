"""Large replicas in resumable pieces, and destinations that are slow, silent or of version 1."""

import asyncio
import base64
import hashlib
import json
import random
import threading
from contextlib import ExitStack, closing
from dataclasses import replace
from datetime import timedelta
from functools import partial
from types import SimpleNamespace

import msgspec
import pytest
from botocore.exceptions import ClientError
from django.db.models import F

from objects.models import Upload
from objstore_core.base import config as configuration
from objstore_core.base.errors import InvalidRequest
from objstore_core.base.io import transfers
from objstore_core.base.io.streams import Whole
from objstore_core.jobs.step import GiveUp, NotYet
from objstore_core.tenants.models import AccountUser
from objstore_features.replication.formats import framing
from objstore_features.replication.formats.manifest import (
    DIGEST_HEADER,
    VERSIONS_HEADER,
    parse_manifest,
)
from objstore_features.replication.models import Link, Transfer
from objstore_features.replication.peers import remote_client, remotes
from objstore_features.replication.sending import admission
from objstore_features.replication.transfers import pump
from tests.support.front import dripping, endless, error, serving, to_site
from tests.support.in_process.boto import read, upload_parts
from tests.support.in_process.replicating import (
    apply_lifecycle,
    link,
    own_remote,
    run,
    run_until,
    shrink_pieces,
    versions,
)
from tests.support.memory import budget_of
from tests.support.repository import REPOSITORY
from workers.handlers.replicas.replicate import replicate
from workers.handlers.replicas.replication_verify import replication_verify

PIECE = 128 << 10
LARGE = random.Random(0).randbytes(4 * PIECE + 1000)
CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": b"k" * 32}
GOLDEN = json.loads((REPOSITORY / "tests/golden/replication.json").read_text())


@pytest.fixture
def target(api, monkeypatch):
    shrink_pieces(monkeypatch, PIECE)
    yield api.new_bucket("Enabled")
    Link.objects.all().delete()


@pytest.fixture
def front(site, api, versioned, target):
    """`versioned` replicates to `target` through it."""
    with serving(to_site(site.send_s3)) as front:
        link(api, versioned, (f"arn:objstore:s3:{own_remote(api, front)}::{target}", {}))
        yield front


def the_link():
    return str(Link.objects.get().id)


def offsets(front):
    found = (call.manifest.get("piece", {}).get("offset") for call in front.calls)
    return [offset // PIECE for offset in found if offset is not None]


def has_sent(pieces):
    return Transfer.objects.filter(sent_bytes__gte=pieces * PIECE).exists


def staged(bucket):
    return Upload.objects.filter(bucket__name=bucket, state="open")


@pytest.mark.parametrize("encryption", [{}, {"ServerSideEncryption": "AES256"}, CUSTOMER])
@pytest.mark.parametrize("is_multipart", [False, True])
def test_a_large_replica_resumes_and_equals_its_source(
    api, s3, versioned, target, small_parts, encryption, is_multipart
):
    key = CUSTOMER if encryption is CUSTOMER else {}
    link(api, versioned, (target, {}))
    if is_multipart:
        upload_parts(s3, versioned, "k", [LARGE[:200_000], LARGE[200_000:]], encryption, key)
    else:
        s3.put_object(Bucket=versioned, Key="k", Body=LARGE, **encryption)
    run_until(replicate, the_link(), has_sent(2))
    assert staged(target).get().sent_parts.count() == 2
    assert not versions(target).exists()
    run(versioned)

    assert read(s3, target, "k", **key) == LARGE
    assert read(s3, target, "k", Range="bytes=131000-400000", **key) == LARGE[131_000:400_001]
    source, replica = (versions(name).get() for name in (versioned, target))
    for name in ("etag", "parts", "checksums", "last_modified"):
        assert getattr(replica, name) == getattr(source, name)
    assert (replica.encryption or {}).get("mode") == (source.encryption or {}).get("mode")
    assert (source.replication, staged(target).count()) == ("COMPLETED", 0)


@pytest.mark.parametrize("lost", [1, 4])
def test_no_piece_is_sent_twice_after_a_stop_or_a_lost_answer(
    api, s3, versioned, target, front, lost
):
    s3.put_object(Bucket=versioned, Key="k", Body=LARGE)
    run_until(replicate, the_link(), has_sent(1))
    status = api.get(f"buckets/{versioned}/replication/status").json()["results"][0]
    assert status["pending_bytes"] == len(LARGE) - PIECE
    front.misbehave(
        lambda call: call.manifest.get("piece", {}).get("offset") == lost * PIECE, front.lose_answer
    )
    for _ in range(2):
        run(versioned)
    assert (offsets(front), read(s3, target, "k")) == ([0, 1, 2, 3, 4], LARGE)
    assert not Transfer.objects.exists()


def test_pieces_that_the_destination_dropped_are_sent_again(s3, versioned, target, front):
    s3.put_object(Bucket=versioned, Key="k", Body=LARGE)
    run_until(replicate, the_link(), has_sent(2))
    s3.abort_multipart_upload(Bucket=target, Key="k", UploadId=staged(target).get().id.hex)
    run(versioned)
    assert (offsets(front), read(s3, target, "k")) == ([0, 1, 0, 1, 2, 3, 4], LARGE)


def test_lifecycle_aborts_the_pieces_of_a_replica_only_when_they_stop_coming(
    s3, versioned, target, front
):
    s3.put_object(Bucket=versioned, Key="k", Body=LARGE)
    run_until(replicate, the_link(), has_sent(1))
    staged(target).update(initiated=F("initiated") - timedelta(days=30))
    apply_lifecycle(target, abort_uploads_days=20)
    assert staged(target).exists()
    apply_lifecycle(target, abort_uploads_days=2)
    assert not staged(target).exists()


def test_a_client_cannot_slip_its_own_part_into_a_replica(s3, versioned, target, front):
    s3.put_object(Bucket=versioned, Key="k", Body=LARGE)
    run_until(replicate, the_link(), has_sent(2))
    where = {"Bucket": target, "Key": "k", "UploadId": staged(target).get().id.hex}
    s3.upload_part(**where, PartNumber=2, Body=bytes(PIECE))
    run(versioned)
    assert read(s3, target, "k") == LARGE


def test_a_damaged_piece_is_refused(s3, versioned, target, front):
    s3.put_object(Bucket=versioned, Key="k", Body=LARGE)
    front.misbehave(
        lambda call: len(call.body) > PIECE,
        lambda call: front.forward(replace(call, body=call.body[:-9] + b"wrong" + call.body[-4:])),
    )
    run(versioned)
    assert "BadDigest" in Transfer.objects.get().last_error
    assert not staged(target).get().sent_parts.exists()


def test_a_large_replica_needs_room_once(api, s3, versioned, target, front):
    limits = f"buckets/{target}/limits"
    api.patch(limits, {"quota_bytes": len(LARGE) - 1}, expect=200)
    s3.put_object(Bucket=versioned, Key="k", Body=LARGE)
    run(versioned)
    assert (offsets(front), "quota" in Transfer.objects.get().last_error) == ([], True)
    api.patch(limits, {"quota_bytes": len(LARGE)}, expect=200)
    run(versioned)
    assert read(s3, target, "k") == LARGE


def test_stalled_large_transfers_block_no_other_object(s3, versioned, target, front):
    released = threading.Event()
    front.misbehave(
        lambda call: call.key.startswith("large"),
        lambda call: released.wait(120) and front.forward(call),
    )
    for number in range(6):
        s3.put_object(Bucket=versioned, Key=f"large{number}", Body=LARGE)
    s3.put_object(Bucket=versioned, Key="medium", Body=LARGE[:PIECE])

    def others_arrive():
        if versions(target).count() == 1 and versions(versioned).count() == 7:
            s3.put_object(Bucket=versioned, Key="small and later", Body=b"x")
        return versions(target).count() == 2

    run_until(replicate, the_link(), others_arrive)
    released.set()
    run(versioned)
    assert versions(target).count() == 8


def test_a_time_slice_ends_only_between_pieces(s3, versioned, target, front, monkeypatch):
    monkeypatch.setattr(pump, "TURN_S", 0.2)
    released = threading.Event()
    front.misbehave(
        lambda call: call.key == "large", lambda call: released.wait(120) and front.forward(call)
    )
    s3.put_object(Bucket=versioned, Key="large", Body=LARGE)
    with closing(replicate(the_link(), None, None)) as steps:
        assert any(call.key == "large" for _ in steps for call in front.calls)
        assert next(steps).cursor is None  # this waited for longer than a turn
        s3.put_object(Bucket=versioned, Key="medium", Body=LARGE[:PIECE])
        assert next(step for step in steps if versions(target).exists()).cursor is None
        released.set()
        assert any(step.cursor is not None for step in steps)


def test_large_transfers_take_turns(s3, versioned, target, front):
    for number in range(5):
        s3.put_object(Bucket=versioned, Key=f"long{number}", Body=LARGE * 4)
    s3.put_object(Bucket=versioned, Key="short", Body=LARGE[: PIECE + 1])
    run_until(replicate, the_link(), versions(target).exists)
    assert [one.key for one in versions(target)] == ["short"]


def test_a_destination_of_version_1_gets_whole_replicas(s3, versioned, target, front):
    def as_version_1(call):
        if "piece" in call.manifest:
            return error(400, "InvalidArgument")
        status, headers, body = front.forward(call)
        headers.pop(VERSIONS_HEADER, None)
        return status, headers, body

    front.answer = as_version_1
    s3.put_object(Bucket=versioned, Key="k", Body=LARGE)
    run(versioned)
    assert (offsets(front), read(s3, target, "k")) == ([], LARGE)


@pytest.mark.parametrize("name", GOLDEN)
def test_the_golden_requests_are_written_and_accepted(api, s3, target, name):
    for request in GOLDEN[name]["requests"]:
        body = base64.b64decode(request["body"])
        headers = {DIGEST_HEADER: request["manifest_sha256"]}
        answer = api.s3("POST", f"/{target}/k?objstore-replica", body, headers)
        assert (answer.status, answer.body.decode()) == (200, request["answer"])

        start = 4 + int.from_bytes(body[:4])
        manifest = parse_manifest(body[4:start])
        content = Whole(body[start : start + manifest.request_bytes])
        assert asyncio.run(encoded(manifest, content)) == body
    assert read(s3, target, "k") == b"0123456789abcdef" * GOLDEN[name]["repeats"]


async def test_a_piece_is_charged_for_the_blocks_that_it_gathers(monkeypatch):
    manifest = SimpleNamespace(piece=object(), request_bytes=3 * framing.BLOCK_BYTES)
    monkeypatch.setattr(framing, "parse_manifest", lambda _: manifest)
    body = Whole(bytes(framing.length(b"", manifest)))

    with budget_of(48 << 20) as budget, closing(transfers.Transfer(None, None)):
        await framing.decode(body, hashlib.sha256().hexdigest())
        assert budget.transfers.used > 2 * framing.BLOCK_BYTES


async def encoded(manifest, content):
    text = msgspec.json.encode(manifest)
    return b"".join([piece async for piece in framing.encode(text, manifest, content)])


@pytest.mark.parametrize("how", [dripping, endless])
def test_an_answer_without_end_fails_its_own_key_only(
    api, s3, versioned, target, front, monkeypatch, how
):
    monkeypatch.setattr(remote_client, "ANSWER_S", 0.5)
    front.misbehave(lambda call: call.key == "bad", lambda _: how(front))
    s3.put_object(Bucket=versioned, Key="bad", Body=b"x")
    with pytest.raises(NotYet, match=r"in time|too long"):
        list(replicate(the_link(), None, None))
    failures = api.get(f"buckets/{versioned}/replication/failures").json()["results"]
    assert [one["key"] for one in failures] == ["bad"]

    monkeypatch.setattr(remote_client, "ANSWER_S", 30)
    s3.put_object(Bucket=versioned, Key="good", Body=b"x")
    Transfer.objects.update(retry_at=None)
    run_until(replicate, the_link(), versions(target).exists)


def test_many_unavailable_objects_do_not_starve_the_rest(s3, versioned, target, front):
    front.misbehave(lambda call: call.method == "POST" and call.key != "good", lambda _: error(503))
    for key in (*map(str, range(70)), "good"):
        s3.put_object(Bucket=versioned, Key=key, Body=b"x")
    for _ in range(3):
        run(versioned)
    assert [one.key for one in versions(target)] == ["good"]


@pytest.mark.parametrize("cause", ["outage", "long run"])
def test_the_buckets_of_a_stalled_remote_take_turns_on_few_threads(
    api, s3, versioned, target, front, monkeypatch, cause
):
    monkeypatch.setattr(admission, "WAIT_S", 300)
    arn, second, local = Link.objects.get().destination, *(api.new_bucket("Enabled") for _ in "12")
    link(api, second, (arn, {}))
    link(api, local, (target, {}))
    jobs = {}
    for name in (versioned, second, local):
        s3.put_object(Bucket=name, Key=name, Body=b"x")
        jobs[name] = partial(replicate, str(Link.objects.get(bucket__name=name).id), None, None)
    if cause == "outage":
        front.answer = lambda _: error(503)
        run(versioned)
        Transfer.objects.update(retry_at=None)
    else:
        monkeypatch.setattr(admission, "SLOW_S", 0)
    released = threading.Event()
    front.misbehave(
        lambda call: call.key in jobs, lambda call: released.wait(120) and front.forward(call)
    )

    with ExitStack() as stack:
        stack.enter_context(configuration.override(jobs={"external_threads": 4}))
        stack.callback(released.set)
        with closing(jobs[versioned]()) as stalled:
            next(stalled)
            with pytest.raises(NotYet, match="slow remote"):
                next(jobs[second]())
            list(jobs[local]())
            monkeypatch.setattr(admission, "SLOW_S", 0)
        with pytest.raises(NotYet, match="slow remote"):
            next(jobs[versioned]())
        released.set()
        list(jobs[second]())
    assert versions(target).filter(key__in=(second, local)).count() == 2


def test_an_outage_fails_no_object(s3, versioned, front):
    front.answer = lambda _: error(503)
    s3.put_object(Bucket=versioned, Key="k", Body=b"x")
    for _ in range(4):
        run(versioned)
    assert versions(versioned).get().replication == "PENDING"
    assert "503" in Link.objects.get().last_error


@pytest.mark.parametrize("is_circular", [False, True])
def test_a_comparison_gives_up_on_a_listing_without_end(front, monkeypatch, is_circular):
    monkeypatch.setattr(remote_client, "ANSWER_S", 30 if is_circular else 0.5)
    page = json.dumps([["k", "id", False, 1, "etag", "{}", -5]]).encode()
    front.answer = lambda _: (200, {}, page) if is_circular else dripping(front)
    with pytest.raises(GiveUp, match="does not advance" if is_circular else "in time"):
        list(replication_verify(f"{the_link()}:compare", None, None))


@pytest.mark.parametrize("how", [dripping, endless])
def test_adding_a_remote_gives_up_on_an_answer_without_end(site, monkeypatch, how):
    monkeypatch.setattr(remote_client, "ANSWER_S", 0.5)
    monkeypatch.setattr(remote_client, "MAX_ANSWER_BYTES", 1 << 20)
    with serving(None) as front, pytest.raises(InvalidRequest, match=r"not answer|too long"):
        front.answer = lambda _: how(front)
        remotes.add("slow", endpoint=front.url, access_key="a", secret_key="b", actor="test")


def test_a_client_cannot_complete_the_pieces_of_a_replica(
    s3, versioned, target, front, small_parts
):
    s3.put_object(Bucket=versioned, Key="k", Body=LARGE, Tagging="secret=yes")
    run_until(replicate, the_link(), has_sent(2))
    where = {"Bucket": target, "Key": "k", "UploadId": staged(target).get().id.hex}
    parts = [
        {"PartNumber": one["PartNumber"], "ETag": one["ETag"]}
        for one in s3.list_parts(**where)["Parts"]
    ]
    with pytest.raises(ClientError, match="replica or import"):
        s3.complete_multipart_upload(**where, MultipartUpload={"Parts": parts})
    run(versioned)
    assert [(one.size, one.tags) for one in versions(target)] == [(len(LARGE), {"secret": "yes"})]


def test_a_deny_stops_a_transfer_between_its_pieces(site, api, versioned, target):
    allow = {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}
    deny = {"Effect": "Deny", "Action": "s3:ReplicateObject", "Resource": "arn:aws:s3:::*/big"}
    sender = api.new_user(allow)

    def set_policy(*statements):
        policy = {"Version": "2012-10-17", "Statement": list(statements)}
        AccountUser.objects.filter(pk=sender.user.pk).update(policy=policy)

    with serving(to_site(site.send_s3)) as front:
        link(api, versioned, (f"arn:objstore:s3:{own_remote(sender, front)}::{target}", {}))
        api.s3("PUT", f"/{versioned}/big", LARGE)
        run_until(replicate, the_link(), has_sent(1))
        set_policy(allow, deny)
        api.s3("PUT", f"/{versioned}/other", b"allowed")
        run(versioned)

        assert [one.key for one in versions(target)] == ["other"]
        assert versions(versioned).get(key="big").replication != "COMPLETED"

        set_policy(allow)
        run(versioned)

    assert api.s3("GET", f"/{target}/big").body == LARGE
    assert versions(versioned).get(key="big").replication == "COMPLETED"
