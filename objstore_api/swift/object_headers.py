"""What the headers of a PUT, POST or COPY say about the new object."""

from __future__ import annotations

import mimetypes
import re
from collections.abc import Mapping

from buckets.configuration.container import check_metadata
from objects.services.containers import manifests
from objects.store import Store
from objects.values.draft import Conditions, Draft
from objects.values.swift_headers import DELETE_AT, DYNAMIC
from objstore_api.swift.request import Request, is_true
from objstore_core.base import clock
from objstore_core.base.errors import InvalidArgument

_STORED = (
    "content-type",
    "content-encoding",
    "content-disposition",
    "content-language",
    "cache-control",
    "expires",
    DYNAMIC,
)
_INTEGER = re.compile(r"-?[0-9]{1,1000}")
_LATEST = 9_999_999_999


async def stored_headers(request: Request, store: Store) -> dict[str, str]:
    sent = request.headers
    headers = {name: sent[name] for name in _STORED if sent.get(name)}
    if is_true(sent.get("x-detect-content-type")):
        headers["content-type"] = guessed_type(request.key)
    if (delete_at := _delete_at(sent)) is not None:
        headers[DELETE_AT] = str(min(delete_at, _LATEST))
    if DYNAMIC in headers:
        await check_dynamic(request, store, headers[DYNAMIC])
    return headers


async def check_dynamic(request: Request, store: Store, header: str) -> None:
    await manifests.check_dynamic(
        store, request.who, request.tenant_id, request.bucket, request.key, header
    )


def metadata(request: Request, inherited: Mapping[str, str] | None = None) -> dict[str, str]:
    items = {**(inherited or {}), **request.metadata("object")}
    kept = {name: value for name, value in items.items() if value}
    # What S3 wrote may exceed Swift's limits for single items, and can still be copied.
    check_metadata({name: value for name, value in request.metadata("object").items() if value})
    return kept


def draft_of(request: Request, headers: dict[str, str], items: dict[str, str]) -> Draft:
    if_none_match = request.headers.get("if-none-match")
    if if_none_match not in (None, "*"):
        raise InvalidArgument("If-None-Match only supports *")
    return Draft(
        headers=headers,
        metadata=items,
        conditions=Conditions(if_none_match=if_none_match),
        is_for_bucket_owner=True,
    )


def claimed_etag(request: Request) -> str | None:
    return request.headers.get("etag", "").strip('"').lower() or None


def guessed_type(key: str) -> str:
    extension = key.rpartition(".")[2].lower() if "." in key else ""
    return mimetypes.types_map.get(f".{extension}", "application/octet-stream")


def _delete_at(sent: Mapping[str, str]) -> int | None:
    """X-Delete-After takes precedence over X-Delete-At."""
    now = int(clock.timestamp())
    for name, origin in (("X-Delete-After", now), ("X-Delete-At", 0)):
        if text := sent.get(name.lower()):
            if not _INTEGER.fullmatch(text):
                raise InvalidArgument(f"Non-integer {name}")
            if origin + int(text) <= now:
                raise InvalidArgument(f"{name} in past")
            return origin + int(text)
    return None
