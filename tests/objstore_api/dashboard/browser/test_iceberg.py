"""The tables of a warehouse."""

import pyarrow as pa
import pytest
from playwright.sync_api import expect

from tests.support.iceberg import connect


@pytest.mark.extended
def test_a_bucket_becomes_a_warehouse_and_shows_a_table(page, store, rest):
    rest("PUT", "buckets/lake", json={})
    page.goto("/ui/buckets/lake/tables/")
    page.get_by_label("Serve this bucket").check()
    page.get_by_role("button", name="Save").click()
    expect(page.get_by_text("No tables yet")).to_be_visible()

    catalog, rows = connect(store.access.endpoint, "lake", store.access), pa.table({"n": ["<b>x"]})
    catalog.create_namespace("sales")
    catalog.create_table("sales.q&a", rows.schema).append(rows)
    page.reload()
    page.get_by_role("link", name="sales.q&a").click()

    for text in ("string", "append", "<b>x"):
        expect(page.get_by_role("cell", name=text)).to_be_visible()
