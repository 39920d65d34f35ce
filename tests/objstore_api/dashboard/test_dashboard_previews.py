"""Thumbnails, and the previews of JSON, PDF, CSV and Parquet."""

import gzip
import io
import re
import struct

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from PIL import Image

from objstore_api.dashboard.pages.buckets import (
    previews,
    tables,
    thumbnails,
)
from tests.support.images import image
from tests.support.in_process.logins import logged_in
from tests.support.in_process.objects import put


@pytest.fixture
def ui(api):
    return logged_in(api)


@pytest.fixture
def show(api, ui, bucket):
    def store_and_get(key, body, page=""):
        api.put(f"buckets/{bucket}/objects/{key}", body, expect=200)
        return ui.get(f"/ui/buckets/{bucket}/object/{page}", {"key": key})

    return store_and_get


@pytest.fixture
def query(ui, bucket, show):
    def run(key, body, **changes):
        form = show(key, body).context["preview"]["form"]
        fields = {field.name: field.value() or "" for field in form} | changes
        return ui.post(f"/ui/buckets/{bucket}/object/query/?key={key}", fields)

    return run


@pytest.mark.parametrize("kind", ["jpeg", "png", "gif", "webp", "bmp"])
def test_a_thumbnail_is_small(show, kind):
    response = show(f"a.{kind}", image(kind), "thumbnail/")
    assert Image.open(io.BytesIO(response.content)).size == (96, 64)


def test_broken_disguised_and_huge_images_have_none(show):
    for body in (image("png")[:60], image("eps"), image("png", (8000, 8000), "1")):
        assert show("a.png", body, "thumbnail/").status_code == 204


def test_a_large_photo_uses_its_embedded_thumbnail_upright(show, monkeypatch):
    monkeypatch.setattr(thumbnails, "MAX_IMAGE_BYTES", 100)
    orientation = struct.pack("<HHHIII", 1, 0x112, 3, 1, 6, 26)
    pointer = struct.pack("<HHHIII", 1, 0x201, 4, 1, 44, 0)
    exif = b"Exif\0\0II*\0\x08\0\0\0" + orientation + pointer + image("jpeg", (40, 20))
    response = show("a.jpg", image("jpeg", exif=exif), "thumbnail/")
    assert Image.open(io.BytesIO(response.content)).size == (20, 40)
    assert show("a.png", image("png"), "thumbnail/").status_code == 204


def test_previews_leave_threads_to_other_requests(show):
    with previews.preview_slot(), previews.preview_slot():
        assert "Retry-After" in show("a.png", image("png"), "thumbnail/")


def test_json_is_indented_without_changing_its_values(show):
    page = show("a.json", b'\xef\xbb\xbf{"b":1.10,"b":12345678901234567890123}')
    assert page.context["preview"]["text"] == '{\n  "b": 1.10,\n  "b": 12345678901234567890123\n}'
    for text in ('{"a":', "[" * 100 + "]" * 100, "[" * 20_000 + "]" * 20_000):
        assert show("a.json", text.encode()).context["preview"]["text"] == text


def test_a_page_that_poses_as_a_pdf_is_never_served_as_html(api, ui, bucket):
    put(api, bucket, "a.pdf", "<script></script>", content_type="text/html")
    response = ui.get(f"/ui/buckets/{bucket}/object/pdf/?key=a.pdf")
    assert (response["Content-Type"], response["X-Content-Type-Options"]) == (
        "application/pdf",
        "nosniff",
    )
    assert "script-src 'none'" in response["Content-Security-Policy"]


def test_tables_are_read_as_people_write_them(query):
    parquet = io.BytesIO()
    pq.write_table(pa.table({"items": ["#<u>\nx"], "2024": [2**62 + 1]}), parquet)
    text = f'\ufeffitems;2024\r\n"#<u>\nx";{2**62 + 1}\r\n'.encode()
    files = {
        "a.csv": text,
        "a.tsv.gz": gzip.compress(text.replace(b";", b"\t")),
        "part-0": parquet.getvalue(),
    }
    for key, body in files.items():
        page = query(key, body)
        assert re.findall("<th>(.*?)</th>", page.text) == ["items", "2024"], page.text
        assert page.context["table"].cells() == [["#<u>\nx", str(2**62 + 1)]]
        assert "<u>" not in page.text


def test_a_query_reports_its_errors_and_limits(query, monkeypatch):
    body = b"n\n" + b"1\n" * 300 + b"x\n"
    assert "The first 200 rows" in query("a.csv", body, expression="SELECT * FROM S3Object").text
    for expression in ("SELEC", "", "SELECT SUM(n) FROM S3Object"):
        assert "alert-danger" in query("a.csv", body, expression=expression).text
    monkeypatch.setattr(tables, "MAX_QUERY_S", -1)
    assert "was stopped" in query("a.csv", body).text


def test_a_binary_column_does_not_hide_the_names_of_the_others(query):
    parquet = io.BytesIO()
    pq.write_table(pa.table({"city": ["Lima"], "shape": [b"\xff"], "n": [1]}), parquet)
    (error,) = query("a.parquet", parquet.getvalue()).context["form"].non_field_errors()
    assert "The other columns are 'city', 'n'." in error
