"""The names of namespaces, tables and views, and the prefixes that hold their files. Pure."""

from __future__ import annotations

import re
import secrets
from collections.abc import Iterable, Sequence

from buckets.configuration.iceberg import CATALOG_PREFIX
from objstore_core.base.errors import InvalidArgument

Name = tuple[str, ...]

MAX_LEVELS = 9
MAX_NAME_BYTES = 255
MAX_LOCATION_BYTES = 800
_UNIQUE = re.compile(r"(.*/)[0-9a-f]{20}/")


def check(levels: Sequence[str]) -> Name:
    """The name, if a namespace, table or view can have it."""
    if not 1 <= len(levels) <= MAX_LEVELS:
        raise InvalidArgument(f"A name has 1 to {MAX_LEVELS} levels.")
    for level in levels:
        if not _is_plain(level) or "/" in level:
            raise InvalidArgument(f"{level[:100]!r} is not a name: printable text without a slash.")
    if len(dotted(levels).encode()) > MAX_NAME_BYTES:
        raise InvalidArgument(f"A name with its namespace has at most {MAX_NAME_BYTES} bytes.")
    if f"{levels[0]}/" == CATALOG_PREFIX:
        raise InvalidArgument(f"The namespace {levels[0]} is reserved.")
    return tuple(levels)


def dotted(name: Sequence[str]) -> str:
    return ".".join(name)


def folder(name: Name) -> str:
    """The prefix for a name. Clients disagree about percent signs, so the escape is `=`."""

    def escape(match: re.Match[str]) -> str:
        return "".join(f"={byte:02X}" for byte in match[0].encode())

    return "".join(re.sub(r"[^\w.-]", escape, level) + "/" for level in name)


def unique_below(prefix: str) -> str:
    """A name can be used again, while the renamed or dropped table's files stay where they are."""
    return f"{prefix}{secrets.token_hex(10)}/"


def parent_of_unique(prefix: str) -> str | None:
    """What `unique_below` was given, if this could be its result."""
    match = _UNIQUE.fullmatch(prefix)
    return match[1] if match else None


def key_of(bucket: str, location: str) -> str:
    """The key that a URI names, which must be in the bucket."""
    match = re.fullmatch(rf"s3[an]?://{re.escape(bucket)}/([^?#]+)", location)
    key = match[1].rstrip("/") if match else ""
    if not all(map(_is_plain, key.split("/"))) or f"{key}/".startswith(CATALOG_PREFIX):
        raise InvalidArgument(
            f"The location {location[:200]!r} must be a plain path below s3://{bucket}/, and"
            f" outside {CATALOG_PREFIX}."
        )
    return key


def prefix_of(bucket: str, location: str) -> str:
    return key_of(bucket, location) + "/"


def uri(bucket: str, key_or_prefix: str) -> str:
    return f"s3://{bucket}/{key_or_prefix.removesuffix('/')}"


def overlaps(prefix: str, others: Iterable[str]) -> bool:
    return any(prefix.startswith(one) or one.startswith(prefix) for one in others)


def _is_plain(part: str) -> bool:
    return part not in ("", ".", "..") and part.isprintable()
