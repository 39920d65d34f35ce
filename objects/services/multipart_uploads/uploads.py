"""Listing open uploads and their parts."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime

from objects.access.listings import authorize_listing
from objects.access.requester import Requester
from objects.access.uploads import authorize_upload
from objects.engine import owners
from objects.engine.paging import bounds, holdable, within_key
from objects.engine.parts import require_open
from objects.metadata import queries
from objects.metadata.found import BucketView
from objects.metadata.queries import Part, Upload
from objects.store import Store
from objects.values import wire
from objstore_core.base.db.pools import LISTING

_UPLOADS = "SELECT * FROM list_uploads(%s, %s, %s, %s, %s, %s, %s)"


@dataclass(frozen=True, slots=True)
class Parts:
    """A page of an upload's parts."""

    bucket: BucketView
    upload: Upload
    parties: tuple[owners.Owner, owners.Owner]  # its initiator and its owner
    parts: list[Part]
    truncated: bool


@dataclass(frozen=True, slots=True)
class OpenUpload:
    """A line of ListMultipartUploads."""

    key: str
    upload_id: str
    initiated: datetime
    storage_class: str
    checksum_algorithm: str | None
    checksum_type: str | None


@dataclass(frozen=True, slots=True)
class Uploads:
    """A page of open uploads. `next`: key and upload id (None after a common prefix) to go on
    from."""

    uploads: list[OpenUpload]
    prefixes: list[str]
    truncated: bool
    next: tuple[str, str | None] | None
    # The initiator and the owner of each upload, by its id.
    parties: dict[str, tuple[owners.Owner, owners.Owner]] = field(default_factory=dict)


async def list_parts(
    store: Store, who: Requester, bucket: str, key: str, upload_id: str, *, after: int, limit: int
) -> Parts:
    """Parts with numbers above `after`, ascending."""
    found, upload = await authorize_upload(store, who, "ListParts", bucket, key, upload_id)
    assert found.bucket is not None
    require_open(upload)
    parts = await queries.parts_after(store.lanes, upload.id, min(after, 10_000), limit + 1)
    [parties] = (await owners.of_uploads(store, found.bucket, [upload.upload_id])).values()
    is_truncated = limit > 0 and len(parts) > limit
    return Parts(found.bucket, upload, parties, parts[:limit], is_truncated)


async def list_uploads(
    store: Store,
    who: Requester,
    name: str,
    *,
    prefix: str | None,
    delimiter: str | None,
    key_marker: str,
    upload_id_marker: str | None,
    limit: int,
) -> Uploads:
    """Open uploads by key, then by time; those of `key_marker` only after `upload_id_marker`."""
    _, bucket = await authorize_listing(store, who, "ListMultipartUploads", name, prefix, delimiter)
    prefix, delimiter = prefix or "", delimiter or None
    walk = bounds(prefix, key_marker, delimiter)
    if limit <= 0 or walk is None:
        return Uploads([], [], False, None)
    within = wire.upload_id(upload_id_marker) if upload_id_marker else None
    start, within = within_key(walk, key_marker, within)
    rows = await store.lanes.fetch(
        LISTING,
        _UPLOADS,
        (bucket.id, prefix, holdable(delimiter), start, within, walk.upper, limit + 1),
    )
    truncated = len(rows) > limit
    rows = rows[:limit]
    going_on = None
    if truncated:
        last = rows[-1]
        going_on = (last[0], None if last[1] is None else last[1].hex)
    listed = [OpenUpload(row[0], row[1].hex, *row[2:]) for row in rows if row[1] is not None]
    return Uploads(
        listed,
        [row[0] for row in rows if row[1] is None],
        truncated,
        going_on,
        await owners.of_uploads(store, bucket, [one.upload_id for one in listed]),
    )
