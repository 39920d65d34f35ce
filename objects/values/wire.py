"""Version ids and upload ids as clients see them: hex, or `null`."""

from __future__ import annotations

import re
from uuid import UUID

from objstore_core.base.errors import InvalidArgument, NoSuchUpload
from objstore_core.base.names import is_hex

NULL = "null"
# How the look-up is asked for the null version; no version has this id.
NULL_ID = UUID(int=0)
# What stands for 32 zeros, which are well formed and the id of no version either.
UNKNOWN_ID = UUID(int=1)
_MINIO_ID = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}")


def is_alias(text: str) -> bool:
    """Whether it is a version id of MinIO, which `objects.metadata.version_aliases` resolves."""
    return _MINIO_ID.fullmatch(text) is not None


def version_id(text: str) -> UUID:
    """The id a client gave; `NULL_ID` for `null`, `InvalidArgument` for what no store of ours
    wrote."""
    if text == NULL:
        return NULL_ID
    if not is_hex(text, 32):
        raise InvalidArgument(
            "Invalid version id specified", argument_name="versionId", argument_value=text
        )
    found = UUID(hex=text)
    return UNKNOWN_ID if found == NULL_ID else found


def shown(version: UUID, *, is_null: bool) -> str:
    """The id a client is shown."""
    return NULL if is_null else version.hex


def upload_id(text: str) -> UUID:
    """The upload a client means; an id of another form is of no upload."""
    if not is_hex(text, 32):
        raise NoSuchUpload(upload_id=text)
    return UUID(hex=text)
