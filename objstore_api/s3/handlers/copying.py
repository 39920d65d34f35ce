"""CopyObject and UploadPartCopy: reading the source and the directives."""

from __future__ import annotations

import re
from dataclasses import replace
from urllib.parse import unquote_to_bytes

from objects.services import copy
from objects.services.copy import Source
from objects.store import Store
from objects.values import encryption_headers as sse
from objects.values.conditions import SOURCE_HEADERS
from objstore_api.s3.handlers import drafts
from objstore_api.s3.handlers.described import written_headers
from objstore_api.s3.handlers.parts import part_number
from objstore_api.s3.request.subject import bucket_name, key_of
from objstore_api.s3.shapes.copying import copy_object_result, copy_part_result
from objstore_api.s3.wire import Call, Reply, xml_reply
from objstore_core.base.errors import (
    InvalidArgument,
    InvalidURI,
)
from objstore_core.base.hashing import checksums
from objstore_core.base.names import check_key, is_bucket_name
from objstore_core.base.ranges import ByteRange

_RANGE = re.compile(r"bytes=([0-9]{1,19})-([0-9]{1,19})")
_DIRECTIVES = ("COPY", "REPLACE")


def parse_source(text: str) -> Source:
    """Read `[/]bucket/key[?versionId=id]`: cut at the literal `?`, then decode each part once.

    A bare `+` is a space here, as Amazon reads it and s5cmd writes it; a plus comes as `%2B`.
    """
    path, mark, query = text.partition("?")
    version_id: str | None = None
    if mark:
        name, _, version_id = query.partition("=")
        if name != "versionId" or not version_id:
            raise _malformed(text)
    try:
        decoded = unquote_to_bytes(path.replace("+", " ").encode("latin-1")).decode()
        bucket, _, key = decoded.removeprefix("/").partition("/")
        check_key(key)
    except (UnicodeDecodeError, InvalidURI) as error:
        raise _malformed(text) from error
    if not is_bucket_name(bucket):
        raise _malformed(text)
    return Source(bucket=bucket, key=key, version_id=version_id)


def _malformed(text: str) -> InvalidArgument:
    return InvalidArgument(
        "Copy Source must mention the source bucket and key: sourcebucket/sourcekey",
        argument_name="x-amz-copy-source",
        argument_value=text,
    )


async def copy_object(call: Call, store: Store) -> Reply:
    """PUT with x-amz-copy-source: a new version with the source's bytes."""
    headers = call.headers
    if "range" in headers:
        raise InvalidArgument(argument_name="Range", argument_value=headers["range"])
    source, algorithm = _source(call), headers.get("x-amz-checksum-algorithm")
    options = replace(
        _options(call),
        metadata_directive=_directive(call, "x-amz-metadata-directive"),
        replaces_tags=_directive(call, "x-amz-tagging-directive") == "REPLACE",
        checksum_algorithm=None if algorithm is None else checksums.check_algorithm(algorithm),
    )
    system, metadata = drafts.stored_headers(headers)
    draft = drafts.bodiless(
        call,
        headers=system,
        metadata=metadata,
        tags=drafts.tags(call) if options.replaces_tags else {},
        conditions=drafts.conditions(headers),
    )
    await drafts.with_acl(call, store, draft)
    copied = await copy.copy(
        store, call.who, bucket_name(call), key_of(call), source, draft, options
    )
    written, stored = copied.written, copied.written.checksums
    document = copy_object_result(
        written.etag,
        written.last_modified,
        {stored["algorithm"]: stored["value"]} if stored else {},
        stored["type"] if stored else None,
    )
    return _reply(document, copied, draft.customer_key)


async def upload_part_copy(call: Call, store: Store) -> Reply:
    """PUT ?partNumber&uploadId with x-amz-copy-source: one part from the source's bytes."""
    number, customer_key = part_number(call), sse.customer_key(call)
    drafts.refuse_unkept(call.headers)
    copied = await copy.copy_part(
        store,
        call.who,
        bucket_name(call),
        key_of(call),
        call.query["uploadId"],
        number,
        _source(call),
        _range(call.headers.get("x-amz-copy-source-range")),
        _options(call),
        customer_key=customer_key,
    )
    written, stored = copied.written, copied.written.checksums
    document = copy_part_result(
        written.etag,
        written.last_modified,
        {stored["algorithm"]: stored["value"]} if stored else {},
    )
    return _reply(document, copied, customer_key)


def _source(call: Call) -> Source:
    owner = call.headers.get("x-amz-source-expected-bucket-owner")
    return replace(parse_source(call.headers["x-amz-copy-source"]), expected_owner=owner)


def _options(call: Call) -> copy.CopyOptions:
    return copy.CopyOptions(
        source_conditions={n: call.headers[n] for n in call.headers.keys() & SOURCE_HEADERS},
        source_key=sse.customer_key(call, sse.COPY_SOURCE_CUSTOMER),
    )


def _reply(document: bytes, copied: copy.Copied, customer_key: bytes | None) -> Reply:
    headers = written_headers(copied.written, customer_key)
    if copied.source_version_id is not None:
        headers.append((b"x-amz-copy-source-version-id", copied.source_version_id.encode()))
    reply = xml_reply(document, headers=headers)
    reply.object_size = copied.size
    return reply


def _directive(call: Call, name: str) -> str | None:
    value = call.headers.get(name)
    if value is not None and value not in _DIRECTIVES:
        raise InvalidArgument("Unknown directive.", argument_name=name, argument_value=value)
    return value


def _range(text: str | None) -> ByteRange | None:
    if text is None:
        return None
    found = _RANGE.fullmatch(text)
    if found is None or int(found[1]) > int(found[2]):
        raise InvalidArgument(
            "The x-amz-copy-source-range value must be of the form bytes=first-last where first and"
            " last are the zero-based offsets of the first and last bytes to copy",
            argument_name="x-amz-copy-source-range",
            argument_value=text,
        )
    return ByteRange(int(found[1]), int(found[2]) + 1)
