"""Unfinished files, which their user can resume. Each is an open multipart upload."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

from objects.access import authorization
from objects.access.parameters import Parameters
from objects.access.requester import Requester, system
from objects.metadata import queries
from objects.metadata.found import Found, VersionView
from objects.services.multipart_uploads import multipart
from objects.services.multipart_uploads.concurrent_upload import MAX_PARTS
from objects.store import Store
from objects.values import wire
from objects.values.draft import Draft
from objstore_core.base import clock
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import NoSuchUpload

# User metadata that tells these uploads from those of S3 clients. Completing one replaces it.
MARKER = "objstore-sftp-upload"
# Marks an empty upload that stands for an unfinished overwrite. Its value is the older ETag.
_OVERWRITES = "objstore-sftp-overwrites"
# Clients write blocks of whole KiB, and of at least 32 by default.
_KIB, _MIN_BLOCK_BYTES = 1024, 32 << 10

_OVERWRITE = """
SELECT 1 FROM upload
WHERE bucket_id = %s AND key = %s AND state = 'open' AND metadata ->> %s = %s LIMIT 1
"""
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


async def may_continue(store: Store, found: Found, key: str) -> bool:
    """Whether the object can be what a cancelled client closed, and no overwrite has broken off."""
    if found.bucket is None or found.version is None or not _looks_cancelled(store, found.version):
        return False
    parameters = (found.bucket.id, key, _OVERWRITES, found.version.etag)
    return not await store.lanes.fetch_one(MISC, _OVERWRITE, parameters)


async def note_overwrite(store: Store, found: Found, key: str) -> str | None:
    """Make `may_continue` false. Returns an upload's id to abort once the object is replaced."""
    if found.bucket is None or found.version is None or not _looks_cancelled(store, found.version):
        return None
    draft = Draft(metadata={_OVERWRITES: found.version.etag})
    return (await multipart.create(store, system(), found.bucket.name, key, draft)).upload_id


def _looks_cancelled(store: Store, version: VersionView) -> bool:
    """An older object could have outlived the note of its overwrite."""
    is_recent = clock.timestamp() - version.modified_s < store.config.jobs.upload_ttl_s
    return is_recent and version.size >= _MIN_BLOCK_BYTES and version.size % _KIB == 0


async def _upload_ids(store: Store, who: Requester, found: Found, key: str) -> list[str]:
    if found.bucket is None or found.caller is None:
        return []
    if not authorization.allows(found, who, "UploadPart", key, Parameters()):
        return []
    parameters = (found.bucket.id, key, found.caller.user_id, MARKER)
    return [row[0].hex for row in await store.lanes.fetch(MISC, _OPEN, parameters)]
