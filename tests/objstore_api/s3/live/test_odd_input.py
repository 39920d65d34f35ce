"""Whatever headers and parameters say, the answer is S3's own: nothing fails, nothing is broken."""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import quote

from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from objstore_core.base.hashing.checksums import HEADERS as CHECKSUMS

if TYPE_CHECKING:
    from tests.support.house import House

NOT_IMPLEMENTED = 501
HEADERS = (
    *CHECKSUMS,
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-md5",
    "content-type",
    "expires",
    "if-match",
    "if-modified-since",
    "if-none-match",
    "if-range",
    "if-unmodified-since",
    "range",
    "x-amz-acl",
    "x-amz-checksum-mode",
    "x-amz-copy-source",
    "x-amz-copy-source-if-match",
    "x-amz-copy-source-range",
    "x-amz-expected-bucket-owner",
    "x-amz-if-match-size",
    "x-amz-meta-a",
    "x-amz-metadata-directive",
    "x-amz-object-attributes",
    "x-amz-sdk-checksum-algorithm",
    "x-amz-storage-class",
    "x-amz-tagging",
    "x-amz-tagging-directive",
    "x-amz-website-redirect-location",
)
PARAMETERS = (
    "continuation-token",
    "delimiter",
    "encoding-type",
    "key-marker",
    "list-type",
    "marker",
    "max-keys",
    "max-parts",
    "max-uploads",
    "part-number-marker",
    "partNumber",
    "prefix",
    "response-content-type",
    "response-expires",
    "start-after",
    "tagging",
    "upload-id-marker",
    "uploadId",
    "uploads",
    "version-id-marker",
    "versionId",
    "versions",
)
# What a header's line can hold, and words that some header or parameter has a meaning for.
WORDS = (
    "", "*", "0", "1", "-1", "9" * 30, "url", "2", "null", "bytes=0-", "a=b&c", "/bucket/a?",
    "COPY",
)  # fmt: skip
VALUES = st.sampled_from(WORDS) | st.text(st.characters(min_codepoint=32, max_codepoint=126))
TEXTS = st.sampled_from(WORDS) | st.text(st.characters(exclude_categories=["Cs"]), max_size=40)
many = settings(
    max_examples=150, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)


@many
@given(
    method=st.sampled_from(["GET", "HEAD", "PUT", "DELETE"]),
    headers=st.dictionaries(st.sampled_from(HEADERS), VALUES, max_size=4),
)
def test_headers(house: House, method: str, headers: dict[str, str]) -> None:
    given_headers = {name: value.strip() for name, value in headers.items()}
    path = f"/{house.target.bucket}/odd"

    answer = house.ask(house.owner, method, path, b"x" if method == "PUT" else b"", given_headers)

    assert answer.status < 500 or answer.status == NOT_IMPLEMENTED, answer.body
    assert answer.is_complete


@many
@given(
    level=st.sampled_from(["", "/odd"]),
    query=st.dictionaries(st.sampled_from(PARAMETERS), TEXTS, max_size=4),
)
def test_parameters(house: House, level: str, query: dict[str, str]) -> None:
    asked = "&".join(f"{name}={quote(value, safe='')}" for name, value in query.items())

    answer = house.ask(house.owner, "GET", f"/{house.target.bucket}{level}?{asked}")

    assert answer.status < 500 or answer.status == NOT_IMPLEMENTED, answer.body
    assert answer.is_complete
