"""INTELLIGENT_TIERING: what counts as a read, and how objects move between its levels."""

import json
import re
import shlex
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest
from django.db.models.functions import Now

from buckets.access_levels import INTELLIGENT_TIERING
from buckets.models import StorageClass
from objects.models import ObjectAccess, RemoteCopy
from objects.services.tiers import control, moves
from objects.services.tiers.access import scan
from objects.tiers import remote
from objects.values import read_days
from objstore_core.base.config import override
from objstore_core.base.errors import DatabaseUnavailable
from objstore_core.base.io import bridge
from objstore_core.django_helpers import statements
from objstore_features.events import records
from objstore_features.inventory import columns
from objstore_features.inventory import scan as inventory_scan
from objstore_features.inventory.configuration import Report
from storage_nodes.journal.changes import ObjectChange
from tests.manual.examples import examples
from tests.support.commands import run_json
from tests.support.in_process.boto import read, refused, upload_parts
from tests.support.in_process.graphql import data, of_bucket
from tests.support.in_process.leveled import BODY, Leveled
from tests.support.in_process.logins import logged_in
from tests.support.in_process.replicating import link, run
from tests.support.in_process.tiered import CONTENT, collect, finish, run_pass
from tests.support.raw_asgi import plain
from tests.support.work import Claim, perform
from workers.handlers.tiers.access_scan import access_scan
from workers.handlers.tiers.reencode import reencode


@pytest.fixture
def it(api, tmp_path, monkeypatch):
    monkeypatch.setattr(remote, "CHUNK_BYTES", 500_000)
    # A midnight during the test would add an unread day.
    now = datetime.now(UTC)
    monkeypatch.setattr(
        read_days, "clock", SimpleNamespace(now=lambda: now, timestamp=now.timestamp)
    )
    made = Leveled(api, tmp_path / "tier")
    yield made
    made.forget()


def test_nothing_is_tracked_or_moved_until_a_level_is_mapped(it):
    it.add("a")
    it.versions.update(last_modified=Now() - timedelta(900))
    it.archive_rule()
    it.s3("GET", "a")
    it.age(900)
    assert (it.levels(), ObjectAccess.objects.count()) == (["frequent"], 0)

    it.map_all()
    it.settle()
    assert (it.levels(), it.policies("a")) == (["frequent"], {"ec-6-3"})
    it.s3("GET", "a")
    it.settle()
    assert it.policies("a") == {"rep-3"}


def test_an_unread_object_sinks_through_every_level_and_a_restore_brings_it_back(it, s3):
    it.map_all()
    it.archive_rule(deep_archive_days=200)
    it.add("a", content=CONTENT)
    it.add("small", content=BODY[:-1])
    where, before = {"Bucket": it.bucket, "Key": "a"}, it.head("a")
    for days, level, policies, status in (
        (30, "frequent", {"rep-3"}, None),
        (1, "infrequent", {"ec-4-2"}, None),
        (60, "archive_instant", set(), None),
        (10, "archive", set(), "ARCHIVE_ACCESS"),
        (100, "deep_archive", set(), "DEEP_ARCHIVE_ACCESS"),
    ):
        it.age(days)
        assert (it.levels(), it.policies("a")) == ([level, "frequent"], policies)
        head = s3.head_object(**where)
        assert (head["StorageClass"], head.get("ArchiveStatus")) == (INTELLIGENT_TIERING, status)
        assert all(it.head("a")[name] == before[name] for name in ("etag", "last-modified"))
    assert RemoteCopy.objects.count() == 1
    assert b"<AccessTier>DEEP_ARCHIVE_ACCESS<" in it.s3("GET", "a", expect=403).body
    with refused("InvalidObjectState"):
        s3.copy_object(Bucket=it.bucket, Key="b", CopySource=where)
    it.settle()
    assert it.levels()[0] == "deep_archive"

    with refused("InvalidArgument"):
        s3.restore_object(**where, RestoreRequest={"Days": 2})
    assert (
        s3.restore_object(**where, RestoreRequest={})["ResponseMetadata"]["HTTPStatusCode"] == 202
    )
    assert s3.head_object(**where)["Restore"] == 'ongoing-request="true"'
    with refused("RestoreAlreadyInProgress"):
        s3.restore_object(**where, RestoreRequest={})
    it.settle()
    it.settle()
    collect()
    assert (it.levels()[0], it.policies("a"), it.blobs()) == ("frequent", {"rep-3"}, [])
    assert not {"Restore", "ArchiveStatus"} & s3.head_object(**where).keys()
    assert read(s3, it.bucket, "a") == CONTENT
    with refused("InvalidObjectState"):
        s3.restore_object(**where, RestoreRequest={})
    restores = ["s3:ObjectRestore:Post", "s3:ObjectRestore:Completed"]
    assert it.events() == ["s3:IntelligentTiering"] * 2 + restores
    body = statements.one(
        "SELECT body::text FROM change WHERE body ->> 'event' = 'archived' ORDER BY seq DESC"
    )
    change = ObjectChange(None, "move", datetime.now(UTC), None, json.loads(body), None, "a", 1)
    details = records.record(change, "s3:IntelligentTiering", "b", "")[
        "intelligentTieringEventData"
    ]
    assert details == {"destinationAccessTier": "DEEP_ARCHIVE_ACCESS"}


def test_reads_count_on_every_api_and_other_requests_do_not(it, api, s3, site):
    bucket = it.bucket
    allow = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
    policy = {"Statement": [allow | {"Resource": f"arn:aws:s3:::{bucket}/*"}]}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "i"}})
    target, client = api.new_bucket(), logged_in(api)

    def visit(key, method="GET"):
        headers = {"host": f"{bucket}.s3-website.localhost", "accept-encoding": "gzip"}
        assert site.send_s3(plain(method, f"/{key}", headers=headers)).status == 200

    def select(key):
        formats = {"InputSerialization": {"CSV": {}}, "OutputSerialization": {"CSV": {}}}
        sql = {"Expression": "SELECT * FROM S3Object LIMIT 1", "ExpressionType": "SQL"}
        list(s3.select_object_content(Bucket=bucket, Key=key, **sql, **formats)["Payload"])

    def through_manifest(key):
        api.swift(
            "PUT", f"/{target}/m", headers={"x-object-manifest": f"{bucket}/{key}"}, expect=201
        )
        api.swift("GET", f"/{target}/m", expect=200)

    def batch_copy(key, **options):
        item = {"bucket": bucket, "key": key, "dest_bucket": target}
        api.post(
            "/batch", {"operation": "copy", "operations": [item], "options": options}, expect=200
        )

    def graphql_copy(key):
        source = f'sourceBucket: "{bucket}", sourceKey: "{key}"'
        data(api, f'mutation {{ copyObject({source}, bucket: "{target}", key: "g") {{ etag }} }}')

    reads = {
        "s3": lambda key: it.s3("GET", key, headers={"range": "bytes=0-0"}, expect=206),
        "304": lambda key: it.s3("GET", key, headers={"if-none-match": "*"}, expect=304),
        "rest": lambda key: api.get(f"buckets/{bucket}/objects/{key}", expect=200),
        "swift": lambda key: api.swift("GET", f"/{bucket}/{key}", expect=200),
        "page": lambda key: client.get(f"/ui/buckets/{bucket}/download/", {"key": key}),
        "cached.html": visit,
        "select": select,
        "segment": through_manifest,
        "batch": batch_copy,
        "graphql": graphql_copy,
        "swift-copy": lambda key: api.swift(
            "COPY", f"/{bucket}/{key}", headers={"destination": f"{target}/s"}, expect=201
        ),
        "copy": lambda key: s3.copy_object(Bucket=target, Key="c", CopySource=f"{bucket}/{key}"),
        "part": lambda key: upload_parts(s3, target, "p", [{"CopySource": f"{bucket}/{key}"}]),
    }
    it.add(*reads, "unread.html", content=b"a,b\n" * (32 << 10))
    visit("cached.html")
    it.map("infrequent", storage_policy="ec-4-2")
    it.age(31)
    assert set(it.levels()) == {"infrequent"}

    for key, request in reads.items():
        request(key)
    it.head("unread.html")
    it.s3("HEAD", "unread.html")
    it.s3("GET", "unread.html?tagging")
    api.swift("HEAD", f"/{bucket}/unread.html", expect=200)
    visit("unread.html", "HEAD")
    s3.list_objects_v2(Bucket=bucket)
    s3.get_object_attributes(Bucket=bucket, Key="unread.html", ObjectAttributes=["ETag"])
    of_bucket(api, bucket, 'object(key: "unread.html") { size }')
    batch_copy("unread.html", dry_run=True)
    perform(reencode, bucket)
    it.settle()
    assert [one.key for one in it.versions if one.tiering] == ["unread.html"]
    assert it.policies("unread.html") == {"ec-4-2"}


def test_encrypted_multipart_and_noncurrent_versions_come_back_whole(it, s3, small_parts):
    it.map_all()
    s3.put_bucket_versioning(Bucket=it.bucket, VersioningConfiguration={"Status": "Enabled"})
    key = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    create = {"StorageClass": INTELLIGENT_TIERING, **key}
    made = upload_parts(s3, it.bucket, "a", [CONTENT, BODY], create, key)
    s3.delete_object(Bucket=it.bucket, Key="a")
    it.age(91)
    assert it.levels() == ["frequent", "archive_instant"]
    for level in ("archive_instant", "frequent"):
        assert it.levels()[1] == level
        assert read(s3, it.bucket, "a", VersionId=made["VersionId"], **key) == CONTENT + BODY
        it.settle()


def test_a_locked_version_keeps_a_local_copy_outside_the_frequent_level(it, s3):
    it.map_all()
    s3.put_bucket_versioning(Bucket=it.bucket, VersioningConfiguration={"Status": "Enabled"})
    it.api.put(f"buckets/{it.bucket}/object-lock", {"enabled": True}, expect=200)
    it.add("early", "late")

    def hold(key, status):
        s3.put_object_legal_hold(Bucket=it.bucket, Key=key, LegalHold={"Status": status})

    hold("early", "ON")
    it.age(91)
    assert (it.policies("early"), it.policies("late")) == ({"ec-6-3"}, set())
    hold("late", "ON")
    hold("early", "OFF")
    finish("scrub_remote", "transition")
    assert (it.policies("early"), it.policies("late")) == (set(), {"ec-6-3"})
    assert it.levels() == ["archive_instant"] * 2
    assert {one.storage_class for one in it.versions} == {INTELLIGENT_TIERING}


@pytest.mark.parametrize("change", ["read", "rule", "unmap", "overwrite", "delete"])
def test_a_change_during_a_move_keeps_the_object_out_of_the_archive(it, change, monkeypatch):
    monkeypatch.setattr("objects.tiers.copies.STEP_S", 0)
    it.map("archive", tier=it.cold)
    it.archive_rule()
    it.add("a", content=CONTENT)
    it.wait_days(101)
    perform(access_scan)
    found, store = it.look("a"), it.api.site.store
    assert bridge.run(moves.transition(store, found)) is moves.Result.UNFINISHED
    {
        "read": lambda: (it.s3("GET", "a"), it.flush()),
        "rule": lambda: it.archive_rule(prefix="other/"),
        "unmap": lambda: run_json("tiering", "remove", "archive"),
        "overwrite": lambda: it.add("a", content=CONTENT),
        "delete": lambda: it.s3("DELETE", "a", expect=204),
    }[change]()
    finish("transition")
    collect()
    assert it.blobs() == []
    assert [one.tiering for one in it.versions] == ([] if change == "delete" else [None])


def test_a_read_that_prevents_archiving_is_written_before_the_answer(it):
    it.map_all()
    it.archive_rule()
    it.add("a")
    it.versions.update(last_modified=Now() - timedelta(99))
    it.wait_days(99)
    it.s3("GET", "a")
    assert ObjectAccess.objects.get().last_read == read_days.today()


def test_a_batch_that_fails_is_kept_and_undoes_a_move_that_it_missed(it, site, monkeypatch):
    it.map_all()
    it.archive_rule()
    it.add("a")
    it.wait_days(101)

    class Unreachable:
        async def fetch(self, *arguments, **options):
            raise DatabaseUnavailable()

    with monkeypatch.context() as patch:
        patch.setattr(site.store.reads, "_lanes", Unreachable())
        patch.setattr("objects.read_tracker._WAIT_S", 0.05)
        it.s3("GET", "a")
        it.settle()
        assert it.levels() == ["archive"]
    monkeypatch.setattr("objects.read_tracker._WAIT_S", 60)
    it.settle()
    assert it.s3("GET", "a").body == BODY


def test_moves_back_are_bounded_and_prefer_what_is_read_again(it):
    it.map("infrequent", storage_policy="ec-4-2")
    it.add(*"abcd")
    it.age(31)
    with override(tiering={"promote_bytes": 1}):
        for keys in ("a", "bc"):
            for key in keys:
                it.s3("GET", key)
            it.settle()
        assert it.levels() == ["frequent", "infrequent", "infrequent", "infrequent"]
        it.wait_days(1)
        it.s3("GET", "d")
        it.s3("GET", "c")
        it.settle()
    assert it.levels() == ["frequent", "infrequent", "frequent", "infrequent"]


@pytest.mark.parametrize("target", ["cold", "GLACIER_IR"])
def test_lifecycle_rules_move_objects_out_of_every_level(it, target):
    it.map("infrequent", storage_policy="ec-6-3")
    it.map("archive", tier=it.cold)
    it.archive_rule(prefix="b")
    it.add("a", "b")
    it.age(101)
    assert it.levels() == ["infrequent", "archive"]
    name = getattr(it, target, target)
    it.move_all(name)
    perform(access_scan)
    assert [one.storage_class for one in it.versions] == [name] * 2
    assert [set(one.tiering or ()) for one in it.versions] == [
        {"copy"} if name == it.cold else set()
    ] * 2
    assert not ObjectAccess.objects.exists()
    if name == it.cold:
        it.restore("b")
        finish("restore")
    assert it.s3("GET", "b").body == BODY


def test_objects_follow_a_level_to_its_new_place(it, operator):
    it.map("archive", tier=it.cold)
    it.archive_rule()
    it.add("a")
    it.age(101)
    assert "access level" in operator.delete(f"storage-classes/{it.cold}", expect=409).text
    it.map("archive", storage_policy="rep-2")
    it.settle()
    assert (it.levels(), it.policies("a")) == (["archive"], {"rep-2"})
    it.s3("GET", "a", expect=403)


def test_a_read_brings_an_object_back_after_the_last_level_is_unmapped(it):
    it.map("infrequent", tier=it.cold)
    it.add("a", "b")
    it.age(31)
    run_json("tiering", "remove", "infrequent")
    assert it.s3("GET", "a").body == BODY
    it.settle()
    assert it.levels() == ["frequent", "infrequent"]
    assert ObjectAccess.objects.get().pk == it.versions.get(key="a").id


@pytest.mark.parametrize("remapped", [True, False])
def test_objects_stop_waiting_for_a_dead_tier_that_their_level_has_left(it, remapped):
    it.map("infrequent", tier=it.cold)
    it.add("a")
    it.wait_days(31)
    perform(access_scan)
    it.path.rename(it.path.with_name("unmounted"))
    assert it.cold in run_pass("transition")

    if remapped:
        it.map("infrequent", storage_policy="ec-4-2")
    else:
        run_json("tiering", "remove", "infrequent")
    it.settle()
    assert it.versions.get().tiering == ({"level": "infrequent"} if remapped else None)


def test_replication_sends_every_level_and_is_not_a_read(it, api, s3, versioned):
    it.map_all()
    it.archive_rule(prefix="archived")
    s3.put_bucket_versioning(Bucket=it.bucket, VersioningConfiguration={"Status": "Enabled"})
    link(api, it.bucket, (versioned, {"storage_class": INTELLIGENT_TIERING}))
    it.add("archived", "instant")
    it.age(101)
    run(it.bucket)
    it.s3("PUT", "archived?tagging", b"<Tagging><TagSet/></Tagging>")
    run(it.bucket)
    it.settle()
    assert it.levels() == ["archive", "archive_instant"]
    assert {one.replication for one in it.versions} == {"COMPLETED"}
    assert read(s3, versioned, "archived") == read(s3, versioned, "instant") == BODY


def test_a_scan_resumes_after_any_step_and_usage_and_inventory_show_it(it, operator, monkeypatch):
    monkeypatch.setattr(scan, "PAGE_VERSIONS", 2)
    it.map("infrequent", storage_policy="ec-4-2")
    it.add(*"abc")
    it.age(31)
    it.add("d")
    it.add("small", content=b"x")
    it.put("standard")
    cursor = None
    while step := next(access_scan("", cursor, Claim()), None):
        cursor = json.loads(json.dumps(step.cursor))
    assert cursor["done"] == 5

    usage = it.api.get(f"buckets/{it.bucket}/intelligent-tiering/usage", expect=200).json()
    assert usage == operator.get("tiering/usage").json()
    size = len(BODY)
    assert [one["bytes"] for one in usage["levels"]] == [size + 1, 3 * size, 0, 0, 0]
    assert [one["objects"] for one in usage["unread"]] == [1, 0, 3, 0, 0, 0]
    assert usage["untracked"] == {"objects": 1, "bytes": 1}

    fields = ("IntelligentTieringAccessTier", "IntelligentTieringReferenceDate")
    report = Report(id="r", destination_bucket=it.bucket, optional_fields=fields)
    bucket = it.look("a").bucket
    entries = bridge.run(inventory_scan.page(it.api.site.store, bucket.id, report, None))
    rows = [
        [one.value(entry, bucket) for one in columns.columns_of(report)[2:]] for entry in entries
    ]
    today = read_days.today()
    assert rows[2:] == [
        ["INFREQUENT", today - timedelta(31)], ["FREQUENT", today], ["FREQUENT", None],
        [None, None],
    ]  # fmt: skip


def test_a_preview_counts_what_would_move_and_moves_nothing(it, operator):
    it.map("frequent")
    it.add("a", "b")
    it.age(21)

    def previewed(**body):
        return operator.post("tiering/preview", body, expect=200).json()["objects"]

    change = {"level": "infrequent", "storage_policy": "ec-4-2"}
    assert previewed() == previewed(change=change) == 0
    assert previewed(change=change | {"days": 20}) == previewed(change=change, in_days=10) == 2
    it.map("archive", tier=it.cold)
    asked = {"rules": [{"id": "r", "prefix": "b", "archive_days": 90}], "in_days": 70}
    answer = it.api.post(f"buckets/{it.bucket}/intelligent-tiering/preview", asked, expect=200)
    move = {"source": "frequent", "destination": "archive", "objects": 1, "bytes": len(BODY)}
    assert answer.json()["moves"] == [move]
    it.settle()
    assert it.levels() == ["frequent"] * 2


def test_bad_mappings_are_refused(it, operator, tmp_path):
    for level, wrong in (
        ("lukewarm", {"storage_policy": "rep-2"}),
        ("infrequent", {}),
        ("infrequent", {"storage_policy": "rep-2@nowhere"}),
        ("infrequent", {"drive_group": "nowhere"}),
        ("infrequent", {"tier": it.warm}),
        ("infrequent", {"tier": it.cold, "storage_policy": "rep-2"}),
        ("infrequent", {"tier": it.cold, "days": 0}),
        ("archive", {"tier": it.cold, "days": 90}),
        ("frequent", {"tier": it.cold}),
    ):
        operator.patch(f"tiering/levels/{level}", wrong, expect=400)
    operator.delete("tiering/levels/infrequent", expect=404)
    assert not any(one["mapped"] for one in run_json("tiering", "list"))

    it.add_remote(INTELLIGENT_TIERING, tmp_path / "named")
    operator.patch("tiering/levels/frequent", {}, expect=400)
    control.remove(INTELLIGENT_TIERING, actor="test")
    operator.patch("tiering/levels/Archive-Instant", {"tier": it.cold.lower()}, expect=200)
    operator.patch("tiering/levels/infrequent", {"tier": it.cold, "days": 90}, expect=400)
    remote_class = {"backend": "filesystem", "options": {"location": str(tmp_path / "named")}}
    operator.post("storage-classes", {"name": INTELLIGENT_TIERING} | remote_class, expect=400)


def test_the_dashboard_previews_saves_and_restores(it, api, operator):
    it.map("frequent")
    it.add("a")
    it.wait_days(101)
    admin, user = logged_in(operator), logged_in(api)
    assert user.get("/ui/tiering/").status_code == 403
    assert (
        admin.post("/ui/tiering/?level=archive", {"tier": it.cold, "save": ""}).status_code == 302
    )
    level = {"days": 30, "storage_policy": "ec-4-2", "preview": ""}
    assert "1 object (" in admin.post("/ui/tiering/?level=infrequent", level).text
    assert f"Remote tier {it.cold}" in admin.get("/ui/tiering/").text

    url, rule = (
        f"/ui/buckets/{it.bucket}/tiering/",
        {"id": "r", "enabled": "on", "archive_days": 90},
    )
    shown = user.post(f"{url}?rule=new", rule).text
    assert "1 object (" in shown
    user.post(
        f"{url}?rule=new", rule | {"previewed": re.search(r'"previewed" value="(\w+)', shown)[1]}
    )
    assert "After 90 days" in user.get(url).text
    it.settle()
    details = user.get(f"/ui/buckets/{it.bucket}/object/", {"key": "a"}).text
    assert "ARCHIVE_ACCESS" in details
    assert "Restore for 7 days" not in details
    user.post(f"/ui/buckets/{it.bucket}/object/unarchive/?key=a")
    it.settle()
    assert it.levels() == ["frequent"]


def test_the_example_in_the_manual_works(it, s3, tmp_path):
    [example] = [one.code for one in examples("intelligent-tiering.md")]
    example = example.replace("/mnt/vault", str(tmp_path / "vault")).replace("photos", it.bucket)
    it.add("raw/2019.tar", "small.jpg")
    *_, preview, _ = (run_json(*shlex.split(line)[1:]) for line in example.strip().splitlines())
    assert [one["destination"] for one in preview["moves"]] == ["archive_instant", "archive"]
    it.age(200)
    assert it.levels() == ["archive", "archive_instant"]
    s3.restore_object(Bucket=it.bucket, Key="raw/2019.tar", RestoreRequest={})
    it.settle()
    assert read(s3, it.bucket, "raw/2019.tar") == read(s3, it.bucket, "small.jpg") == BODY
    RemoteCopy.objects.all().delete()
    StorageClass.objects.filter(name="VAULT").delete()
