"""A bucket's settings pages in Chromium."""

import pytest
from playwright.sync_api import expect

from core.names import random_hex
from tests.browser.support import assert_accessible, confirm

pytestmark = pytest.mark.cluster


@pytest.fixture
def bucket(rest):
    name = f"bucket-{random_hex(8)}"
    rest("PUT", f"buckets/{name}")
    return name


def press(page, name, role="button"):
    page.get_by_role(role, name=name, exact=True).click()


def sees(page, text):
    expect(page.get_by_text(text)).to_be_visible()
    page.wait_for_load_state()


def test_a_lifecycle_rule_is_previewed_saved_and_deleted(page, rest, bucket):
    rest("PUT", f"buckets/{bucket}/objects/logs/a", data=b"abc")
    page.goto(f"/ui/buckets/{bucket}/lifecycle/?rule=new")
    page.get_by_label("Prefix").fill("logs/")
    page.get_by_label("Or delete them from").fill("2020-01-01")
    press(page, "Preview")
    sees(page, "would affect 1 object")
    assert_accessible(page)
    press(page, "Save rule")
    sees(page, "Saved the rule")
    assert rest("GET", f"buckets/{bucket}/lifecycle").json()["rules"][0]["prefix"] == "logs/"
    press(page, "Delete")
    confirm(page)
    sees(page, "No rules yet")


def test_pages_are_accessible_on_a_dark_phone(page, bucket):
    page.emulate_media(color_scheme="dark")
    page.set_viewport_size({"width": 375, "height": 700})
    for path in ("", "settings/", "permissions/", "policy/", "notifications/?rule=new", "connect/"):
        page.goto(f"/ui/buckets/{bucket}/{path}")
        assert page.evaluate("document.documentElement.scrollWidth") <= 375, path
        assert_accessible(page)
