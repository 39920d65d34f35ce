"""Describing, listing and reading files. A folder is a prefix, or an object that ends in `/`."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime

from objects.access import auditing
from objects.access.requester import Requester
from objects.metadata.found import VersionView
from objects.services import buckets
from objects.services.files import partials
from objects.services.listings import details, listing
from objects.services.versions import read
from objects.store import Store
from objstore_core.base.errors import AccessDenied, InvalidRequest, NoSuchKey, OperationAborted
from objstore_core.base.names import MAX_KEY_BYTES
from objstore_core.base.ranges import ByteRange

# The user metadata in which rclone and s3fs keep a modification time too, in seconds.
MTIME = "mtime"
PAGE_SIZE = 1000
REPLACED = "The file was replaced while it was open."


@dataclass(frozen=True, slots=True)
class Entry:
    """A file, or without a size a folder. `revision` changes whenever a file is replaced."""

    name: str = ""
    size: int | None = None
    modified_s: int | None = None
    revision: str = ""

    @property
    def is_folder(self) -> bool:
        return self.size is None

    @property
    def etag(self) -> str:
        return self.revision.rpartition(":")[0]


@dataclass(frozen=True, slots=True)
class Page:
    """`next` is None on the last page."""

    entries: list[Entry]
    next: str | None


async def stat(store: Store, who: Requester, bucket: str, key: str) -> Entry:
    """What is stored under the name, or else the requester's own unfinished file."""
    try:
        return await stored(store, who, bucket, key)
    except NoSuchKey, AccessDenied:
        if key and (partial := await partials.find(store, who, bucket, key)):
            return Entry(size=partial.size)
        raise


async def stat_folder(store: Store, who: Requester, bucket: str, key: str) -> Entry:
    """`stat` of a path that ends in a slash. To those who may not know, it is a folder."""
    with suppress(AccessDenied):
        return await stored(store, who, bucket, key)
    return Entry()


async def stored(store: Store, who: Requester, bucket: str, key: str) -> Entry:
    """A file goes before a folder of the same name. The empty key is the bucket."""
    with auditing.probing():
        return await _describe(store, who, bucket, key)


async def _describe(store: Store, who: Requester, bucket: str, key: str) -> Entry:
    if not key:
        # As in S3, anybody may know that a bucket exists. Those who only write need to.
        with suppress(AccessDenied):
            await buckets.get(store, who, bucket)
        return Entry()
    try:
        return _file((await read.find(store, who, bucket, key, operation="HeadObject")).version)
    except NoSuchKey:
        with suppress(AccessDenied):
            if folder := await _folder(store, who, bucket, key):
                return folder
        raise
    except AccessDenied, InvalidRequest:  # the latter for SSE-C; a listing may still show it
        if folder := await _folder(store, who, bucket, key):
            return folder
    page = await listing.list_objects(store, who, bucket, prefix=key, delimiter="/", limit=1)
    for name, modified, _, size, *_ in page.entries:
        if name == key:
            return Entry(size=size, modified_s=_seconds(modified))
    raise NoSuchKey()


async def list_folder(store: Store, who: Requester, bucket: str, key: str, after: str) -> Page:
    """One page. It leaves out the names that a path cannot have."""
    prefix = key and f"{key}/"
    page = await listing.list_objects(
        store, who, bucket, prefix=prefix, delimiter="/", after=after, limit=PAGE_SIZE
    )
    rows: list[tuple[str, int | None, int | None]] = [(name, None, None) for name in page.prefixes]
    rows += [(name, size, _seconds(modified)) for name, modified, _, size, *_ in page.entries]
    described = await details.describe(store, who, bucket, [(row[0], None) for row in rows])
    entries = [
        Entry(name.removeprefix(prefix).removesuffix("/"), size, _mtime(more.metadata, written_s))
        for (name, size, written_s), more in zip(rows, described, strict=True)
    ]
    usable = [entry for entry in entries if entry.name not in ("", ".", "..")]
    return Page(usable, page.next if page.truncated else None)


async def list_buckets(store: Store, who: Requester, bucket: str, key: str, after: str) -> Page:
    """One page of the top folder, whose `bucket` and `key` are empty."""
    _, found = await buckets.list_own(store, who, "", after, PAGE_SIZE)
    entries = [Entry(one.name, None, int(one.created.timestamp())) for one in found]
    return Page(entries, found[-1].name if len(found) >= PAGE_SIZE else None)


async def open_file(store: Store, who: Requester, bucket: str, key: str) -> Entry:
    """A file that the requester may read now."""
    readable = await read.find(store, who, bucket, key, is_access=False)
    readable.require_restored()
    return _file(readable.version)


async def confirm_read(store: Store, who: Requester, bucket: str, key: str) -> None:
    """Raise if the requester has lost the right to a file that it is reading."""
    with suppress(NoSuchKey):
        await read.locate(store, who, bucket, key)


async def read_file(
    store: Store, who: Requester, bucket: str, key: str, revision: str, start: int
) -> read.Reading:
    """The bytes from `start` on, of the file that `open_file` described."""
    readable = await read.find(store, who, bucket, key)
    if _file(readable.version).revision != revision:
        raise OperationAborted(REPLACED)
    return await readable.open(store, ByteRange(start, readable.version.size))


async def _folder(store: Store, who: Requester, bucket: str, key: str) -> Entry | None:
    marker = f"{key}/"
    if len(marker.encode()) > MAX_KEY_BYTES:
        return None
    page = await listing.list_objects(store, who, bucket, prefix=marker, delimiter="/", limit=1)
    if page.entries and page.entries[0][0] == marker:
        (described,) = await details.describe(store, who, bucket, [(marker, None)])
        return Entry(modified_s=_mtime(described.metadata, None))
    return Entry() if page.entries or page.prefixes else None


def _file(version: VersionView) -> Entry:
    modified_s = _mtime(version.metadata, int(version.last_modified.timestamp()))
    return Entry("", version.size, modified_s, f"{version.etag}:{version.size}")


def _mtime(metadata: Mapping[str, str] | None, default: int | None) -> int | None:
    with suppress(KeyError, ValueError):
        if 0 <= (seconds := float((metadata or {})[MTIME])) < 1 << 32:
            return int(seconds)
    return default


def _seconds(listed: str) -> int:
    return int(datetime.fromisoformat(listed).replace(tzinfo=UTC).timestamp())
