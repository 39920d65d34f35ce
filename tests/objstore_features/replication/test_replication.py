"""Replication's rules, order and recovery, between buckets of one deployment."""

import hashlib
import json
import random

import pytest
from crc32c import crc32c

from objstore_core.base.names import new_id
from objstore_core.jobs.models import FeedCursor
from objstore_features.replication.errors import Refused
from objstore_features.replication.formats.manifest import DIGEST_HEADER
from objstore_features.replication.models import Link, Remote, Transfer
from objstore_features.replication.targets.local import LocalTarget
from objstore_features.replication.transfers import backlog
from tests.support.in_process.replicating import DELETES, link, run, versions


@pytest.fixture
def target(api):
    yield api.new_bucket("Enabled")
    Link.objects.all().delete()


def history(bucket):
    return [
        (v.key, v.source_id or v.id, v.is_latest, v.is_marker, v.etag, v.last_modified, v.tags)
        for v in versions(bucket)
    ]


def statuses(bucket):
    return dict(versions(bucket).values_list("key", "replication"))


def write(api, bucket, *keys, **headers):
    for key in keys:
        assert api.s3("PUT", f"/{bucket}/{key}", key.encode(), headers).status == 200


@pytest.mark.parametrize("seed", range(4))
def test_two_way_histories_converge_and_nothing_loops(api, versioned, target, seed):
    chance, sides = random.Random(seed), (versioned, target)
    link(api, versioned, (target, DELETES))
    link(api, target, (versioned, DELETES))
    for step in range(70):
        side, key, roll = chance.choice(sides), chance.choice("ab"), chance.random()
        known = list(versions(side).filter(key=key))
        if roll < 0.4 or not known:
            write(api, side, key)
        elif roll < 0.5:
            api.s3("DELETE", f"/{side}/{key}")
        elif roll < 0.65:
            api.s3("DELETE", f"/{side}/{key}?versionId={chance.choice(known).id.hex}")
        elif roll < 0.8:
            tags = (
                f"<Tagging><TagSet><Tag><Key>n</Key><Value>{step}</Value></Tag></TagSet></Tagging>"
            )
            api.s3(
                "PUT",
                f"/{side}/{key}?tagging&versionId={chance.choice(known).id.hex}",
                tags.encode(),
            )
        else:
            run(side)
    run(*sides)

    assert history(versioned) == history(target) != []
    assert backlog.fill()[0] == Transfer.objects.count() == 0


def test_rules_filter_and_the_highest_priority_wins(api, versioned, target):
    tagged = api.new_bucket("Enabled")
    cold = {"prefix": "a/cold", "priority": 2, "storage_class": "STANDARD_IA"}
    link(api, versioned, (target, {"prefix": "a/"}), (target, cold), (tagged, {"tags": {"t": "1"}}))
    write(api, versioned, "a/cold", "b")
    write(api, versioned, "a/1", **{"x-amz-tagging": "t=1"})
    assert statuses(versioned) == {"a/1": "PENDING", "a/cold": "PENDING", "b": None}
    api.s3("DELETE", f"/{versioned}/a/1")
    run(versioned)

    assert list(versions(target).values_list("key", "storage_class")) == [
        ("a/1", "STANDARD"),
        ("a/cold", "STANDARD_IA"),
    ]
    assert statuses(tagged) == {"a/1": "REPLICA"}
    assert (
        api.head(f"buckets/{versioned}/objects/a/cold")["x-amz-replication-status"] == "COMPLETED"
    )


@pytest.mark.parametrize("wanted", [True, False])
def test_existing_objects_are_sent_only_on_request(api, versioned, target, wanted):
    write(api, versioned, "a", "a")
    link(api, versioned, (target, {"existing_objects": wanted}))
    run(versioned)
    assert history(target) == (history(versioned) if wanted else [])


def test_a_gap_in_the_feed_starts_a_resync(api, versioned, target):
    link(api, versioned, (target, {}))
    write(api, versioned, "a")
    FeedCursor.objects.filter(name=backlog.CONSUMER).delete()
    run(versioned)
    assert statuses(target) == {"a": "REPLICA"}


def test_a_failing_object_blocks_no_other_and_is_retried(api, versioned, target, monkeypatch):
    send = LocalTarget.send

    async def refusing(self, key, *rest):
        if key == "bad":
            raise Refused("not this one")
        await send(self, key, *rest)

    link(api, versioned, (target, {}))
    write(api, versioned, "bad", "good")
    with monkeypatch.context() as patch:
        patch.setattr(LocalTarget, "send", refusing)
        for _ in range(backlog.FAILED_AFTER):
            run(versioned)
    assert statuses(versioned) == {"bad": "FAILED", "good": "COMPLETED"}
    assert "not this one" in api.get(f"buckets/{versioned}/replication/failures").text
    assert (
        api.get(f"buckets/{versioned}/replication/status").json()["results"][0]["pending_bytes"]
        == 3
    )
    run(versioned)
    assert statuses(versioned)["bad"] == "COMPLETED"


def test_removing_the_rules_releases_pending_versions_and_versioning(api, versioned, target):
    link(api, versioned, (target, {}))
    write(api, versioned, "a")
    api.put(f"buckets/{versioned}/versioning", {"enabled": False}, expect=409)
    api.delete(f"buckets/{versioned}/replication", expect=204)
    run(versioned)
    assert (statuses(versioned), statuses(target)) == ({"a": None}, {})
    api.put(f"buckets/{versioned}/versioning", {"enabled": False}, expect=200)


def test_unusable_destinations_are_refused(api, other, bucket, versioned, target):
    for destination in (bucket, versioned, other.new_bucket("Enabled"), "absent"):
        link(api, versioned, (destination, {}), expect=400)
    for arn in ("arn:objstore:s3:unknown::bucket", "http://127.0.0.1/bucket"):
        link(api, versioned, (target, {"destination": arn}), expect=400)
    link(api, bucket, (target, {}), expect=400)
    limited = api.new_user(
        {"Effect": "Allow", "Action": "s3:*", "Resource": f"arn:aws:s3:::{versioned}*"}
    )
    link(limited, versioned, (target, {}), expect=403)
    assert not Link.objects.exists()


def test_tenants_of_a_shared_remote_cannot_share_a_destination(api, other, versioned, target):
    Remote.objects.create(name="shared", secret=b"", is_objstore=True)
    rule = (target, {"destination": "arn:objstore:s3:shared::backup"})
    link(api, versioned, rule)
    theirs = other.new_bucket("Enabled")
    link(other, theirs, rule, expect=403)
    other.get(f"buckets/{theirs}/replication", expect=404)


def send_replica(api, bucket, content, *, damage=0, **fields):
    base = {"action": "put", "identity": str(new_id()), "last_modified": "2020-01-01T00:00:00Z"}
    text = json.dumps(base | {"size": len(content)} | fields).encode()
    body = len(text).to_bytes(4) + text + content + (crc32c(content) ^ damage).to_bytes(4)
    return api.s3(
        "POST",
        f"/{bucket}/a?objstore-replica",
        body,
        {DIGEST_HEADER: hashlib.sha256(text).hexdigest()},
    ).status


def test_a_replica_needs_its_own_permission_and_intact_bytes(api, target):
    writer = api.new_user({"Effect": "Allow", "Action": "s3:PutObject", "Resource": "*"})
    assert send_replica(writer, target, b"x") == 403
    assert send_replica(api, target, b"x", damage=1) == 400
    assert send_replica(api, target, b"x", last_modified="2999-01-01T00:00:00Z") == 403
    assert send_replica(api, target, b"x", headers={"set-cookie": "a"}) == 400
    assert history(target) == []


def test_a_reused_id_reveals_no_cached_bytes(api, other, target):
    private = other.new_bucket()
    write(other, private, "secret")
    identity = versions(private).get().id
    other.s3("DELETE", f"/{private}/secret")
    assert send_replica(api, target, b"public", identity=str(identity)) == 200
    assert api.s3("GET", f"/{target}/a").body == b"public"
