"""The owner record as a file on a Django storage."""

from __future__ import annotations

import errno
import re

from django.core.files.base import ContentFile
from django.core.files.storage import Storage

from storage_nodes.ownership.record import MAX_BYTES

_SPARE = ".next"


def read(storage: Storage, name: str) -> str:
    """Empty if there is no record."""
    # A write may finish between the first two reads.
    return _read(storage, name) or _read(storage, name + _SPARE) or _read(storage, name)


def _read(storage: Storage, name: str) -> str:
    if not storage.exists(name):
        return ""
    with storage.open(name, "rb") as file:
        return bytes(file.read(MAX_BYTES)).decode(errors="replace").strip()


def write(storage: Storage, name: str, text: str) -> None:
    """The file has a fixed length, because some backends overwrite without truncating."""
    content, spare = text.ljust(MAX_BYTES).encode(), name + _SPARE
    if storage.get_available_name(name) == name:
        getattr(storage, "save_only_version", storage.save)(name, ContentFile(content))
        return
    # This backend never overwrites, so a spare stands in while the file is missing.
    for file in (spare, name) if _read(storage, name) else (name,):
        if storage.exists(file):
            storage.delete(file)
        storage.save(file, ContentFile(content))
    if storage.exists(spare):
        storage.delete(spare)


def is_forbidden(error: BaseException | None) -> bool:
    """Whether a backend's error means a missing permission or write-once storage."""
    if isinstance(error, OSError):
        return isinstance(error, PermissionError | FileExistsError) or error.errno == errno.EROFS
    if re.search("quota|cap exceeded", str(error), re.IGNORECASE):  # some send these as 403
        return False
    if isinstance(response := getattr(error, "response", None), dict):  # S3
        status = response.get("ResponseMetadata", {}).get("HTTPStatusCode")
    else:
        status = getattr(response, "status_code", None)
    return status in (403, 405) or (status == 409 and "immutable" in str(error).lower())
