"""Writing a file whose size is not known in advance: as one object, or else in parts."""

from __future__ import annotations

import mimetypes
import re
from dataclasses import replace

from objects.access.requester import Requester, system
from objects.services.files.changes import IF_ABSENT, IS_FOLDER, visible
from objects.services.files.entries import MTIME, Entry
from objects.services.multipart_uploads import multipart
from objects.services.multipart_uploads.concurrent_upload import UploadedPart
from objects.services.versions import write
from objects.store import Store
from objects.values.draft import UNCONDITIONAL, Conditions, Draft
from objstore_core.base.errors import InvalidRequest
from objstore_core.base.io.streams import Body

# WinSCP and rclone upload under such a name, and their rename keeps the content type.
_TEMPORARY_SUFFIX = re.compile(r"\.(filepart|[0-9a-z]{8}\.partial)$")


async def prepare_write(store: Store, who: Requester, bucket: str, key: str) -> Entry | None:
    """Refuse a file that may not be written. Returns the present one, if it is visible."""
    await write.prepare(store, who, bucket, key, _draft(key))
    present = await visible(store, who, bucket, key)
    if present is not None and present.is_folder:
        raise InvalidRequest(IS_FOLDER)
    return present


async def write_file(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    body: Body,
    modified_s: int | None,
    overwrites: bool,
    replaces: str,
) -> None:
    """Store a whole file. Unless it `overwrites`, it `replaces` only a file with that ETag."""
    conditions = _conditions(overwrites, replaces)
    draft = replace(_draft(key), metadata=_metadata(modified_s), conditions=conditions)
    await write.put(store, who, bucket, key, body, draft)


async def begin_upload(store: Store, who: Requester, bucket: str, key: str) -> str:
    """The id of a new multipart upload."""
    return (await multipart.create(store, who, bucket, key, _draft(key))).upload_id


async def write_part(
    store: Store, who: Requester, bucket: str, key: str, upload_id: str, number: int, body: Body
) -> str:
    """The part's ETag."""
    written = await multipart.upload_part(store, who, bucket, key, upload_id, number, body, Draft())
    return written.etag


async def complete_upload(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    upload_id: str,
    etags: list[str],
    modified_s: int | None,
    overwrites: bool,
    replaces: str,
) -> None:
    """Make the parts the file."""
    await multipart.complete(
        store,
        who,
        bucket,
        key,
        upload_id,
        [UploadedPart(number, etag) for number, etag in enumerate(etags, 1)],
        conditions=_conditions(overwrites, replaces),
        metadata=_metadata(modified_s),
    )


async def abort_upload(store: Store, who: Requester, bucket: str, key: str, upload_id: str) -> None:
    """It must work after a revocation, so it needs no right. The id never comes from a client."""
    await multipart.abort(store, system(), bucket, key, upload_id)


def _conditions(overwrites: bool, replaces: str) -> Conditions:
    if overwrites:
        return UNCONDITIONAL
    return Conditions(if_match=replaces) if replaces else IF_ABSENT


def _draft(key: str) -> Draft:
    content_type, encoding = mimetypes.guess_type(_TEMPORARY_SUFFIX.sub("", f"/{key}"))
    return Draft(headers={"content-type": content_type} if content_type and not encoding else {})


def _metadata(modified_s: int | None) -> dict[str, str]:
    return {} if modified_s is None else {MTIME: str(modified_s)}
