"""The Django admin and the API reference work under the Content-Security-Policy.

Chromium logs each violation as an error, which fails the test.
"""

import pytest
from playwright.sync_api import expect


def open_protected(page, url):
    assert "default-src 'none'" in page.goto(url).headers["content-security-policy"]


def test_the_admins_lists_forms_and_widgets_work(page):
    open_protected(page, "/admin/")
    lists = page.locator("#content-main th a").evaluate_all("all => all.map(one => one.href)")
    # One list with actions, one without, a form with widgets and a form of our own.
    for part in ("auth/user/", "tenants/audit/", "buckets/bucket/"):
        open_protected(page, next(url for url in lists if url.endswith(part)))
    open_protected(page, "/admin/buckets/bucket/add/")
    open_protected(page, "/admin/auth/group/add/")

    page.locator("#id_permissions_add_all").click()

    expect(page.locator("#id_permissions_from option")).to_have_count(0)


@pytest.mark.extended
def test_the_api_reference_sends_a_request(page):
    open_protected(page, "/api/v1/docs/")
    page.get_by_role("link", name="Buckets", exact=True).click()
    operation = page.locator("#operations-Buckets-get_bucket_list")
    expect(operation).to_contain_text("List the tenant's buckets")

    operation.locator(".opblock-summary-control").click()
    expect(operation).to_contain_text('"name": "photos"')
    operation.get_by_role("button", name="Try it out").click()
    operation.get_by_role("button", name="Execute").click()

    expect(operation.locator(".live-responses-table")).to_contain_text("results")
