"""A bucket's settings pages in Chromium."""

import pytest
from playwright.sync_api import expect

from objstore_core.base.names import random_hex
from tests.objstore_api.dashboard.browser.support import assert_accessible, confirm, press

pytestmark = pytest.mark.cluster


@pytest.fixture
def bucket(rest):
    name = f"bucket-{random_hex(8)}"
    rest("PUT", f"buckets/{name}")
    return name


def sees(page, text):
    expect(page.get_by_text(text)).to_be_visible()
    page.wait_for_load_state()


@pytest.mark.extended
def test_a_lifecycle_rule_is_previewed_saved_and_deleted(page, rest, bucket):
    rest("PUT", f"buckets/{bucket}/objects/logs/a", data=b"abc")
    page.goto(f"/ui/buckets/{bucket}/lifecycle/?rule=new")
    page.get_by_label("Prefix").fill("logs/")
    page.get_by_label("Smaller than").fill("1.5 MB")
    page.get_by_label("Delete objects after").fill("1")
    press(page, "Preview")
    sees(page, "0 now, 1 in the end")
    assert_accessible(page)
    press(page, "Save rule")
    sees(page, "Saved the rule")
    assert rest("GET", f"buckets/{bucket}/lifecycle").json()["rules"][0]["prefix"] == "logs/"
    press(page, "Delete")
    confirm(page)
    sees(page, "No rules yet")


@pytest.mark.extended
def test_protection_and_version_limits_ask_before_they_are_saved(page, rest, bucket):
    rest("POST", "kms-keys", json={"name": bucket})
    rest("PUT", f"buckets/{bucket}/versioning", json={"enabled": True})
    for _ in range(3):
        rest("PUT", f"buckets/{bucket}/objects/a", data=b"abc")
    page.goto(f"/ui/buckets/{bucket}/settings/")
    page.get_by_label("Versions to keep").fill("2")
    press(page.get_by_role("form", name="Bucket tags"), "Save")
    sees(page, 'changes under "Versioning" are not saved')
    press(page.get_by_role("dialog"), "Cancel")
    press(page.get_by_role("form", name="Versioning"), "Save")
    sees(page, "1 now, 1 in the end")
    press(page, "Confirm and save")
    sees(page, "Versioning: saved")

    press(page, "Protection", "link")
    page.get_by_label("Key for SSE-KMS").select_option(bucket)
    press(page.get_by_role("form", name="Default encryption"), "Save")
    sees(page, "choose the algorithm SSE-KMS")
    page.get_by_label("Allow locking").check()
    page.get_by_label("Default retention").select_option("COMPLIANCE")
    page.get_by_label("Days").fill("1")
    press(page.get_by_role("form", name="Object lock"), "Save")
    sees(page, "Nobody can delete")
    assert_accessible(page)
    page.get_by_label(f"Type {bucket}").fill(bucket)
    press(page, "Confirm and save")
    sees(page, "Object lock: saved")
    assert rest("GET", f"buckets/{bucket}/object-lock").json()["mode"] == "COMPLIANCE"


def test_a_policy_is_built_checked_and_explained_before_it_is_saved(page, rest, bucket):
    rest("POST", "users", json={"name": bucket, "allow": ["write"]})
    page.goto(f"/ui/buckets/{bucket}/policy/")
    editor = page.get_by_label("Policy document")
    page.get_by_label("Who").fill(bucket)
    press(page, "Add to the policy")
    sees(page, "not saved yet")
    built = editor.input_value()
    expect(page.locator(".gutter div")).to_have_count(len(built.splitlines()))
    page.get_by_label("User", exact=True).fill(bucket)
    page.get_by_label("Object key").fill("a")
    press(page, "Explain")
    sees(page, "of the bucket policy allows it")

    editor.fill(built.replace("/*", "").replace("user/", "user/no-"))
    sees(page, "fits none of its resources")
    sees(page, "does not exist")
    assert_accessible(page)
    editor.fill(built)
    expect(page.locator(".findings")).to_be_empty()
    press(page, "Save")
    sees(page, "Bucket policy: saved")


@pytest.mark.extended
def test_pages_are_accessible_on_a_dark_phone(page, bucket):
    page.emulate_media(color_scheme="dark")
    page.set_viewport_size({"width": 375, "height": 700})
    for path in ("", "settings/", "permissions/", "policy/", "notifications/?rule=new", "connect/"):
        page.goto(f"/ui/buckets/{bucket}/{path}")
        assert page.evaluate("document.documentElement.scrollWidth") <= 375, path
        assert_accessible(page)
