"""The tiering pages."""

import pytest
from playwright.sync_api import expect

from tests.objstore_api.dashboard.browser.support import assert_accessible, confirm


@pytest.mark.extended
def test_a_level_is_previewed_mapped_and_unmapped(page, rest, store):
    rest("PUT", "buckets/tiering", json={})
    headers = {"x-amz-storage-class": "INTELLIGENT_TIERING"}
    rest("PUT", "buckets/tiering/objects/a", data=bytes(200_000), headers=headers)

    page.goto("/ui/tiering/?level=infrequent")
    page.get_by_label("Storage policy").fill("rep-2")
    page.get_by_label("Preview this many days ahead").fill("30")
    page.get_by_role("button", name="Preview").click()
    expect(page.get_by_role("region", name="Preview")).to_contain_text("1 object")
    assert_accessible(page)
    page.get_by_role("button", name="Save level").click()
    expect(page.get_by_role("region", name="Levels")).to_contain_text("Policy rep-2")

    store.manage("jobs", "run", "access_scan", "--wait")
    for url in ("/ui/buckets/tiering/tiering/", "/ui/tiering/"):
        page.goto(url)
        expect(page.get_by_role("region", name="Bytes per level")).to_contain_text("195")
        assert_accessible(page)
    page.get_by_role("button", name="Unmap").click()
    confirm(page)
    expect(page.get_by_text("No level is mapped")).to_be_visible()
