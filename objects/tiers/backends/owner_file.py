"""The owner record as a file on a Django storage."""

from __future__ import annotations

import errno
import re
from contextlib import suppress

from django.core.files.base import ContentFile
from django.core.files.storage import Storage

from storage_nodes.ownership.record import MAX_BYTES

_SPARE = ".next"
# Each read looks at all of them, and each attempt on full storage may leave an empty one.
MAX_FILES = 32


class WriteOnce(PermissionError):
    """The storage answers, but neither overwrites nor deletes the record."""


def read(storage: Storage, name: str) -> str:
    """Empty if there is no record."""
    for file in reversed(_series(storage, name)):
        # A write may finish between the first two reads.
        if text := _read(storage, file) or _read(storage, file + _SPARE) or _read(storage, file):
            return text
    return ""


def write(storage: Storage, name: str, text: str, *, is_takeover: bool = False) -> None:
    """Replace the record. Where that is forbidden, a takeover adds a file that supersedes it."""
    series = _series(storage, name)
    try:
        _replace(storage, series[-1], text)
    except Exception as error:
        if not (is_takeover and is_forbidden(error) and len(series) < MAX_FILES):
            raise
        _save(storage, f"{name}.{len(series)}", text)


def _series(storage: Storage, name: str) -> list[str]:
    files = [name]
    while storage.exists(following := f"{name}.{len(files)}"):
        files.append(following)
    return files


def _read(storage: Storage, name: str) -> str:
    if not storage.exists(name):
        return ""
    with storage.open(name, "rb") as file:
        return bytes(file.read(MAX_BYTES)).decode(errors="replace").strip()


def _replace(storage: Storage, name: str, text: str) -> None:
    before, spare = _read(storage, name), name + _SPARE
    if storage.get_available_name(name) == name:
        try:
            _save(storage, name, text, before)
        except Exception as error:
            # SFTP has one code for a refusal and a full disk. The steps below tell them apart.
            if _is_temporary(error) or not _holds(storage, name, before):
                raise
        else:
            return
    # This storage does not overwrite, so a spare stands in while the file is missing.
    for file in (spare, name) if before else (name,):
        _delete(storage, file)
        _save(storage, file, text)
    with suppress(WriteOnce):
        _delete(storage, spare)


def _save(storage: Storage, name: str, text: str, before: str = "") -> None:
    """The file has a fixed length, because some backends overwrite without truncating."""
    content = ContentFile(text.ljust(MAX_BYTES).encode())
    getattr(storage, "save_only_version", storage.save)(name, content)
    if text != before and _read(storage, name) == before:  # pipelined SFTP writes report no error
        raise OSError(f"{name} is unchanged after it was written")


def _delete(storage: Storage, name: str) -> None:
    if not storage.exists(name):
        return
    before = _read(storage, name)
    try:
        storage.delete(name)
    except Exception as error:  # backends share no base class of errors
        if _is_temporary(error):
            raise
    if _holds(storage, name, before):
        raise WriteOnce(f"{name} can be neither overwritten nor deleted")


def _holds(storage: Storage, name: str, text: str) -> bool:
    return storage.exists(name) and _read(storage, name) == text


def is_forbidden(error: BaseException | None) -> bool:
    """Whether a backend's error means a missing permission or write-once storage."""
    if isinstance(error, OSError):
        return isinstance(error, PermissionError | FileExistsError) or error.errno == errno.EROFS
    if re.search("quota|cap exceeded", str(error), re.IGNORECASE):  # some send these as 403
        return False
    status = _http_status(error)
    return status in (403, 405) or (status == 409 and "immutable" in str(error).lower())


def _is_temporary(error: Exception) -> bool:
    if isinstance(error, OSError) and error.errno:
        return not is_forbidden(error) and error.errno != errno.EOPNOTSUPP
    is_busy = _http_status(error) in (408, 429, 500, 502, 503, 504, 507)
    return is_busy or isinstance(error, TimeoutError | ConnectionError | EOFError)


def _http_status(error: BaseException | None) -> object:
    if isinstance(response := getattr(error, "response", None), dict):  # S3
        return response.get("ResponseMetadata", {}).get("HTTPStatusCode")
    return getattr(response, "status_code", None)
