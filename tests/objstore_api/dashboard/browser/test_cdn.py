"""The CDN pages, with a real nginx that the live store's own workers purge."""

from urllib.parse import urlsplit

import pytest
from playwright.sync_api import expect

from tests.objstore_api.dashboard.browser.support import assert_accessible
from tests.objstore_features.cdn import programs
from tests.objstore_features.cdn.support import DOMAIN, SECRET, fetch
from tests.support.local_store import wait_for


@pytest.mark.extended
def test_a_cdn_is_registered_attached_shared_and_purged(page, store, rest, tmp_path):
    rest("PUT", "buckets/cached", json={})
    rest("PUT", "buckets/cached/objects/a.txt", data=b"one")
    with programs.running("nginx", tmp_path, urlsplit(store.access.endpoint).port) as port:
        page.goto("/ui/cdns/")
        page.get_by_role("link", name="Add CDN").click()
        page.get_by_role("link", name="nginx").click()
        page.get_by_label("Name").fill("edge")
        page.get_by_label("Shared secret").fill(SECRET)
        page.get_by_label("Purge URLs").fill(f"http://127.0.0.1:{port}")
        page.get_by_label("Domain").fill(DOMAIN)
        assert_accessible(page)
        page.get_by_role("button", name="Save").click()
        page.get_by_role("link", name="edge", exact=True).click()
        assert SECRET not in page.content()
        page.get_by_role("button", name="Test").click()
        expect(page.get_by_text("The CDN accepted the purge.")).to_be_visible()
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("Saved edge.")).to_be_visible()

        page.goto("/ui/buckets/cached/cdn/")
        page.get_by_role("combobox", name="CDN").select_option("edge")
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_role("link", name=f"https://cached.{DOMAIN}/")).to_be_visible()

        page.goto("/ui/buckets/cached/object/?key=a.txt")
        page.get_by_label("Through the CDN").check()
        page.get_by_role("button", name="Create link").click()
        link = urlsplit(page.get_by_label("Share link").input_value())

        def read():
            return fetch(port, f"{link.path}?{link.query}", {"Host": link.netloc})

        wait_for(lambda: read().is_hit, "the edge to cache the object")
        rest("PUT", "buckets/cached/objects/a.txt", data=b"two")
        wait_for(lambda: read().body == b"two", "the edge to serve the new object")

        page.goto("/ui/buckets/cached/cdn/")
        page.get_by_label("Key or prefix").fill("<b>.txt")
        page.get_by_role("button", name="Purge", exact=True).click()
        expect(page.get_by_role("cell", name=f"cached.{DOMAIN}/<b>.txt")).to_be_visible()
        assert_accessible(page)
        page.get_by_role("combobox", name="CDN").select_option("None")
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("Recent purges")).to_be_hidden()

        def are_sent():
            purges = rest("GET", "cdns/edge/purges").json()["results"]
            return all(one["state"] != "queued" for one in purges)

        wait_for(are_sent, "the workers to send the purges")
        assert read().status == 403
    page.goto("/ui/cdns/edge/")
    assert_accessible(page)
    page.get_by_role("link", name="Remove").click()
    page.get_by_role("button", name="Remove CDN").click()
    expect(page.get_by_text("No CDNs")).to_be_visible()
