"""Storage classes, transitions and restores, through S3, REST and the jobs."""

import re
from datetime import timedelta

import pytest
from django.core.files.base import ContentFile
from django.core.files.storage import FileSystemStorage
from django.db.models import F
from django.db.models.functions import Now

from buckets.models import StorageClass
from objects import blocking
from objects.engine import reading as read
from objects.models import RemoteCopy, Version
from objects.services.tiers import moves
from objects.tiers import copies, remote
from objstore_core.base.io import bridge
from objstore_core.base.names import new_id
from objstore_core.jobs.step import NotYet
from storage_nodes.cluster import holds
from storage_nodes.models import Drive, Node, Zone
from tests.support.commands import run_json
from tests.support.in_process.boto import boto_client, refused
from tests.support.in_process.tiered import CONTENT, RESTORE, Tiered, collect, finish, run_pass
from tests.support.namespace import drained
from tests.support.repository import REPOSITORY
from tests.support.work import perform
from workers.handlers.tiers.reencode import reencode
from workers.handlers.tiers.transition import transition
from workers.handlers.versions.lifecycle import lifecycle


@pytest.fixture
def tiered(api, tmp_path, monkeypatch):
    monkeypatch.setattr(remote, "CHUNK_BYTES", 500_000)
    made = Tiered(api, tmp_path / "tier")
    yield made
    made.forget()


@pytest.mark.parametrize(
    "hold", [holds.Hold([1], []), holds.Hold([], [1]), holds.Hold([], [], awaited_members=["b"])]
)
def test_nothing_moves_to_a_tier_that_a_missing_commit_may_have_moved(tiered, monkeypatch, hold):
    tiered.put("a", tiered.cold)

    with monkeypatch.context() as patch:
        patch.setattr(holds, "current", lambda: hold)
        with pytest.raises(NotYet, match="Nothing is collected"):
            list(transition(f"local>{tiered.cold}", None, None))

    assert tiered.blobs() == []
    finish("transition")
    assert tiered.blobs()
    assert tiered.policies("a") == set()


@pytest.mark.parametrize("size", [0, 10, len(CONTENT)])
def test_an_archived_object_is_readable_only_while_restored(tiered, size):
    tiered.put("a", content=CONTENT[:size])
    before = tiered.head("a")
    tiered.s3("POST", "a?restore", RESTORE, expect=403)
    tiered.move_all(tiered.cold)

    assert tiered.policies("a") == set()
    assert all(tiered.head("a")[name] == before[name] for name in ("etag", "last-modified"))
    assert b"InvalidObjectState" in tiered.s3("GET", "a", expect=403).body
    tiered.api.get(f"buckets/{tiered.bucket}/objects/a", expect=403)
    for days in (b"0", b"x", b"99999999"):
        tiered.s3("POST", "a?restore", RESTORE.replace(b"2", days), expect=400)
    tiered.s3("POST", "a?restore", RESTORE, expect=202)
    tiered.s3("POST", "a?restore", RESTORE, expect=409)
    assert tiered.head("a")["x-amz-restore"] == 'ongoing-request="true"'

    finish("restore")
    finish("restore")
    assert tiered.s3("GET", "a").body == CONTENT[:size]
    assert tiered.head("a")["x-amz-restore"].endswith('00:00:00 GMT"')
    tiered.s3("POST", "a?restore", RESTORE, expect=200)

    tiered.versions.update(tiering=tiered.versions.get().tiering | {"restored_until": 1})
    finish("restore")
    tiered.s3("GET", "a", expect=403)
    assert tiered.policies("a") == set()
    restores = [f"s3:ObjectRestore:{name}" for name in ("Post", "Completed", "Delete")]
    assert tiered.events() == ["s3:LifecycleTransition", *restores]

    url = f"buckets/{tiered.bucket}/archive/restore"
    tiered.api.post(url, {"key": "a", "days": None}, expect=202)
    finish("transition")
    collect()
    assert (tiered.s3("GET", "a").body, tiered.blobs()) == (CONTENT[:size], [])


def test_the_coldest_due_transition_applies_and_expiry_wins(tiered):
    for days in (0, 3, 7, 12, 30):
        tiered.put(f"{days:02}", content=b"x")
        tiered.versions.filter(key=f"{days:02}").update(last_modified=Now() - timedelta(days))
    steps = {"STANDARD_IA": 1, tiered.warm: 5, tiered.cold: 10}
    transitions = [{"storage_class": name, "days": days} for name, days in steps.items()]
    tiered.rules({"transitions": transitions, "expiration_days": 20})

    actions = run_json("lifecycle", "preview", tiered.bucket)["actions"]
    assert [(one["storage_class"], one["keys"]) for one in actions if one["keys"]] == [
        (None, ["30"]),
        (tiered.cold, ["12"]),
        (tiered.warm, ["07"]),
        ("STANDARD_IA", ["03"]),
    ]
    for _ in range(2):
        perform(lifecycle)
        finish("transition")
    assert [one.storage_class for one in tiered.versions] == ["STANDARD", *steps]
    assert [tiered.policies(key) for key in ("03", "07", "12")] == [{"ec-6-3"}, {"rep-2"}, set()]
    for name in ("UNKNOWN", "STANDARD", "ONEZONE_IA"):
        tiered.rules(
            {"transitions": [*transitions, {"storage_class": name, "days": 11}]}, expect=400
        )


def test_a_minimum_size_keeps_small_objects_in_their_class(tiered):
    s3 = boto_client(tiered.api)
    for key, size in (("large", 128 << 10), ("small", (128 << 10) - 1)):
        tiered.put(key, content=bytes(size))

    def moved(minimum, storage_class, **size_filter):
        rule = {"Status": "Enabled", "Filter": size_filter}
        rule["Transitions"] = [{"Days": 0, "StorageClass": storage_class}]
        s3.put_bucket_lifecycle_configuration(
            Bucket=tiered.bucket,
            LifecycleConfiguration={"Rules": [rule]},
            TransitionDefaultMinimumObjectSize=minimum,
        )
        stored = s3.get_bucket_lifecycle_configuration(Bucket=tiered.bucket)
        assert stored["TransitionDefaultMinimumObjectSize"] == minimum
        return sorted(run_json("lifecycle", "preview", tiered.bucket)["actions"][0]["keys"])

    assert moved("all_storage_classes_128K", "GLACIER") == ["large"]
    assert moved("all_storage_classes_128K", "GLACIER", ObjectSizeLessThan=1 << 20) == [
        "large",
        "small",
    ]
    assert moved("varies_by_storage_class", "GLACIER") == ["large", "small"]
    assert moved("varies_by_storage_class", "STANDARD_IA") == ["large"]
    with refused("InvalidArgument"):
        moved("128K", "GLACIER")


@pytest.mark.parametrize("call", ["list_objects", "list_objects_v2", "list_object_versions"])
def test_listings_show_the_restore_status_on_request(tiered, s3, call):
    def statuses(*names):
        listed = getattr(s3, call)(Bucket=tiered.bucket, OptionalObjectAttributes=names)
        return [row.get("RestoreStatus") for row in listed.get("Contents") or listed["Versions"]]

    tiered.archive("a")
    tiered.put("b", content=b"")
    assert statuses("RestoreStatus") == [None, None]
    tiered.s3("POST", "a?restore", RESTORE, expect=202)
    assert statuses("RestoreStatus") == [{"IsRestoreInProgress": True}, None]
    finish("restore")

    restored = statuses("RestoreStatus")[0]
    assert restored["IsRestoreInProgress"] is False
    assert f"{restored['RestoreExpiryDate']:%d %b %Y}" in tiered.head("a")["x-amz-restore"]
    assert statuses() == [None, None]
    with refused("InvalidArgument"):
        statuses("Other")


def test_noncurrent_versions_move_and_come_back_after_a_restore(tiered, versioned):
    tiered.bucket = versioned
    tiered.put("a")
    old = {"key": "a", "version_id": tiered.head("a")["x-amz-version-id"]}
    tiered.s3("DELETE", "a", expect=204)
    tiered.put("a", content=b"new")
    tiered.rules({"noncurrent_transitions": [{"storage_class": tiered.cold, "days": 0}]})
    perform(lifecycle)
    finish("transition")

    assert Version.objects.get(storage_class=tiered.cold).id.hex == old["version_id"]
    tiered.api.post(f"buckets/{versioned}/versions/restore", old, expect=403)
    tiered.s3("POST", f"a?restore&versionId={old['version_id']}", RESTORE, expect=202)
    finish("restore")
    tiered.api.post(f"buckets/{versioned}/versions/restore", old, expect=200)
    assert tiered.s3("GET", "a").body == CONTENT


def test_read_through_serves_ranges_and_copies_but_never_damage(tiered):
    tiered.archive("a")
    source = {"x-amz-copy-source": f"{tiered.bucket}/a"}
    tiered.s3("PUT", "copy", headers=source, expect=403)
    run_json("tier", "set", tiered.cold, "--read-through")

    tiered.s3("PUT", "copy", headers=source | {"x-amz-storage-class": tiered.warm})
    begun = tiered.s3("POST", "parts?uploads", headers={"x-amz-storage-class": tiered.cold})
    upload = "parts?uploadId=" + re.search(r"<UploadId>(\w+)", begun.body.decode())[1]
    tiered.s3("PUT", f"{upload}&partNumber=1", headers=source)
    part = f"<Part><PartNumber>1</PartNumber><ETag>{tiered.head('a')['etag']}</ETag></Part>"
    tiered.s3("POST", upload, f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode())
    item = {"bucket": tiered.bucket, "key": "a", "dest_key": "moved"}
    tiered.api.post("batch", {"operation": "move", "operations": [item]}, expect=200)
    finish("transition")
    collect()

    assert (tiered.policies("copy"), tiered.policies("parts")) == ({"rep-2"}, set())
    assert all(tiered.s3("GET", key).body == CONTENT for key in ("copy", "parts", "moved"))
    ranged = tiered.s3("GET", "moved", headers={"range": "bytes=499990-1000009"}, expect=206)
    assert ranged.body == CONTENT[499_990:1_000_010]
    for blob in tiered.blobs():
        blob.write_bytes(blob.read_bytes()[:-1])
    assert b"checksum" not in tiered.s3("GET", "moved", expect=503).body


def test_a_read_in_flight_follows_the_data(tiered, site, monkeypatch):
    def begin():
        reading = blocking.call(read.open_version, tiered.look("a").version)
        first = bridge.run(reading.next())
        return lambda: first + bridge.run(drained(reading))

    tiered.put("a")
    stale, rest = tiered.look("a").version, begin()
    tiered.move_all(tiered.cold)
    with monkeypatch.context() as patch:
        patch.setattr(site.store.segments, "_bytes", {})
        assert rest() == CONTENT
        assert blocking.call(read.read_whole, stale, 5, 9) == CONTENT[5:9]

    rest = begin()
    tiered.s3("POST", "a?restore", b"<RestoreRequest/>", expect=202)
    finish("transition")
    collect()
    assert (tiered.blobs(), rest()) == ([], CONTENT)


def test_blobs_go_only_once_the_journal_has_the_deletion(tiered, operator):
    for key in "abc":
        tiered.archive(key, b"x")
    tiered.s3("DELETE", "a", expect=204)
    tiered.put("b")

    collect(journaled=False)
    assert len(tiered.blobs()) == 3
    collect()
    assert len(tiered.blobs()) == 1
    operator.delete(f"storage-classes/{tiered.cold}", expect=409)
    tiered.s3("DELETE", "c", expect=204)
    collect()
    operator.delete(f"storage-classes/{tiered.cold}", expect=204)
    tiered.s3("PUT", "c", b"x", {"x-amz-storage-class": tiered.cold}, expect=400)


def test_a_faulty_tier_loses_nothing_and_blocks_no_other_move(tiered, monkeypatch):
    tiered.put("a", tiered.cold)
    tiered.put("b")
    save = FileSystemStorage.save
    with monkeypatch.context() as patch:
        patch.setattr(FileSystemStorage, "save", lambda s, name, _: save(s, name, ContentFile(b"")))
        tiered.rules({"transitions": [{"storage_class": tiered.warm, "days": 0}]})
        perform(lifecycle)
        assert "checksum" in run_pass("transition")
    unmounted = tiered.path.rename(tiered.path.with_name("away"))
    assert "FileNotFound" in run_pass("transition")
    collect()
    assert (tiered.policies("a"), tiered.policies("b")) == ({"ec-6-3"}, {"rep-2"})

    unmounted.rename(tiered.path)
    finish("transition")
    collect()
    assert len(tiered.blobs()) == 3


def test_an_overtaken_or_abandoned_move_leaves_no_blobs(tiered, monkeypatch):
    monkeypatch.setattr(copies, "STEP_S", 60)
    tiered.put("a", tiered.cold, b"small")
    found = tiered.look("a")
    copy = blocking.call(copies.write_step, found, tiered.cold)
    collect()
    assert len(tiered.blobs()) == 1
    RemoteCopy.objects.filter(id=copy.id).update(changed=F("changed") - timedelta(hours=2))
    collect()
    late = moves.Placement(tiered.cold, "ec-6-3", moves.Tiering(copy=str(copy.id)))
    assert not blocking.call(moves.commit, found, late, None, drops_local=True)

    tiered.put("a", tiered.cold)
    found = tiered.look("a")
    tiered.put("a", content=b"new")
    assert not blocking.call(moves.transition, found)
    collect()
    assert (tiered.s3("GET", "a").body, tiered.blobs()) == (b"new", [])


def test_a_label_stays_readable_when_its_class_becomes_remote(tiered, tmp_path):
    tiered.put("label", "DEEP_ARCHIVE")
    tiered.archive("archived")
    tiered.move_all(tiered.add_remote("deep_archive", tmp_path / "deep"))
    collect()

    assert (tiered.s3("GET", "label").body, tiered.blobs()) == (CONTENT, [])
    reading = blocking.call(read.open_version, tiered.look("archived").version)
    assert bridge.run(drained(reading)) == CONTENT


def test_reencoding_applies_the_policy_and_the_tenants_pin(tiered, operator):
    tiered.put("a")
    tiered.put("b", tiered.warm)
    tiered.archive("c")
    pin = f"tenants/{tiered.api.tenant.name}/drive-group"
    operator.put(pin, {"drive_group": "own"}, expect=400)
    node = Node.objects.create(id=new_id(), name="node", zone=Zone.objects.create(name="zone"))
    Drive.objects.create(node=node, uuid=node.id, path="/drive", group="own")
    operator.put(pin, {"drive_group": "own"}, expect=200)
    tiered.put("d", content=b"x")
    assert tiered.policies("d") == {"ec-6-3@own"}

    operator.post(f"buckets/{tiered.bucket}/reencode", {"storage_policy": "ec-4-2"}, expect=202)
    perform(reencode, tiered.bucket)
    assert [tiered.policies(key) for key in "abc"] == [{"ec-4-2@own"}, {"rep-2@own"}, set()]
    assert tiered.s3("GET", "a").body == CONTENT


def test_registration_is_validated_and_keeps_options_secret(tiered, operator, tmp_path):
    for wrong in (
        {},
        {"name": "standard", "storage_policy": "rep-2"},
        {"storage_policy": "rep-2@nowhere"},
        {"storage_policy": "rep-2", "read_through": True},
        {"backend": "builtins.dict"},
        {"backend": "filesystem", "options": {"location": "relative"}},
    ):
        operator.post("storage-classes", {"name": "WRONG"} | wrong, expect=400)
    operator.post("storage-classes", {"name": tiered.cold, "storage_policy": "rep-2"}, expect=409)
    tiered.archive("a")
    tiered.move_all(tiered.warm)
    operator.delete(f"storage-classes/{tiered.warm}", expect=409)
    moved = {"options": {"location": str(tmp_path / "moved")}}
    operator.patch(f"storage-classes/{tiered.cold}", moved, expect=400)
    tiered.path.rename(tmp_path / "moved")
    operator.patch(f"storage-classes/{tiered.cold}", moved, expect=200)

    assert "options" not in operator.get("storage-classes", expect=200).text
    assert b"location" not in bytes(StorageClass.objects.get(name=tiered.cold).options)


def test_a_blob_of_format_1_is_read():
    tier = remote.RemoteTier("GOLDEN", "filesystem", {"location": REPOSITORY / "tests/golden"})

    assert bridge.run(tier.get("tier-blob-1")) == b"archived\n"
