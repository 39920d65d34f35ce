"""Unfinished files, which their user can resume. Each is an open multipart upload."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

from objects.access import authorization
from objects.access.parameters import Parameters
from objects.access.requester import Requester, system
from objects.metadata import queries
from objects.metadata.found import Found
from objects.services.multipart_uploads import multipart
from objects.services.multipart_uploads.concurrent_upload import MAX_PARTS
from objects.store import Store
from objects.values import wire
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import NoSuchUpload

# User metadata that tells these uploads from those of S3 clients. Completing one replaces it.
MARKER = "objstore-sftp-upload"

_OPEN = """
SELECT id FROM upload
WHERE bucket_id = %s AND key = %s AND state = 'open' AND initiator_id = %s AND metadata ? %s
ORDER BY initiated DESC, id DESC LIMIT 100
"""


@dataclass(frozen=True, slots=True)
class Partial:
    """The parts of an upload up to the first missing one."""

    upload_id: str
    etags: list[str]
    size: int


async def find(store: Store, who: Requester, bucket: str, key: str) -> Partial | None:
    """The requester's latest unfinished file of this name, unless an object has the name."""
    found = await authorization.find(store, who, bucket, key, wants_version=True)
    if found.version is not None and not found.version.is_marker:
        return None
    if not (ids := await _upload_ids(store, who, found, key)):
        return None
    stored = await queries.parts_after(store.lanes, wire.upload_id(ids[0]), 0, MAX_PARTS)
    parts = [part for number, part in enumerate(stored, 1) if part.number == number]
    # The last part of a file whose close was cut off may be too small for another to follow.
    if parts and parts[-1].size < store.config.limits.part_min_bytes:
        parts.pop()
    return Partial(ids[0], [part.etag for part in parts], sum(part.size for part in parts))


async def discard(store: Store, who: Requester, found: Found, key: str) -> bool:
    """Drop the requester's unfinished files of this name, and say whether there were any."""
    assert found.question.bucket is not None
    ids = await _upload_ids(store, who, found, key)
    for upload_id in ids:
        with suppress(NoSuchUpload):
            await multipart.abort(store, system(), found.question.bucket, key, upload_id)
    return bool(ids)


async def _upload_ids(store: Store, who: Requester, found: Found, key: str) -> list[str]:
    if found.bucket is None or found.caller is None:
        return []
    if not authorization.allows(found, who, "UploadPart", key, Parameters()):
        return []
    parameters = (found.bucket.id, key, found.caller.user_id, MARKER)
    return [row[0].hex for row in await store.lanes.fetch(MISC, _OPEN, parameters)]
