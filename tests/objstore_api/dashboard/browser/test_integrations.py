"""The Integrations pages, with a real webhook and a real MinIO."""

from contextlib import ExitStack

import pytest
from playwright.sync_api import expect

from tests.objstore_api.dashboard.browser.support import assert_accessible, confirm
from tests.support.accounts import client_for
from tests.support.mc import Mc
from tests.support.minio import ROOT, Minio
from tests.support.webhook import webhook

KEYS = {"Access key": ROOT[0], "Secret key": ROOT[1]}


@pytest.fixture(scope="module")
def minio():
    with ExitStack() as cleanup:
        server = Minio(cleanup, {})
        server.url = server.start(server.server.ports[0])
        yield server


def follow(page, *links):
    for name in links:
        page.get_by_role("main").get_by_role("link", name=name).click()
        page.wait_for_load_state()


def fill(page, values):
    for label, value in values.items():
        page.get_by_label(label, exact=True).fill(value)


def press(page, button, outcome):
    page.get_by_role("button", name=button, exact=True).click()
    expect(page.get_by_role("main")).to_contain_text(outcome)
    page.wait_for_load_state()


@pytest.mark.extended
def test_a_webhook_is_tested_added_and_removed(page):
    page.goto("/ui/integrations/")
    follow(page, "Add event target", "Webhook")
    with webhook() as hook:
        fill(page, {"Name": "thumbnails", "URL": hook.url, "Bearer token": "typed-once"})
        hook.status_for = lambda body: 500
        press(page, "Test", "The webhook answered 500.")
        assert_accessible(page)
        hook.status_for = lambda body: 200
        press(page, "Save", "Copy it now")
        follow(page, "Done", "Edit thumbnails")
        press(page, "Test", "The test passed.")
    assert hook.requests[0][0]["Authorization"] == "Bearer typed-once"
    follow(page, "Cancel", "Remove thumbnails")
    press(page, "Remove event target", "Removed thumbnails.")


@pytest.mark.extended
def test_a_tier_is_tested_added_and_removed(page, minio):
    page.goto("/ui/integrations/tiers/")
    follow(page, "Add tier", "S3")
    fill(page, {"Storage class": "offsite", "Endpoint": minio.url, "Bucket": "cold", **KEYS})
    press(page, "Test", "NoSuchBucket")
    client_for(minio.url, *ROOT).create_bucket(Bucket="cold")
    press(page, "Test", "The test passed.")
    press(page, "Save", "Added OFFSITE.")
    assert_accessible(page)
    follow(page, "Remove OFFSITE")
    press(page, "Remove tier", "Removed OFFSITE.")


@pytest.mark.extended
def test_backups_go_to_a_new_destination_without_a_restart(page, minio):
    there = client_for(minio.url, *ROOT)
    there.create_bucket(Bucket="database")
    page.goto("/ui/integrations/backups/")
    press(page, "Test", "Every drive listed")
    follow(page, "Choose another", "S3")
    fill(page, {"Endpoint": minio.url, "Bucket": "database", **KEYS})
    press(page, "Test", "The test passed.")
    for button in ("Save", "Back up now"):
        page.get_by_role("button", name=button).click()
        with page.expect_navigation():
            confirm(page)
    expect(page.get_by_text("Queued a backup.")).to_be_visible()
    expect(page.get_by_text("In progress")).to_be_hidden(timeout=240_000)
    expect(page.get_by_text("Verified", exact=True).first).to_be_visible()
    assert there.list_objects_v2(Bucket="database")["KeyCount"] > 2
    assert_accessible(page)
    page.get_by_role("button", name="Remove").click()
    confirm(page)
    expect(page.get_by_text("Removed the destination.")).to_be_visible()


@pytest.mark.extended
def test_minio_is_imported_followed_and_cut_over(page, rest, minio, tmp_path):
    old, mc = client_for(minio.url, *ROOT), Mc(tmp_path)
    mc.alias("old", minio.url, *ROOT)
    mc.run("mb", "old/moving", "old/staying")
    mc.run("version", "enable", "old/moving", "--excluded-prefixes=tmp/")
    mc.run("admin", "user", "add", "old", "minio-app", "minio-app-secret")
    old.put_object(Bucket="moving", Key="early", Body=b"early")

    page.goto("/ui/integrations/import/")
    follow(page, "New import")
    fill(page, {"Endpoint": minio.url, **KEYS})
    press(page, "Test", "listed its buckets")
    press(page, "Connect", "staying")
    mc.run("admin", "cluster", "iam", "export", "old", "--output", str(tmp_path / "iam.zip"))
    page.get_by_label("Export file").set_input_files(tmp_path / "iam.zip")
    page.get_by_label("Only those chosen").check()
    press(page, "Start the dry run", "Choose at least one bucket.")
    page.get_by_label("moving").check()
    press(page, "Start the dry run", "Upload a fresh export")
    expect(page.get_by_role("main")).to_contain_text("1 user, 0 groups")

    follow(page, "Choose again")
    page.get_by_label("moving").check()
    page.get_by_label("Read them from MinIO").check()
    assert_accessible(page)
    press(page, "Start the dry run", "Start the import")
    expect(page.get_by_role("main")).to_contain_text("ExcludedPrefixes")
    assert '"moving"' not in rest("GET", "buckets").text
    assert_accessible(page)

    page.get_by_label("Copy, then follow").check()
    press(page, "Start the import", "First stop all writes")
    old.put_object(Bucket="moving", Key="late", Body=b"late")
    minio.stop()
    minio.url = minio.start(minio.server.ports[1])
    fill(page, {"The source's new address": minio.url})
    page.get_by_label("Applications no longer write").check()
    assert_accessible(page)
    press(page, "Cut over", "All objects are here, but not every setting")
    for key in ("early", "late"):
        assert rest("GET", f"buckets/moving/objects/{key}").text == key
    assert '"staying"' not in rest("GET", "buckets").text
    assert "minio-app" in rest("GET", "users").text
    assert_accessible(page)

    page.get_by_label("Applications no longer write").check()
    press(page, "Repeat the last pass", "Type minio to confirm.")

    page.goto("/ui/integrations/remotes/")
    follow(page, "Edit minio")
    fill(page, {"Bandwidth per second": "10 MB"})
    press(page, "Test", "The test passed.")
    press(page, "Save", "10 MiB/s")
    follow(page, "Remove minio")
    assert_accessible(page)
    fill(page, {"Type its name to confirm": "minio"})
    press(page, "Remove remote", "Removed minio.")
