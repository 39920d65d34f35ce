"""Downloads of text with gzip."""

import gzip
import random

import pytest

GZIP = {"Accept-Encoding": "br, gzip"}
TEXT = b"a,b\n" * 500


def upload(api, bucket, body=TEXT, headers=None):
    path = f"buckets/{bucket}/objects/table.csv"
    headers = {"Content-Type": "text/csv"} | (headers or {})
    return path, api.put(path, body, headers=headers, expect=200)["ETag"]


def test_text_is_compressed_and_its_weak_etag_works_in_conditions(api, bucket):
    path, etag = upload(api, bucket)

    response = api.get(path, headers=GZIP, expect=200)

    assert gzip.decompress(response.content) == TEXT
    assert int(response["Content-Length"]) == len(response.content)
    assert (response["Content-Encoding"], response["ETag"]) == ("gzip", f"W/{etag}")
    unchanged = api.get(path, headers=GZIP | {"If-None-Match": response["ETag"]}, expect=304)
    assert unchanged["ETag"] == response["ETag"]
    assert all("Accept-Encoding" in one["Vary"] for one in (response, unchanged, api.get(path)))
    api.put(path, b"new", headers={"If-Match": response["ETag"]}, expect=200)


def test_a_large_text_is_compressed_piece_by_piece(api, bucket):
    body = random.Random(1).randbytes(2 << 20).hex().encode()
    path, _ = upload(api, bucket, body)

    response = api.get(path, headers=GZIP)
    pieces = list(response.streaming_content)

    assert "Content-Length" not in response
    assert len(pieces) > 2
    assert gzip.decompress(b"".join(pieces)) == body


@pytest.mark.parametrize(
    ("stored", "sent"),
    [
        ({}, {"Accept-Encoding": "gzip;q=0"}),
        ({}, GZIP | {"Range": "bytes=0-"}),
        ({"Content-Type": "image/png"}, GZIP),
        ({"Content-Encoding": "br"}, GZIP),
        ({"Cache-Control": "no-transform"}, GZIP),
    ],
)
def test_other_downloads_get_the_stored_bytes(api, bucket, stored, sent):
    path, etag = upload(api, bucket, headers=stored)

    response = api.get(path, headers=sent)

    assert (response.content, response["ETag"]) == (TEXT, etag)
    assert response.get("Content-Encoding") == stored.get("Content-Encoding")


def test_head_gives_the_stored_size(api, bucket):
    path, etag = upload(api, bucket)

    response = api.head(path, headers=GZIP)

    assert (response["Content-Length"], response["ETag"]) == (str(len(TEXT)), etag)
    assert "Content-Encoding" not in response
