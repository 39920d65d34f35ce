"""The object browser asks before it replaces, deletes or locks anything for good."""

import asyncio
import html
import re
from types import SimpleNamespace

import pytest

from objects.models import Version
from objects.services.batches import overwrites
from objstore_api.dashboard.pages.buckets import (
    copying,
    selection,
)
from tests.support.in_process.logins import logged_in
from tests.support.in_process.objects import allow, backdate, contents, put
from workers.runtime.runner import run_job


@pytest.fixture
def ui(api):
    return logged_in(api)


def rename(ui, bucket, answer="", asked=None, **fields):
    fields |= {"operation": f"move:{answer}", "seen": asked.context["seen"] if asked else ""}
    return ui.post(f"/ui/buckets/{bucket}/copy/?rename=1", fields)


def run_jobs(response):
    for job in re.findall("job=([^&]+)", response["Location"]):
        assert run_job(job) == "done"


def test_a_rename_replaces_only_the_object_that_was_shown(api, ui, bucket):
    for key in ("p/a", "p/b"):
        put(api, bucket, key)
    fields = {"key": "p/a", "name": "b"}
    asked = rename(ui, bucket, **fields)
    assert "cannot be recovered" in asked.text
    put(api, bucket, "p/b", "newer")
    again = rename(ui, bucket, "replace", asked, **fields)
    assert contents(api, bucket) == {"p/a": "p/a", "p/b": "newer"}
    rename(ui, bucket, "replace", again, **fields)
    assert contents(api, bucket) == {"p/b": "p/a"}


@pytest.mark.parametrize("is_taken", [False, True])
@pytest.mark.parametrize("is_after_check", [False, True])
def test_a_write_during_a_rename_survives(api, ui, bucket, monkeypatch, is_taken, is_after_check):
    for key in "ab" if is_taken else "a":
        put(api, bucket, key)
    asked, pin = is_taken and rename(ui, bucket, key="a", name="b"), overwrites.pin

    async def raced(*args):
        pinned = is_after_check and await pin(*args)
        await asyncio.to_thread(put, api, bucket, "b", "newer")
        return pinned or await pin(*args)

    monkeypatch.setattr(overwrites, "pin", raced)
    done = rename(ui, bucket, "replace", asked, key="a", name="b")
    assert "Could not move 1 object" in ui.get(done["Location"]).text
    assert contents(api, bucket) == {"a": "a", "b": "newer"}


@pytest.mark.parametrize("batch_size", [1, 1000], ids=["job", "at once"])
@pytest.mark.parametrize(
    ("answer", "left"), [("skip", {"a/2": "a/2", "b/2": "b/2"}), ("replace", {"b/2": "a/2"})]
)
def test_folders_are_merged_as_answered(api, ui, bucket, monkeypatch, batch_size, answer, left):
    monkeypatch.setattr(selection, "MAX_ITEMS", batch_size)
    for key in ("a/1", "a/2", "b/0", "b/2"):
        put(api, bucket, key)
    backdate(bucket, 2001)
    asked = rename(ui, bucket, folder="a/", name="b")
    assert [row["key"] for row in asked.context["shown"]] == ["b/2"]
    run_jobs(rename(ui, bucket, answer, asked, folder="a/", name="b"))
    assert contents(api, bucket) == {"b/0": "b/0", "b/1": "a/1"} | left


@pytest.mark.parametrize("is_taken", [False, True])
def test_a_job_keeps_what_is_written_while_it_waits(api, ui, bucket, monkeypatch, is_taken):
    monkeypatch.setattr(selection, "MAX_ITEMS", 1)
    for key in ["a/1", "a/2"] + ["b/1"] * is_taken:
        put(api, bucket, key)
    backdate(bucket, 2001)
    asked = is_taken and rename(ui, bucket, folder="a/", name="b")
    queued = rename(ui, bucket, "replace", asked, folder="a/", name="b")
    put(api, bucket, "b/2", "newer")
    backdate(bucket, 2001)  # like a replica, which keeps the time of its source
    run_jobs(queued)
    assert contents(api, bucket) == {"b/1": "a/1", "a/2": "a/2", "b/2": "newer"}


def test_a_write_in_the_second_of_the_confirmation_is_kept(api, ui, bucket, monkeypatch):
    monkeypatch.setattr(selection, "MAX_ITEMS", 1)
    for key in ("a/1", "a/2", "b/1"):
        put(api, bucket, key)
    backdate(bucket, 2001)
    put(api, bucket, "b/2", "newer")
    written = Version.objects.get(bucket__name=bucket, key="b/2").last_modified
    now = written.replace(microsecond=500_000)
    monkeypatch.setattr(copying, "clock", SimpleNamespace(now=lambda: now))
    asked = rename(ui, bucket, folder="a/", name="b")
    run_jobs(rename(ui, bucket, "replace", asked, folder="a/", name="b"))
    assert contents(api, bucket) == {"b/1": "a/1", "a/2": "a/2", "b/2": "newer"}


def test_a_move_onto_its_own_selection_is_refused_before_asking(api, ui, bucket):
    for key in ("a/1", "a/a/1"):
        put(api, bucket, key)
    assert "a/a/1, which is itself selected" in rename(ui, bucket, folder="a/", name="a/a").text


def test_a_destination_that_cannot_be_listed_is_not_taken_for_empty(api, bucket, versioned):
    put(api, bucket, "a")
    put(api, versioned, "a", "unseen")
    ui = logged_in(api.new_user(allow("*Object", "*ObjectTagging")))
    url, fields = (
        f"/ui/buckets/{bucket}/copy/",
        {"key": "a", "name": "a", "other_bucket": versioned},
    )
    asked = ui.post(url, fields | {"operation": "copy"})
    assert "Not every name" in asked.text
    fields["seen"] = asked.context["seen"]
    assert "was not replaced" in ui.post(url, fields | {"operation": "copy:skip"}, follow=True).text
    assert contents(api, versioned) == {"a": "unseen"}


def test_a_permanent_delete_shows_what_goes(api, ui, bucket):
    for key in ("a", "p/1", "p/q/2"):
        put(api, bucket, key)
    url, fields = f"/ui/buckets/{bucket}/delete/", {"key": "a", "folder": "p/", "review": 1}
    asked = ui.post(url, fields)
    assert "Delete 3 objects (9\xa0B)?" in asked.text
    put(api, bucket, "p/3")
    again = ui.post(url, fields | {"seen": asked.context["seen"]})
    assert "Delete 4 objects" in again.text
    put(api, bucket, "p/4")
    ui.post(url, fields | {"seen": again.context["seen"], "regardless": "on"})
    assert contents(api, bucket) == {}


def test_deleting_versions_shows_them(api, ui, versioned):
    put(api, versioned, "a", "old")
    fields = {"version": f"{put(api, versioned, 'a', 'newer')}:a", "review": 1}
    url = f"/ui/buckets/{versioned}/delete-versions/"
    asked = ui.post(url, fields)
    assert "Delete 1 version (5\xa0B)?" in asked.text
    ui.post(url, fields | {"seen": asked.context["seen"]})
    assert contents(api, versioned) == {"a": "old"}


def test_compliance_is_confirmed_for_one_version_and_date(api, ui, versioned):
    shown = put(api, versioned, "a")
    api.put(f"buckets/{versioned}/object-lock", {"enabled": True}, expect=200)
    ui.cookies["time_zone"] = "Asia/Tokyo"
    url, fields = (
        f"/ui/buckets/{versioned}/object/lock/",
        {"mode": "COMPLIANCE", "until": "2100-01-01"},
    )
    asked = ui.post(f"{url}?key=a", fields)
    url += html.unescape(re.search(r'action="(\?.*?)"', asked.text)[1])
    fields |= {"seen": asked.context["until"], "confirm": "COMPLIANCE"}
    put(api, versioned, "a", "newer")
    locked = Version.objects.filter(bucket__name=versioned, lock_mode__isnull=False)
    for change in (
        {"confirm": "yes"},
        {"until": "2200-01-01"},
        {"until": "9999-12-31"},
        {"mode": ""},
    ):
        assert ui.post(url, fields | change).status_code == 200
        assert not locked.exists()
    ui.post(url, fields)
    assert (locked.get().id.hex, str(locked.get().lock_until)) == (
        shown,
        "2100-01-01 14:59:59+00:00",
    )
