"""RenameObject and the rename of a folder, in every kind of bucket."""

from datetime import UTC, datetime, timedelta

import pytest

from objects.engine import renaming
from objects.models import Extent, RemoteCopy, Rename
from objects.services.versions import rename as service
from objstore_core.base.db.pools import Lanes
from objstore_core.base.errors import UnknownOutcome
from objstore_core.django_helpers import statements
from objstore_features.namespace.mirror.sender import Sender
from objstore_features.namespace.models import Mirror
from objstore_features.replication.errors import Refused
from objstore_features.replication.models import Link
from objstore_features.replication.targets.local import LocalTarget
from tests.support.in_process.objects import allow, contents, put
from tests.support.in_process.replicating import DELETES, link, run, versions
from tests.support.in_process.tiered import Tiered, collect, finish

PAST, FUTURE = "Mon, 01 Jan 2001 00:00:00 GMT", "Fri, 01 Jan 2100 00:00:00 GMT"
SOURCE = "x-amz-rename-source"
TOKEN = {"x-amz-client-token": "once"}


def rename(api, bucket, source="a", key="b", headers=None):
    return api.s3("PUT", f"/{bucket}/{key}?renameObject=", b"", {SOURCE: source} | (headers or {}))


def rename_folder(api, bucket, source="d/", prefix="e/", **options):
    """The number of objects, or the error's code."""
    body = {"prefix": source, "dest_prefix": prefix, **options}
    answer = api.post(f"buckets/{bucket}/rename-folder", body).json()
    return answer.get("objects") or answer["code"]


def stored(bucket, key):
    row = versions(bucket).filter(key=key).values().first()
    extents = Extent.objects.filter(version_id=row["id"]).order_by("position")
    row["extents"] = list(extents.values_list("segment_id", "offset", "length"))
    return row | dict.fromkeys(("id", "key", "rank", "last_modified"))


def usage(bucket):
    query = "SELECT u.* FROM bucket b, quota_usage('bucket', b.id) u WHERE b.name = %s"
    return statements.rows(query, bucket)[0]


@pytest.fixture
def before_commit(monkeypatch):
    """Runs a function once, between the next rename's authorization and its commit."""
    commit, waiting = renaming.commit, []

    async def delayed(store, *args, **options):
        if waiting:
            await store.control(waiting.pop())
        return await commit(store, *args, **options)

    monkeypatch.setattr(renaming, "commit", delayed)
    return waiting.append


@pytest.mark.parametrize(
    ("versioning", "markers", "size"),
    [("", [], 1), ("Enabled", [True, False], 2), ("Suspended", [True], 1)],
)
def test_a_full_bucket_renames_an_object_with_all_it_has(api, s3, versioning, markers, size):
    bucket = api.new_bucket(versioning)
    put(api, bucket, "a", tagging="t=1", acl="public-read", meta_m="1", content_type="a/b")
    statements.changed(
        "UPDATE bucket SET quota_bytes = 1, quota_objects = 1 WHERE name = %s", bucket
    )
    before = stored(bucket, "a")

    s3.rename_object(Bucket=bucket, Key="b", RenameSource=f"{bucket}/a")

    assert (contents(api, bucket), stored(bucket, "b")) == ({"b": "a"}, before)
    assert [one.is_marker for one in versions(bucket).filter(key="a")] == markers
    assert usage(bucket) == (size, 1)
    assert api.s3("GET", f"/{bucket}/a").status == 404
    assert api.s3("PUT", f"/{bucket}/c", b"c").status >= 400
    changes = statements.rows(
        "SELECT kind, key FROM change WHERE context ->> 0 = 'RenameObject'"
        " AND bucket_id = %s ORDER BY seq",
        versions(bucket).first().bucket_id,
    )
    assert changes == [("put", "b"), ("marker" if markers else "delete", "a")]


@pytest.mark.parametrize(
    "options",
    [
        {"ServerSideEncryption": "AES256"},
        {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "alias/aws/s3"},
        {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32},
    ],
)
def test_an_encrypted_multipart_object_stays_readable(s3, bucket, small_parts, options):
    secret = options if "SSECustomerKey" in options else {}
    upload = {"Bucket": bucket, "Key": "a"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, **options)["UploadId"]
    parts = [
        {
            "PartNumber": n,
            "ETag": s3.upload_part(**upload, PartNumber=n, Body=str(n), **secret)["ETag"],
        }
        for n in (1, 2)
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts}, **secret)
    before = stored(bucket, "a")
    s3.rename_object(Bucket=bucket, Key="b", RenameSource="a")
    assert stored(bucket, "b") == before
    assert s3.get_object(Bucket=bucket, Key="b", PartNumber=2, **secret)["Body"].read() == b"2"


def test_the_source_is_a_url_encoded_key_with_or_without_its_bucket(api, bucket):
    for source in ("d/%C3%A9+%20", "/d/%C3%A9%2B%20", f"/{bucket}/d%2F%C3%A9+%20"):
        put(api, bucket, "d/é+ ")
        assert rename(api, bucket, source).status == 200
    for source in ("/", "%ff", "%00", "b", "a?versionId=null", "a" * 1025):
        assert rename(api, bucket, source).status == 400, source
    assert rename(api, bucket).status == 404


@pytest.mark.parametrize(("prefix", "key"), [(f"{SOURCE}-", "a"), ("", "b")])
def test_each_condition_is_enforced(api, bucket, prefix, key):
    etag = api.s3("PUT", f"/{bucket}/{key}", key.encode())["etag"]
    for name, failing, holding in [
        ("if-match", '"other"', etag),
        ("if-none-match", "*", '"other"'),
        ("if-modified-since", FUTURE, PAST),
        ("if-unmodified-since", PAST, FUTURE),
    ]:
        put(api, bucket, "a")
        put(api, bucket, "b")
        assert rename(api, bucket, headers={prefix + name: failing}).status == 412
        assert contents(api, bucket) == {"a": "a", "b": "b"}
        assert rename(api, bucket, headers={prefix + name: holding}).status == 200
        assert contents(api, bucket) == {"b": "a"}
    assert rename(api, bucket, "b", "c", {prefix + "if-unmodified-since": "then"}).status == 400
    assert rename(api, bucket, "b", "c", {"if-match": "*"}).status == 412


def test_writes_during_a_rename_are_not_lost(api, bucket, before_commit):
    put(api, bucket, "a")
    before_commit(lambda: put(api, bucket, "b"))
    assert rename(api, bucket, headers={"if-none-match": "*"}).status == 412
    before_commit(lambda: put(api, bucket, "a", "newer"))
    assert rename(api, bucket).status == 200
    assert contents(api, bucket) == {"b": "newer"}


def test_a_token_renames_once_and_is_forgotten_after_a_day(api, versioned, before_commit):
    put(api, versioned, "a")
    before_commit(lambda: rename(api, versioned, headers=TOKEN))
    made = rename(api, versioned, headers=TOKEN)["x-amz-version-id"]
    put(api, versioned, "a", "newer")
    finish("sweep_uploads")
    assert rename(api, versioned, headers=TOKEN)["x-amz-version-id"] == made
    assert b"IdempotencyParameterMismatch" in rename(api, versioned, key="c", headers=TOKEN).body
    assert contents(api, versioned) == {"a": "newer", "b": "a"}

    Rename.objects.update(created=datetime.now(UTC) - timedelta(days=2))
    finish("sweep_uploads")
    assert rename(api, versioned, key="c", headers=TOKEN).status == 200


def test_a_lost_answer_of_the_database_is_resolved(api, bucket, monkeypatch):
    call, losses = Lanes.call, [UnknownOutcome()]

    async def losing(self, role, statement, *args, **options):
        answer = await call(self, role, statement, *args, **options)
        if b"commit_renames" in statement and losses:
            raise losses.pop()
        return answer

    put(api, bucket, "a")
    monkeypatch.setattr(Lanes, "call", losing)
    assert (rename(api, bucket).status, losses, contents(api, bucket)) == (200, [], {"b": "a"})


def test_it_needs_each_right_on_its_own_key(api, bucket):
    put(api, bucket, "a", tagging="t=1", acl="public-read")
    needs = {
        "a": "GetObject GetObjectTagging DeleteObject",
        "b": "PutObject PutObjectTagging PutObjectAcl",
    }
    rights = [allow(one, resource=f"{bucket}/{key}") for key in needs for one in needs[key].split()]
    for right in rights:
        assert rename(api.new_user(allow("*"), right | {"Effect": "Deny"}), bucket).status == 403
    assert rename(api.new_user(*rights), bucket).status == 200


def test_a_default_encryption_does_not_pass_for_that_of_the_object(api, s3, bucket):
    put(api, bucket, "plain")
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    put(api, bucket, "a")
    unencrypted = {"StringNotEquals": {"s3:x-amz-server-side-encryption": "AES256"}}
    user = api.new_user(allow("*"), allow("PutObject", Effect="Deny", Condition=unencrypted))
    assert [rename(user, bucket, source).status for source in ("plain", "a")] == [403, 200]


def test_a_locked_version_stays_and_the_new_name_gets_the_default_retention(api, s3, versioned):
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    s3.put_object_lock_configuration(
        Bucket=versioned, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule}
    )
    s3.put_object(Bucket=versioned, Key="a", Body=b"a", ObjectLockLegalHoldStatus="ON")
    assert rename(api, versioned).status == 200
    locks = versions(versioned).filter(is_marker=False).values_list("key", "lock_mode", "lock_hold")
    assert list(locks) == [("a", "COMPLIANCE", True), ("b", "COMPLIANCE", False)]


@pytest.mark.parametrize("versioning", ["Suspended", "Enabled"])
def test_a_remote_copy_lasts_as_long_as_any_of_its_names(api, s3, tmp_path, versioning):
    tiered = Tiered(api, tmp_path)
    bucket = tiered.bucket
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": versioning})
    tiered.archive("a", b"cold")
    blobs = tiered.blobs()

    def purge(rows):
        for one in rows:
            s3.delete_object(
                Bucket=bucket, Key=one.key, VersionId="null" if one.is_null else one.id.hex
            )
        collect()

    assert rename(api, bucket).status == 200
    tiered.restore("b")
    assert rename(api, bucket, "b", "c").status == 200
    purge(tiered.versions.exclude(key="c"))
    assert RemoteCopy.objects.get().version_id == tiered.versions.get().id
    finish("restore")
    assert rename(api, bucket, "c", "d").status == 200
    assert (contents(api, bucket), tiered.blobs()) == ({"d": "cold"}, blobs)
    purge(tiered.versions.all())
    assert tiered.blobs() == []


def test_each_locked_name_of_a_remote_copy_is_fetched(api, s3, tmp_path):
    tiered = Tiered(api, tmp_path)
    bucket = tiered.bucket
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    api.put(f"buckets/{bucket}/object-lock", {"enabled": True}, expect=200)
    tiered.archive("a", b"cold")
    rename(api, bucket)
    names = tiered.versions.filter(is_marker=False)
    for one in names:
        s3.put_object_legal_hold(
            Bucket=bucket, Key=one.key, VersionId=one.id.hex, LegalHold={"Status": "ON"}
        )
    finish("transition", "transition")
    is_local = [one.extents.exists() for one in names]
    tiered.forget()
    assert is_local == [True, True]


def test_a_replica_always_has_one_of_the_names(api, versioned, monkeypatch):
    target, send, refused = api.new_bucket("Enabled"), LocalTarget.send, {"d/b"}

    async def refusing(self, key, *args):
        if key in refused:
            raise Refused("not this one")
        await send(self, key, *args)

    def replica():
        run(versioned)
        run(versioned)
        return list(contents(api, target))

    monkeypatch.setattr(LocalTarget, "send", refusing)
    link(api, versioned, (target, DELETES | {"prefix": "d/"}))
    put(api, versioned, "d/a")
    rename(api, versioned, "d/a", "d/b")
    assert replica() == ["d/a"]
    refused.clear()
    assert replica() == ["d/b"]
    assert rename(api, versioned, "d/b", "not-replicated").status == 200
    assert replica() == ["d/b"]
    Link.objects.all().delete()


def test_a_swift_large_object_keeps_its_segments(api, bucket):
    put(api, bucket, "s/1")
    api.swift("PUT", f"/{bucket}/a", headers={"x-object-manifest": f"{bucket}/s/"}, expect=201)
    etag = api.s3("HEAD", f"/{bucket}/a")["etag"]
    assert rename(api, bucket, headers={f"{SOURCE}-if-match": etag}).status == 200
    assert contents(api, bucket) == {"s/1": "s/1", "b": "s/1"}


def test_a_folder_moves_with_what_is_added_meanwhile(api, bucket, before_commit):
    for key in ("d/", "d/x/é", "d0", "d"):
        put(api, bucket, key)
    before_commit(lambda: put(api, bucket, "d/late"))
    assert rename_folder(api, bucket) == 3
    assert contents(api, bucket).keys() == {"e/", "e/x/é", "e/late", "d0", "d"}


def test_a_refused_folder_stays_whole(api, bucket, monkeypatch):
    keys = {"d/1", "d/2", "taken/3"}
    for key in keys:
        put(api, bucket, key)
    for denied in ("/d/2", "/e/2", ""):
        user = api.new_user(allow("*"), allow("*", resource=bucket + denied, Effect="Deny"))
        assert rename_folder(user, bucket) == "AccessDenied"
    assert rename_folder(api, bucket, prefix="taken/") == "PreconditionFailed"
    assert rename_folder(api, bucket, prefix="d/e/") == "InvalidArgument"
    assert rename_folder(api, bucket, source="none/") == "NoSuchKey"
    monkeypatch.setattr(service, "MAX_PREFIX_OBJECTS", 1)
    assert rename_folder(api, bucket) == "InvalidRequest"
    assert contents(api, bucket).keys() == keys
    assert rename_folder(api, bucket, "taken/", "d/", overwrite=True) == 1


def test_a_batch_moves_within_a_full_versioned_bucket(api, versioned):
    put(api, versioned, "a", acl="public-read")
    statements.changed("UPDATE bucket SET quota_bytes = 1 WHERE name = %s", versioned)
    item = {"bucket": versioned, "key": "a", "dest_key": "b"}
    api.post("batch", {"operation": "move", "operations": [item]}, expect=200)
    assert (contents(api, versioned), stored(versioned, "b")["acl"]) == ({"b": "a"}, None)


def test_a_mirror_sends_a_delete_only_after_the_newest_name(api, versioned, monkeypatch):
    put(api, versioned, "a")
    rename(api, versioned)
    rename(api, versioned, "b", "c")
    marker, sent, errors = versions(versioned).first(), [], ["refused"]

    async def transfer(self, store, rows, uploads, gone):
        sent.extend(row["key"] for row in rows)
        return {row["id"]: errors.pop() for row in rows if errors}

    monkeypatch.setattr(Sender, "_transfer", transfer)
    mirror = Mirror(bucket_id=marker.bucket_id, bucket_name=versioned, uses={})
    sender = Sender(None, mirror, "other", merges=False)
    for expected in (["c"], ["c", "c", "a"]):
        sender.pending.delete()
        sender.add("version", [(marker.id, "a", 0)])
        sender.send_batch()
        assert (sent, sender.pending.exists()) == (expected, "a" not in sent)


def test_renames_that_add_usage_stop_above_the_quota(api, versioned):
    put(api, versioned, "a")
    statements.changed("UPDATE bucket SET quota_bytes = 1 WHERE name = %s", versioned)

    assert rename(api, versioned, "a", "d/a").status == 200
    assert b"QuotaExceeded" in rename(api, versioned, "d/a").body
    assert rename_folder(api, versioned) == "QuotaExceeded"
    assert (usage(versioned), contents(api, versioned)) == ((2, 1), {"d/a": "a"})


def test_a_remote_copy_stays_when_one_statement_removes_two_of_its_names(api, s3, tmp_path):
    tiered = Tiered(api, tmp_path)
    s3.put_bucket_versioning(Bucket=tiered.bucket, VersioningConfiguration={"Status": "Enabled"})
    tiered.archive("a", b"cold")
    rename(api, tiered.bucket)
    rename(api, tiered.bucket, "b", "c")

    former = list(tiered.versions.exclude(key="c").values_list("id", flat=True))
    statements.changed("DELETE FROM version WHERE id = ANY (%s)", former)

    copy = RemoteCopy.objects.get(tier_id=tiered.cold)
    tiered.forget()
    assert (copy.state, copy.version_id) == ("live", tiered.versions.get().id)
