"""The GraphQL explorer."""

import pytest
from playwright.sync_api import expect

from tests.objstore_api.dashboard.browser.support import assert_accessible


@pytest.mark.extended
def test_the_explorer_runs_queries_and_shows_the_schema(page, rest):
    rest("PUT", "buckets/explored")
    rest("PUT", "buckets/explored/objects/<b>key", data=b"12345")
    page.goto("/graphql")
    result = page.locator("#result")

    page.get_by_role("button", name="Run").click()
    expect(page.locator("#outcome")).to_contain_text("The cost was")

    query = """query ($name: String!) {
        bucket(name: $name) { objects { nodes { key size } } } cluster { status } }"""
    page.get_by_label("Query", exact=True).fill(query)
    page.get_by_label("Variables").fill('{"name": "explored"}')
    page.keyboard.press("Control+Enter")
    expect(result).to_contain_text('"key": "<b>key"')
    expect(result).to_contain_text("survives_a_host")

    page.locator("#type-Query").get_by_role("link", name="Bucket", exact=True).click()
    expect(page.locator("#type-Bucket").get_by_text("delimiter").first).to_be_visible()
    assert_accessible(page)


def test_the_navigation_fits_a_phone(page):
    page.set_viewport_size({"width": 375, "height": 700})
    page.goto("/graphql")

    assert page.evaluate("document.documentElement.scrollWidth") <= 375
    overflowing = "links => links.filter(link => link.scrollWidth > link.clientWidth).length"
    assert page.locator(".sidebar nav a").evaluate_all(overflowing) == 0
