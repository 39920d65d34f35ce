"""What a request wants to keep with an object: one pass over its headers.

Here: system headers, user metadata, tags, storage class, canned ACL, digests, conditions.
Not here: their storing (objects), conditions of reads (objects.values.conditions).

Promise: a header that asks for something this store does not do is refused, never ignored.
Header values are kept as they came, byte for byte (as Latin-1 text), and go back the same way.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime

from objects.store import Store
from objects.values import encryption_headers as sse
from objects.values.conditions import parse_http_date
from objects.values.draft import UNCONDITIONAL, Conditions, Draft
from objects.values.envelope import SSE_C, EncryptionRequest
from objects.values.lock_state import HEADERS as LOCK_HEADERS
from objects.values.lock_state import Lock
from objects.values.validation import (
    check_metadata,
    check_storage_class,
    content_md5,
    parse_tagging_header,
)
from objstore_api.s3.handlers.acl import acl_from_headers
from objstore_api.s3.handlers.described import SYSTEM_HEADERS
from objstore_api.s3.minio.refusals import refuse_snowball
from objstore_api.s3.request.bodies import checksum_claim
from objstore_api.s3.request.paging import number
from objstore_api.s3.wire import Call
from objstore_core.base.errors import (
    InvalidArgument,
    OperationNotImplemented,
)
from objstore_core.base.hashing import checksums

_MAX_SIZE = 2**63 - 1
_META = "x-amz-meta-"
# Clients send these with everything. They tell nothing of an object, and are most of what there is.
_OF_ANY_REQUEST = frozenset(
    (
        "accept",
        "accept-encoding",
        "amz-sdk-invocation-id",
        "amz-sdk-request",
        "authorization",
        "connection",
        "content-length",
        "expect",
        "host",
        "user-agent",
        "x-amz-content-sha256",
        "x-amz-date",
    )
)
# What SDKs add to a PUT that asks for no feature.
_OF_CONTENT = frozenset(
    (
        "content-encoding",
        "content-md5",
        "content-type",
        "x-amz-decoded-content-length",
        "x-amz-sdk-checksum-algorithm",
        "x-amz-security-token",
        "x-amz-trailer",
        *checksums.HEADERS,
    )
)
# The conditions that a write and a delete are judged by, and all that a client may ask for.
OF_WRITES = frozenset(("if-match", "if-none-match"))
OF_DELETES = frozenset(("if-match", "x-amz-if-match-size", "x-amz-if-match-last-modified-time"))
_CONDITIONAL = OF_WRITES | OF_DELETES | {"if-modified-since", "if-unmodified-since"}


def stored_headers(headers: Mapping[str, str]) -> tuple[dict[str, str], dict[str, str]]:
    """Return the system headers and the user metadata a request wants kept."""
    system: dict[str, str] = {}
    metadata: dict[str, str] = {}
    for name, value in headers.items():
        if name.startswith("x-amz-"):
            if name.startswith(_META):
                metadata[name[11:]] = value
            elif name.startswith(_CHECKED):
                _refuse_unknown(name)
            elif name in SYSTEM_HEADERS:
                system[name] = value
        elif name in SYSTEM_HEADERS and value:
            system[name] = value
    if metadata:
        check_metadata(metadata)
    if "content-encoding" in system:
        _unchunk(system)
    return system, metadata


def refuse_unkept(headers: Mapping[str, str]) -> None:
    """Refuse headers that ask for what this store does not do."""
    for name in headers:
        if name.startswith(_CHECKED):
            _refuse_unknown(name)


_KNOWN = sse.ALL | LOCK_HEADERS
_CHECKED = (
    "x-amz-server-side-encryption",
    "x-amz-object-lock-",
    "x-amz-write-offset-bytes",
)


def _refuse_unknown(name: str) -> None:
    if name not in _KNOWN:
        raise OperationNotImplemented(header=name)


def _unchunk(system: dict[str, str]) -> None:
    """Drop `aws-chunked`, which described the request and not the object."""
    codings = [coding.strip() for coding in system["content-encoding"].split(",")]
    kept = [coding for coding in codings if coding and coding.lower() != "aws-chunked"]
    if kept == codings:
        return
    if kept:
        system["content-encoding"] = ", ".join(kept)
    else:
        del system["content-encoding"]


def storage_class(headers: Mapping[str, str]) -> str:
    """Return the storage class a request asks for."""
    return check_storage_class(headers.get("x-amz-storage-class", "STANDARD"))


async def with_acl(call: Call, store: Store, draft: Draft) -> Draft:
    """Add the ACL that the request asks for."""
    if acl := await acl_from_headers(call, store):
        draft.acl = acl.dumps()
    return draft


def tags(call: Call) -> dict[str, str]:
    """Return the tags of the x-amz-tagging header."""
    header = call.headers.get("x-amz-tagging")
    if header is None:
        return {}
    return parse_tagging_header(header)


def conditions(headers: Mapping[str, str], judged: frozenset[str] = OF_WRITES) -> Conditions:
    """Return the conditions of a write or a delete; `judged` are those it can be held to."""
    if headers.keys().isdisjoint(_CONDITIONAL):
        return UNCONDITIONAL
    if beyond := headers.keys() & (_CONDITIONAL - judged):
        raise OperationNotImplemented(header=min(beyond))
    size = headers.get("x-amz-if-match-size")
    moment = headers.get("x-amz-if-match-last-modified-time")
    return Conditions(
        if_match=headers.get("if-match"),
        if_none_match=headers.get("if-none-match"),
        if_match_size=None
        if size is None
        else number("x-amz-if-match-size", size, least=0, most=_MAX_SIZE),
        if_match_last_modified=None if moment is None else _moment(moment),
    )


def _moment(text: str) -> datetime:
    moment = parse_http_date(text)
    if moment is None:
        raise InvalidArgument(
            argument_name="x-amz-if-match-last-modified-time", argument_value=text
        )
    return moment


def put_draft(call: Call) -> Draft:
    """Read everything a PutObject says beside its bytes."""
    headers = {n: value for n, value in call.headers.items() if n not in _OF_ANY_REQUEST}
    if not headers:
        return Draft(sha256=call.payload_sha256)
    system, metadata = stored_headers(headers)
    if _OF_CONTENT.issuperset(headers):
        return Draft(
            headers=system,
            content_md5=content_md5(headers),
            sha256=call.payload_sha256,
            checksum=checksum_claim(headers),
        )
    return Draft(
        headers=system,
        metadata=metadata,
        tags=tags(call),
        storage_class=storage_class(headers),
        is_class_named="x-amz-storage-class" in headers,
        content_md5=content_md5(headers),
        sha256=call.payload_sha256,
        checksum=checksum_claim(headers),
        conditions=conditions(headers),
        encryption=sse.parse_request(call),
        lock=Lock.from_headers(headers),
    )


def upload_draft(call: Call) -> Draft:
    """Read everything a CreateMultipartUpload says of the object to be."""
    refuse_snowball(call)
    system, metadata = stored_headers(call.headers)
    return bodiless(
        call,
        headers=system,
        metadata=metadata,
        tags=tags(call),
        conditions=UNCONDITIONAL,
    )


def bodiless(
    call: Call,
    *,
    headers: dict[str, str],
    metadata: dict[str, str],
    tags: dict[str, str],
    conditions: Conditions,
) -> Draft:
    """Draft an object whose bytes come from elsewhere than this request."""
    return Draft(
        headers=headers,
        metadata=metadata,
        tags=tags,
        storage_class=storage_class(call.headers),
        is_class_named="x-amz-storage-class" in call.headers,
        content_md5=None,
        sha256=None,
        checksum=None,
        conditions=conditions,
        encryption=sse.parse_request(call),
        lock=Lock.from_headers(call.headers),
    )


def part_draft(call: Call) -> Draft:
    """Read what an UploadPart says of its bytes."""
    headers = call.headers
    refuse_unkept(headers)
    key = sse.customer_key(call)  # the upload has decided the rest of the encryption
    return Draft(
        headers={},
        metadata={},
        tags={},
        storage_class="STANDARD",
        acl=None,
        content_md5=content_md5(headers),
        sha256=call.payload_sha256,
        checksum=checksum_claim(headers),
        conditions=UNCONDITIONAL,
        encryption=None if key is None else EncryptionRequest(SSE_C, customer_key=key),
    )
