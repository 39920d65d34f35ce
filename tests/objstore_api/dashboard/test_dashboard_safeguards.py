"""Forms that must not drop input, changes that ask first, and what a page offers to whom."""

import re
from types import SimpleNamespace
from uuid import UUID

import pytest

from objstore_api.dashboard import attention
from objstore_features.activity import capacity
from tests.support.in_process.logins import logged_in
from tests.support.in_process.objects import allow, backdate, put


@pytest.fixture
def ui(api):
    return logged_in(api)


def words(response):
    return " ".join(re.sub(r"<[^>]+>", " ", response.text).split())


def submit(ui, api, bucket, tab, part, **fields):
    etag = api.get(f"buckets/{bucket}/{part}").get("ETag", "")
    return ui.post(f"/ui/buckets/{bucket}/{tab}/", {"part": part, "etag": etag, **fields})


def digest(response):
    return re.search(r'name="previewed" value="(\w+)"', response.text)[1]


def test_a_kms_key_without_its_algorithm_is_refused_but_can_be_turned_off(
    ui, api, operator, bucket
):
    operator.post("kms-keys", {"name": bucket}, expect=201)
    card, stored = (ui, api, bucket, "protection", "encryption"), f"buckets/{bucket}/encryption"
    for algorithm in ("", "AES256"):
        refused = submit(*card, algorithm=algorithm, key_id=bucket)
        assert "choose the algorithm SSE-KMS" in refused.text
        assert f'value="{bucket}" selected' in refused.text
    api.get(stored, expect=404)
    submit(*card, algorithm="aws:kms", key_id=bucket)
    assert api.get(stored).json()["key_id"] == bucket
    submit(*card, algorithm="", key_id=bucket)
    api.get(stored, expect=404)


@pytest.mark.parametrize(
    ("path", "field", "others"),
    [
        ("protection/", "days", {"part": "object-lock", "enabled": "on"}),
        ("logging/", "target_prefix", {"part": "logging"}),
        ("cdn/", "host", {"part": "cdn", "ttl_s": 60}),
        ("lifecycle/?rule=new", "transitions-0-days", {"expiration_days": 90}),
        ("inventory/?rule=new", "kms_key_id", {}),
        (
            "permissions/?rule=new",
            "grantee",
            {"type": "http://acs.amazonaws.com/groups/global/AllUsers", "permission": "READ"},
        ),
    ],
)
def test_a_value_that_would_have_no_effect_is_refused_and_kept(ui, versioned, path, field, others):
    page = ui.post(f"/ui/buckets/{versioned}/{path}", {field: "37", **others})
    assert re.search(rf'name="{field}" value="37"[^>]*is-invalid', page.text)


def test_a_lifecycle_preview_counts_what_is_due_now_and_later(ui, api, bucket):
    put(api, bucket, "old")
    backdate(bucket, 2001)
    for key in ("logs/a", "logs/b"):
        put(api, bucket, key)
    editor = f"/ui/buckets/{bucket}/lifecycle/?rule=new"

    shown = words(ui.post(editor, {"expiration_days": 1}))
    for phrase in ("Due now 1 object", "in the end 3 objects", "covers the whole", "be recovered"):
        assert phrase in shown

    move = {"transitions-0-storage_class": "GLACIER", "transitions-0-days": 5}
    rule = {"prefix": "logs/", "expiration_days": 400, "size_greater_than": "1 b", **move}
    shown = words(ui.post(editor, rule | {"size_less_than": "1.5 MB"}))
    assert "covers the whole" not in shown
    for phrase in (
        "under 1.5 MiB",
        "GLACIER · 0 now, 2 in the end",
        "objects · 0 now, 2 in the end",
    ):
        assert phrase in shown


def test_a_limit_on_versions_is_saved_only_as_it_was_shown(ui, api, versioned):
    for _ in range(4):
        put(api, versioned, "a")
    card = (ui, api, versioned, "settings", "versioning")

    asked = submit(*card, enabled="on", max_versions=2)
    assert "Due now 2 old versions" in words(asked)
    edited = submit(*card, enabled="on", max_versions=1, previewed=digest(asked))
    assert "Due now 3 old versions" in words(edited)
    assert api.get(f"buckets/{versioned}/versioning").json()["max_versions"] is None

    submit(*card, enabled="on", max_versions=2, previewed=digest(asked))
    assert api.get(f"buckets/{versioned}/versioning").json()["max_versions"] == 2
    assert submit(*card, enabled="on").status_code == 302


def test_a_compliance_default_needs_the_buckets_name(ui, api, versioned):
    card, stored = (
        (ui, api, versioned, "protection", "object-lock"),
        f"buckets/{versioned}/object-lock",
    )
    wanted = {"enabled": "on", "mode": "COMPLIANCE", "years": 7}
    asked = submit(*card, **wanted, confirmation=versioned)
    assert "for 7 years" in words(asked)
    assert "is-invalid" in submit(*card, **wanted, previewed=digest(asked), confirmation="yes").text
    assert not api.get(stored).json()["enabled"]

    submit(*card, **wanted, previewed=digest(asked), confirmation=versioned)
    assert api.get(stored).json()["years"] == 7
    submit(*card, mode="", years=7)
    assert api.get(stored).json()["mode"] is None


def test_pages_offer_only_what_the_user_may_do(api, bucket):
    statements = (allow("ListBucket"), allow("GetBucketCORS"), allow("GetBucketVersioning"))
    ui = logged_in(api.new_user(*statements, role="tenant_user"))
    page = ui.get(f"/ui/buckets/{bucket}/cors/")
    assert [tab.label for tab in page.context["tabs"]] == ["Objects", "Sharing", "Settings"]
    assert [tab.label for tab in page.context["subtabs"]] == ["Connect", "CORS"]
    assert "Add rule" not in page.text
    assert not re.search("Save|Delete bucket", ui.get(f"/ui/buckets/{bucket}/settings/").text)
    assert "Create bucket" not in ui.get("/ui/buckets/").text


def test_a_folder_offers_what_is_allowed_for_some_key_in_it(api, bucket):
    photos = allow("PutObject", Resource=f"arn:aws:s3:::{bucket}/photos/*.jpg")
    view = logged_in(api.new_user(photos)).get(f"/ui/buckets/{bucket}/connect/").context["view"]
    keys = ("photos/", "photos/2020/", "photos/a.png", "notes/")
    assert [view.may("s3:PutObject", key) for key in keys] == [True, True, False, False]


@pytest.mark.parametrize(
    ("zone", "shown"), [("Asia/Tokyo", "09:00:00 JST"), ("../etc/passwd", "00:00:00 UTC")]
)
def test_times_are_shown_in_the_browsers_zone(ui, api, zone, shown):
    api.user.keys.update(created="2020-01-01T00:00Z")
    ui.cookies["time_zone"] = zone
    page = ui.get("/ui/access/")
    assert f"2020-01-01 {shown}" in page.text
    assert page.context["results"][0]["created"] == "2020-01-01T00:00:00Z"


def test_a_bucket_charts_its_own_traffic(site, ui, api, other, bucket):
    for name in (bucket, api.new_bucket()):
        api.s3("PUT", f"/{name}/a", bytes(2048))
    site.flush_activity()
    url = f"/ui/buckets/{bucket}/traffic/"
    assert "1 in total Transferred 0 B out, 2 KiB in" in words(ui.get(url))
    assert logged_in(other).get(url).status_code == 403


@pytest.mark.parametrize(
    ("disks", "warning"),
    [
        (1, "All 12 drives share one disk"),
        (2, "one disk can lose data"),
        (6, "only 1 disk"),
        (12, ""),
    ],
)
def test_drives_that_share_disks_are_a_warning(site, monkeypatch, disks, warning):
    common = {"state": "active", "group": "default", "weight": 1, "size_bytes": 1 << 40}
    views = [
        SimpleNamespace(
            id=n,
            uuid=UUID(int=n),
            zone=n % 3,
            node=1,
            machine=1,
            disk=n % disks,
            free_bytes=1 << 39,
            **common,
        )
        for n in range(12)
    ]
    monkeypatch.setattr(capacity, "drive_views", lambda: views)
    monkeypatch.setattr(attention.default_policy, "current", lambda: "ec-6-3")
    text = attention.shared_disk_warning()
    assert (warning in text, bool(text)) == (True, bool(warning))


def test_a_forecast_counts_versions_that_are_locked_for_now(ui, api, versioned):
    lock = {"enabled": True, "mode": "GOVERNANCE", "days": 1}
    api.put(f"buckets/{versioned}/object-lock", lock, expect=200)
    for _ in range(4):
        put(api, versioned, "a")
    asked = submit(ui, api, versioned, "settings", "versioning", enabled="on", max_versions=1)
    assert "Due now 0 old versions (0 B) Due in the end 3 old versions" in words(asked)


def test_versions_to_keep_are_refused_on_a_bucket_that_keeps_none(ui, api, bucket):
    page = submit(ui, api, bucket, "settings", "versioning", max_versions=5)
    assert "Turn on Keep versions" in page.text


@pytest.mark.parametrize(
    ("action", "tab", "offer"),
    [
        ("GetBucketAcl", "permissions", "Full control"),
        ("GetBucketPublicAccessBlock", "permissions", "Block public access"),
        ("DeleteObject", "settings", "Empty bucket"),
        ("DeleteObjectVersion", "settings", "Empty bucket"),
    ],
)
def test_what_a_user_may_do_has_a_tab_that_opens(api, bucket, action, tab, offer):
    ui = logged_in(api.new_user(allow("ListBucket", action), role="tenant_user"))
    url = f"/ui/buckets/{bucket}/{tab}/"
    assert url in ui.get(f"/ui/buckets/{bucket}/connect/").text
    assert offer in ui.get(url).text
