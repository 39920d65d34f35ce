"""RenameObject: reading the source, the conditions and the client token."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from urllib.parse import unquote_to_bytes

from objects.services.versions import rename
from objects.services.versions.rename import SOURCE_HEADER, RenameConditions
from objects.store import Store
from objects.values.conditions import parse_http_date
from objstore_api.s3.handlers.described import new_version_header
from objstore_api.s3.request.subject import bucket_name, key_of
from objstore_api.s3.wire import Call, Reply
from objstore_core.base.errors import InvalidArgument


async def rename_object(call: Call, store: Store) -> Reply:
    """PUT ?renameObject: the source's current object gets this key."""
    headers, bucket = call.headers, bucket_name(call)
    renamed = await rename.rename(
        store,
        call.who,
        bucket,
        _source_key(headers.get(SOURCE_HEADER, ""), bucket),
        key_of(call),
        source=_conditions(headers, f"{SOURCE_HEADER}-"),
        destination=_conditions(headers, ""),
        client_token=headers.get("x-amz-client-token"),
    )
    return Reply(200, new_version_header(renamed.version_id))


def _source_key(text: str, bucket: str) -> str:
    """Read `[/][bucket/]key`. A plus stays one, since SDKs send the header as they are given it."""
    try:
        path = unquote_to_bytes(text.encode("latin-1")).decode()
    except UnicodeError:
        path = ""
    key = path.removeprefix("/").removeprefix(f"{bucket}/")
    if not key or "?versionId=" in text:
        raise InvalidArgument(
            "The source must be a URL-encoded key of this bucket, without a version id.",
            argument_name=SOURCE_HEADER,
            argument_value=text,
        )
    return key


def _conditions(headers: Mapping[str, str], prefix: str) -> RenameConditions:
    return RenameConditions(
        if_match=headers.get(f"{prefix}if-match"),
        if_none_match=headers.get(f"{prefix}if-none-match"),
        if_modified_since=_date(headers, f"{prefix}if-modified-since"),
        if_unmodified_since=_date(headers, f"{prefix}if-unmodified-since"),
    )


def _date(headers: Mapping[str, str], name: str) -> datetime | None:
    """A malformed date is refused: ignoring it could overwrite what it was to protect."""
    if name not in headers:
        return None
    if (moment := parse_http_date(headers[name])) is None:
        raise InvalidArgument(
            "The value is not an HTTP date.", argument_name=name, argument_value=headers[name]
        )
    return moment
