"""Writing a file whose size is not known in advance: as one object, or else in parts."""

from __future__ import annotations

import mimetypes
import re
from contextlib import suppress
from dataclasses import dataclass, replace

from objects.access import auditing, authorization
from objects.access.parameters import Parameters
from objects.access.requester import Requester, system
from objects.encryption import data_keys
from objects.engine import forecast
from objects.metadata.found import Question
from objects.metadata.outcomes import quota_exceeded
from objects.services.files import entries, partials
from objects.services.files.changes import EXISTS, IF_ABSENT, IS_FOLDER, visible
from objects.services.files.entries import MTIME, REPLACED, Entry
from objects.services.files.partials import Partial
from objects.services.multipart_uploads import multipart
from objects.services.multipart_uploads.concurrent_upload import UploadedPart
from objects.services.versions import write
from objects.store import Store
from objects.values.draft import UNCONDITIONAL, Conditions, Draft
from objstore_core.base.errors import (
    AccessDenied,
    InvalidObjectState,
    InvalidRequest,
    PreconditionFailed,
)
from objstore_core.base.io.streams import Body

# WinSCP and rclone upload under such a name, and their rename keeps the content type.
_TEMPORARY_SUFFIX = re.compile(r"\.(filepart|[0-9a-z]{8}\.partial)$")


@dataclass(frozen=True, slots=True)
class Opened:
    """What a file starts from. `base` is the existing file, if the requester can edit it."""

    exists: bool
    base: Entry | None = None
    partial: Partial | None = None
    # The results of `partials.may_continue` and `partials.note_overwrite`.
    may_continue: bool = False
    note_id: str | None = None


def has_temporary_name(key: str) -> bool:
    """Whether its client will rename the file once it is complete."""
    return _TEMPORARY_SUFFIX.search(key) is not None


async def open_write(
    store: Store, who: Requester, bucket: str, key: str, keeps_bytes: bool
) -> Opened:
    """Refuse a file that cannot be written. Without `keeps_bytes`, drop an unfinished one."""
    await prepare_write(store, who, bucket, key)
    found = await authorization.find(store, who, bucket, key, wants_version=True)
    assert found.bucket is not None
    await forecast.require_writable(store, found.bucket)
    encryption = data_keys.choose(store, found.bucket, None)
    new = (await data_keys.create(store, found.bucket, encryption)).envelope if encryption else None
    exists = found.version is not None and not found.version.is_marker
    if not keeps_bytes:
        await partials.discard(store, who, found, key)
        return Opened(exists, note_id=await partials.note_overwrite(store, found, key))
    if not exists:
        return Opened(exists, partial=await partials.find(store, who, bucket, key))
    assert found.version is not None
    may_continue = await partials.may_continue(store, found, key)
    # The new version would have the old bytes without the tags or the key that protect them.
    old = found.version.encryption
    if found.version.tags or (old and not (new and (old.mode, old.key) == (new.mode, new.key))):
        return Opened(exists, may_continue=may_continue)
    with (
        suppress(AccessDenied, InvalidObjectState, InvalidRequest),
        auditing.probing(is_shown=False),
    ):
        base = await entries.open_file(store, who, bucket, key)
        return Opened(exists, base, may_continue=may_continue)
    return Opened(exists, may_continue=may_continue)


async def confirm_write(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    *,
    unstored_bytes: int,
    spare_bytes: int,
    in_parts: bool,
    overwrites: bool,
    replaces: str,
) -> bool:
    """Raise what storing the file would raise now. Returns whether `spare_bytes` more would fit."""
    draft = replace(_draft(key), conditions=_conditions(overwrites, replaces))
    parameters = Parameters.of_draft(draft)
    view = (await authorization.authorize(store, who, "PutObject", bucket, key, parameters)).bucket
    assert view is not None
    await forecast.require_writable(store, view)
    if not overwrites:
        version = (await store.look(Question(None, bucket, key, wants_version=True))).version
        if replaces != ("" if version is None or version.is_marker else version.etag):
            raise PreconditionFailed(REPLACED if replaces else EXISTS)
    if not view.has_quota or not await forecast.quota_outcome(
        store, view, key, unstored_bytes + spare_bytes, in_parts=True
    ):
        return True
    if outcome := await forecast.quota_outcome(store, view, key, unstored_bytes, in_parts=in_parts):
        raise quota_exceeded(outcome)
    return False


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
    version = (await store.look(Question(None, bucket, key, wants_version=True))).version
    is_new = version is None or version.is_marker
    draft = replace(_draft(key), metadata={partials.MARKER: "1"} if is_new else {})
    return (await multipart.create(store, who, bucket, key, draft)).upload_id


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
