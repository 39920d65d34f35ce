"""What every API checks of an object before it is stored: key, size, headers, metadata, tags."""

from __future__ import annotations

import base64
import binascii
import re
from collections.abc import Iterable, Mapping
from urllib.parse import unquote_to_bytes

from buckets.configuration.tags import tag_dict
from buckets.storage_classes import CLASS_NAME, STANDARD
from objects.values import swift_headers
from objects.values.draft import Draft
from objects.values.encryption_headers import check_algorithms
from objstore_core.base.config import Limits
from objstore_core.base.errors import (
    EntityTooLarge,
    InvalidArgument,
    InvalidDigest,
    InvalidStorageClass,
    InvalidTag,
    MetadataTooLarge,
)
from objstore_core.base.names import check_key

MAX_OBJECT_TAGS = 10
MAX_METADATA_BYTES = 2048

_HEADER_NAME = re.compile(r"[-!#$%&'*+.^_`|~0-9a-z]*")
# Header values are stored as their bytes, one Latin-1 character for each.
_HEADER_VALUE = re.compile("[\t\x20-\x7e\x80-\xff]*")
STORED_HEADERS = (
    "content-type",
    "content-encoding",
    "content-disposition",
    "content-language",
    "cache-control",
    "expires",
    "x-amz-website-redirect-location",
)


def check_object(key: str, draft: Draft) -> None:
    """Validate everything about a new object except its bytes."""
    check_key(key)
    check_storage_class(draft.storage_class)
    if draft.headers:
        _check_headers(draft.headers)
        swift_headers.check(draft.headers)
    if draft.encryption is not None:
        check_algorithms(draft.encryption)
    if draft.metadata:
        check_metadata(draft.metadata)
    if draft.tags:
        object_tags(draft.tags.items())


def check_size(size_bytes: int | None, limits: Limits) -> None:
    """Validate the length of one PUT or part."""
    if size_bytes is not None and size_bytes > limits.put_bytes:
        raise EntityTooLarge(proposed_size=size_bytes, max_size_allowed=limits.put_bytes)


def check_storage_class(name: str) -> str:
    """Validate the name's form. Whether the class exists is checked with the bucket."""
    if name != STANDARD and not CLASS_NAME.fullmatch(name):
        raise InvalidStorageClass(storage_class_requested=name)
    return name


def check_metadata(metadata: Mapping[str, str]) -> None:
    size = sum(len(name) + len(value) for name, value in metadata.items())
    if size > MAX_METADATA_BYTES:
        raise MetadataTooLarge(size=size, max_size_allowed=MAX_METADATA_BYTES)
    _check_headers(metadata)


def object_tags(pairs: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Collect and validate the tags of an object."""
    tags = tag_dict(pairs)
    if len(tags) > MAX_OBJECT_TAGS:
        raise InvalidTag(f"Object tags cannot be greater than {MAX_OBJECT_TAGS}.")
    return tags


def parse_tagging_header(header: str) -> dict[str, str]:
    """Read `x-amz-tagging`: query-encoded pairs."""
    pairs = (pair.partition("=") for pair in header.split("&") if pair)
    return object_tags((_decoded(name), _decoded(value)) for name, _, value in pairs)


def content_md5(headers: Mapping[str, str]) -> bytes | None:
    """Return the raw digest that Content-MD5 claims."""
    text = headers.get("content-md5")
    if text is None:
        return None
    try:
        raw = base64.b64decode(text, validate=True)
    except ValueError, binascii.Error:
        raw = b""
    if len(raw) != 16:
        raise InvalidDigest()
    return raw


def _check_headers(headers: Mapping[str, str]) -> None:
    for name, value in headers.items():
        if not (_HEADER_NAME.fullmatch(name) and _HEADER_VALUE.fullmatch(value)):
            raise InvalidArgument(f"{name!a} or its value cannot be sent as an HTTP header.")


def _decoded(text: str) -> str:
    """Decode one side of a pair; the header's bytes come as Latin-1 text."""
    try:
        return unquote_to_bytes(text.replace("+", " ").encode("latin-1")).decode()
    except UnicodeDecodeError as error:
        raise InvalidTag() from error
