"""A key of MinIO's volume in this store's terms. It needs no database."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from objects.values.validation import STORED_HEADERS
from objstore_core.base.errors import StoreError
from objstore_core.base.names import check_bucket_name, check_key
from objstore_features.minio_volume.errors import Reason
from objstore_features.minio_volume.keys import Key
from objstore_features.minio_volume.versions import Encryption, Version

_HEADER_NAME = re.compile(r"[-!#$%&'*+.^_`|~0-9a-z]*")
_CONTROL = re.compile("[\x00-\x08\x0a-\x1f\x7f]")
_NOT_TEXT = re.compile("[\0\ud800-\udfff]")
# Stands for the versions of a key whose record cannot be read.
_UNKNOWN = "unknown"


@dataclass(slots=True)
class Described:
    """`label` finds the version among those of its key, and is None if it has no bytes."""

    id: str
    modified_ns: int
    label: str | None
    columns: dict[str, Any]
    encryption: Encryption | None = None


@dataclass(slots=True)
class DescribedKey:
    """`versions` are oldest first. Each of `unreadable` has a version's id and the reason."""

    versions: list[Described] = field(default_factory=list)
    unreadable: list[tuple[str, str]] = field(default_factory=list)


def path_of(key: Key) -> str:
    return f"{key.bucket}/{key.name}"


def label_of(version: Version) -> str:
    """The id alone would not tell one null version from the next."""
    return f"{version.id} {version.modified_ns}"


def etag_of(version: Version) -> str:
    return re.sub(r"[^-A-Za-z0-9]", "", version.etag)[:128] or _UNKNOWN


def is_stray(key: Key) -> bool:
    """Whether it is a file of another program, which MinIO does not serve either."""
    return key.problem is not None and key.problem.reason is Reason.STRAY_FILE


def printable(text: str) -> str:
    return text if text.isprintable() else repr(text)[1:-1]


def describe(key: Key) -> DescribedKey:
    """An unreadable version is included, so that it fails instead of seeming absent."""
    found = DescribedKey()
    if is_stray(key) or not (key.versions or key.problem):
        return found
    try:
        check_bucket_name(key.bucket)
        key.name.encode()
        check_key(key.name)
    except StoreError, UnicodeError:
        found.unreadable.append(("", "Its bucket or key has a name that is not allowed here."))
        return found
    if key.problem:
        found.unreadable.append(("", str(key.problem)))
        columns = {"size": 1, "etag": _UNKNOWN, "is_marker": False}
        found.versions.append(Described("null", 0, _UNKNOWN, columns))
        return found
    for version in reversed(key.versions):
        if version.problem:
            found.unreadable.append((version.id, str(version.problem)))
        found.versions.append(_version(version))
    return found


def digest(*values: object) -> int:
    """Sums of these tell whether MinIO has changed the volume."""
    return int.from_bytes(hashlib.blake2b(ascii(values).encode(), digest_size=16).digest())


def digest_of(key: Key) -> int:
    return sum(
        digest(path_of(key), label_of(one), sorted(one.tags.items()), one.lock)
        for one in key.versions
    )


def _version(version: Version) -> Described:
    if version.is_delete_marker:
        columns: dict[str, Any] = {"size": 0, "etag": "", "is_marker": True}
        return Described(version.id, version.modified_ns, None, columns)
    # An empty object is served without a read, and so could not fail.
    size = max(version.size_bytes, bool(version.problem))
    tags = {_NOT_TEXT.sub("", name): _NOT_TEXT.sub("", text) for name, text in version.tags.items()}
    columns = {"size": size, "etag": etag_of(version), "is_marker": False, "tags": tags}
    columns |= _lock(version)
    encryption = version.encryption
    if encryption and encryption.algorithm == "SSE-C":
        encryption = None  # and its headers stay hidden, as they are without the client's key
    else:
        headers = {name: version.headers[name] for name in version.headers.keys() & STORED_HEADERS}
        columns |= {"headers": _as_sent(headers), "metadata": _as_sent(version.metadata)}
    if version.headers.get("x-amz-storage-class") == "REDUCED_REDUNDANCY":
        columns["storage_class"] = "REDUCED_REDUNDANCY"
    if checksum := version.checksum:
        kind = "COMPOSITE" if checksum.is_composite else "FULL_OBJECT"
        columns["checksums"] = {
            "algorithm": checksum.algorithm,
            "type": kind,
            "value": checksum.value,
        }
    if version.is_multipart and size == version.size_bytes:
        sums = checksum.parts if checksum and len(checksum.parts) == len(version.parts) else ()
        columns["parts"] = [
            (part.number, part.size_bytes, sums[at] if sums else None)
            for at, part in enumerate(version.parts)
        ]
    label = label_of(version) if size else None
    return Described(version.id, version.modified_ns, label, columns, encryption)


def _as_sent(headers: Mapping[str, str]) -> dict[str, str]:
    """Values are stored as their bytes, one Latin-1 character for each."""
    return {
        name: _CONTROL.sub(" ", value.encode(errors="surrogateescape").decode("latin-1"))
        for name, value in headers.items()
        if _HEADER_NAME.fullmatch(name)
    }


def _lock(version: Version) -> dict[str, Any]:
    """A retention that is not understood becomes a legal hold."""
    lock = version.lock
    columns: dict[str, Any] = {"lock_hold": lock.legal_hold.upper() == "ON"}
    if lock.mode and lock.retain_until:
        try:
            until = datetime.fromisoformat(lock.retain_until).astimezone(UTC)
        except ValueError, OverflowError:
            return {"lock_hold": True}
        if lock.mode.upper() not in ("GOVERNANCE", "COMPLIANCE"):
            return {"lock_hold": True}
        columns |= {"lock_mode": lock.mode.upper(), "lock_until": until}
    return columns
