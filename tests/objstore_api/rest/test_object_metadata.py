"""Editing an object's metadata."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from objects.engine.copying import PlannedCopy
from objects.models import Version
from tests.support.console import opened
from tests.support.in_process.logins import logged_in
from tests.support.in_process.objects import allow, contents, put


def edit(api, bucket, expect=200, **changes):
    path = f"buckets/{bucket}/object-metadata/a"
    api.put(path, api.get(path).json() | {"metadata": {"By": "Zoë"}} | changes, expect=expect)


def before_commit(monkeypatch, interfere):
    original = PlannedCopy.staged

    @asynccontextmanager
    async def staged(*args):
        monkeypatch.setattr(PlannedCopy, "staged", original)
        async with original(*args):
            await asyncio.to_thread(interfere)
            yield

    monkeypatch.setattr(PlannedCopy, "staged", staged)


def test_everything_else_is_kept(api, versioned):
    path = f"buckets/{versioned}"
    put(
        api,
        versioned,
        "a",
        tagging="t=1",
        acl="public-read",
        server_side_encryption="AES256",
        storage_class="STANDARD_IA",
    )
    api.put(f"{path}/object-lock", {"enabled": True}, expect=200)
    api.put(f"{path}/object-legal-hold/a", {"legal_hold": True}, expect=200)
    retention = {"mode": "COMPLIANCE", "retain_until": "2100-01-01T00:00:00.123Z"}
    api.put(f"{path}/object-retention/a", retention, expect=200)

    for _ in range(2):
        edit(api, versioned, headers={"Content-Type": "text/plain"})

    kept = "etag tags acl storage_class encryption__mode lock_mode lock_until lock_hold owner_id"
    one, another = Version.objects.filter(bucket__name=versioned).values(*kept.split())
    assert one == another
    read = api.get(f"{path}/objects/a")
    assert (read.getvalue(), read["content-type"]) == (b"a", "text/plain")
    assert api.get(f"{path}/object-metadata/a").json()["metadata"] == {"by": "Zoë"}


def test_concurrent_writes_and_tags_survive(api, bucket, monkeypatch):
    put(api, bucket, "a", acl="public-read")
    before_commit(monkeypatch, lambda: put(api, bucket, "a", "newer", tagging="t=1"))
    edit(api, bucket, expect=412)
    before_commit(monkeypatch, lambda: api.s3("DELETE", f"/{bucket}/a?tagging"))
    edit(api, bucket)
    assert contents(api, bucket) == {"a": "newer"}
    assert Version.objects.get(bucket__name=bucket).tags == {}


@pytest.mark.parametrize(
    "change",
    [
        {"metadata": {"a b": "1"}},
        {"metadata": {"a": "1\r\nb: 2"}},
        {"metadata": {"a": "x" * 3000}},
        {"metadata": {"a": "", "A": ""}},
        {"headers": {"x-object-manifest": "a/b"}},
    ],
)
def test_invalid_or_denied_edits_change_nothing(api, bucket, change):
    put(api, bucket, "a")
    before = Version.objects.get(bucket__name=bucket)
    edit(api, bucket, expect=400, **change)
    edit(api.new_user(allow("Get*")), bucket, expect=403)
    assert Version.objects.get(bucket__name=bucket) == before


def test_a_stale_form_keeps_its_input_and_shows_the_new_metadata(api, bucket):
    put(api, bucket, "a")
    ui, url = logged_in(api), f"/ui/buckets/{bucket}/object/metadata/?key=a"
    fields = opened(ui, url) | {"cache-control": "no-cache"}
    put(api, bucket, "a", meta_by="someone")

    refused = ui.post(url, fields)

    assert "by: someone" in refused.text
    assert 'value="no-cache"' in refused.text
    fields["revision"] = refused.context["form"]["revision"].value()
    assert "Saved the metadata" in ui.post(url, fields, follow=True).text
