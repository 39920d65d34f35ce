"""Multipart uploads: begin, send parts, make a version of them, or drop them.

Here: the verbs that change something. Not here: listing uploads and parts (uploads), the judgement
of a list of parts (assembly), the commit (sql/uploads.sql).

Promise: one Complete makes one version however often it is sent or retried; a part that was
acknowledged is there until Complete or Abort; of Complete and Abort at once exactly one wins.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any
from uuid import UUID

from buckets.values import BucketView
from objects.access import authorization
from objects.access.ownership import owner_of_new, writer_of
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.access.uploads import authorize_upload
from objects.encryption import data_keys
from objects.engine import parts as stored_parts
from objects.engine.parts import data_key_of, part_draft, part_row, require_open
from objects.engine.quotas import check_room
from objects.engine.writing import (
    commit_taken,
    lock_of_new,
    policy_of_new,
    take_stream,
    tiering_of_new,
)
from objects.metadata import queries
from objects.metadata.commits import Row
from objects.metadata.found import Found
from objects.metadata.outcomes import refusal
from objects.metadata.queries import Upload
from objects.services.multipart_uploads import assembly
from objects.services.multipart_uploads.assembly import ListedPart
from objects.store import Store
from objects.values import wire
from objects.values.chunks import stored_size
from objects.values.draft import UNCONDITIONAL, Conditions, Draft, Written
from objects.values.envelope import EncryptionRequest, Envelope
from objects.values.expiration import expiration
from objects.values.lock_state import Lock
from objects.values.staged import STAGED_HEADER
from objects.values.validation import check_metadata, check_object, check_size
from objstore_core.base import clock, failpoints
from objstore_core.base.errors import InvalidRequest, NoSuchUpload, SlowDown
from objstore_core.base.io.streams import Body
from objstore_core.base.names import new_id

COMPLETING = failpoints.declare(
    "complete.before_commit",
    point="C16",
    doc="A list of parts was found right, nothing is committed.",
)
COMPLETED = failpoints.declare(
    "complete.committed", point="C16", doc="A Complete is committed, its client has not been told."
)
_ATTEMPTS = 5
_MANY = 500  # parts


@dataclass(frozen=True, slots=True)
class Created:
    """A new upload. `encryption` includes the bucket's default."""

    upload_id: str
    bucket: BucketView
    initiated: datetime
    encryption: EncryptionRequest | None


async def create(
    store: Store,
    who: Requester,
    name: str,
    key: str,
    draft: Draft,
    *,
    checksum_algorithm: str | None = None,
    checksum_type: str | None = None,
) -> Created:
    """Begin an upload that holds everything of the object but its bytes."""
    found = await authorization.authorize(
        store, who, "CreateMultipartUpload", name, key, Parameters.of_draft(draft)
    )
    authorization.require_acl_accepted(found, draft.acl)
    bucket = found.bucket
    assert bucket is not None
    check_object(key, draft)
    lock = lock_of_new(bucket, draft)
    wanted = data_keys.choose(store, bucket, draft.encryption)
    envelope = None if wanted is None else (await data_keys.create(store, bucket, wanted)).envelope
    upload_id = new_id()
    caller = found.caller
    row = Row(
        "upload",
        found,
        key,
        {
            "id": upload_id,
            "bucket_id": bucket.id,
            "key": key,
            "initiator_id": caller.user_id if caller else None,
            "owner_id": writer_of(found),
            "headers": draft.headers,
            "metadata": draft.metadata,
            "tags": draft.tags,
            "acl": draft.acl,
            "storage_class": draft.storage_class,
            "storage_policy": policy_of_new(found, draft.storage_class),
            "checksum_algorithm": checksum_algorithm,
            "checksum_type": checksum_type,
            "encryption": envelope and envelope.to_json(),
            **lock,
        },
    )
    outcome = await store.commit(row, found)
    if outcome.outcome != "done":
        raise refusal(outcome, row)
    return Created(upload_id.hex, bucket, outcome.last_modified or clock.now(), wanted)


async def upload_part(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    upload_id: str,
    number: int,
    body: Body,
    draft: Draft,
) -> Written:
    """Store one part, in place of any earlier one of its number."""
    check_size(body.length, store.config.limits)
    return await (await prepare_part(store, who, bucket, key, upload_id, number, draft))(body)


async def prepare_part(
    store: Store, who: Requester, bucket: str, key: str, upload_id: str, number: int, draft: Draft
) -> Callable[[Body], Awaitable[Written]]:
    """`upload_part` in two steps, for an API that must buffer the body. Call the result with it."""
    found, upload = await authorize_upload(store, who, "UploadPart", bucket, key, upload_id)
    return partial(_store_part, store, found, require_open(upload), number, draft)


async def _store_part(
    store: Store, found: Found, upload: Upload, number: int, draft: Draft, body: Body
) -> Written:
    check_size(body.length, store.config.limits)
    assert found.bucket is not None
    await check_room(store, found.bucket, upload.key, body.length, upload.id, number)
    part_id = new_id()
    data_key = await data_key_of(store, upload, draft.customer_key)
    taken = await take_stream(
        store,
        body,
        part_draft(draft, upload),
        data_key,
        policy=upload.storage_policy,
        ack=found.bucket.ack,
        name=part_id,
        part_number=number,
    )
    checksum = taken.checksum
    row = part_row(
        found, upload, part_id, number, size=taken.size, etag=taken.etag, checksum=checksum
    )
    outcome = await commit_taken(store, found, row, taken)
    if draft.checksum is None and upload.checksum_algorithm is None:
        checksum = None  # what the client neither sent nor asked for
    return Written(
        version_id=None,
        etag=taken.etag,
        checksums=checksum,
        last_modified=outcome.last_modified,
        encryption=upload.envelope,
    )


async def complete(
    store: Store,
    who: Requester,
    name: str,
    key: str,
    upload_id: str,
    parts: Sequence[ListedPart],
    *,
    conditions: Conditions = UNCONDITIONAL,
    checksum: tuple[str, str | None] | None = None,
    checksum_type: str | None = None,
    size: int | None = None,
    customer_key: bytes | None = None,
    metadata: Mapping[str, str] | None = None,
) -> Written:
    """Make the listed parts the latest version of the key. `metadata` replaces the upload's."""
    if metadata:
        check_metadata(metadata)
    found, _ = await authorize_upload(
        store, who, "CompleteMultipartUpload", name, key, upload_id, conditions=conditions
    )
    bucket = found.bucket
    assert bucket is not None
    version_id = new_id()
    for _ in range(_ATTEMPTS):
        # The parts first: an upload found open afterwards had them then, and a completed one has
        # none any more.
        sent = await queries.parts_numbered(
            store.lanes, wire.upload_id(upload_id), [part.number for part in parts]
        )
        upload = await queries.upload(store.lanes, wire.upload_id(upload_id), bucket.id, key)
        if upload is None:
            raise NoSuchUpload(upload_id=upload_id)
        if STAGED_HEADER in upload.headers:
            raise InvalidRequest("This upload belongs to a replica or import, which completes it.")
        # As at S3, only the object's checksum is a reason to ask for the customer's key again.
        if customer_key is not None or upload.checksum_algorithm is not None:
            data_keys.check_customer_key(upload.envelope, customer_key)
        if upload.state == "completed":
            return await _answer_again(store, bucket, upload, parts)
        assemble = partial(
            assembly.assemble, upload, parts, sent, store.config.limits.part_min_bytes
        )
        # Thousands of parts take a second: in a thread, which lets the loop have its turns.
        assembled = assemble() if len(parts) < _MANY else await asyncio.to_thread(assemble)
        _check_claims(assembled, upload, checksum, checksum_type, size)
        envelope = await _completed_envelope(store, upload, assembled)
        row = Row(
            "complete",
            found,
            key,
            _version_of(found, upload, version_id, assembled, envelope),
            conditions=conditions.as_json(),
        )
        if metadata is not None:
            row.body["metadata"] = metadata
        await COMPLETING.reach()
        outcome = await store.commit(row, found)
        if outcome.outcome == "done":
            COMPLETED.hit()
            return Written(
                version_id=wire.shown(version_id, is_null=outcome.is_null),
                etag=assembled.etag,
                checksums=assembled.checksum,
                last_modified=outcome.last_modified,
                encryption=envelope,
                expiration=expiration(
                    bucket, key, assembled.size, upload.tags, outcome.last_modified
                ),
            )
        # `parts`: one was sent anew since it was read. `no_upload`: another Complete or Abort has
        # won.
        if outcome.outcome not in ("parts", "no_upload"):
            raise refusal(outcome, row)
    raise SlowDown()


def _check_claims(
    assembled: assembly.Assembled,
    upload: Upload,
    checksum: tuple[str, str | None] | None,
    checksum_type: str | None,
    size: int | None,
) -> None:
    if size is not None and size != assembled.size:
        raise InvalidRequest(
            f"The provided 'x-amz-mp-object-size' header value {size} does not match what was"
            f" computed: {assembled.size}"
        )
    kind = upload.checksum_type or (assembled.checksum or {}).get("type")
    if checksum_type is not None and checksum_type != kind:
        raise InvalidRequest(
            f"The upload was created using the {kind} checksum mode. The complete"
            " request must use the same checksum mode."
        )
    if checksum is not None:
        assembly.check_whole(upload, assembled, *checksum)


async def _completed_envelope(
    store: Store, upload: Upload, assembled: assembly.Assembled
) -> Envelope | None:
    if upload.envelope is None:
        return None
    envelope = await data_keys.rewrap(store, upload.envelope)
    total = sum(stored_size(size) for _, size, _ in assembled.parts)
    return envelope._replace(multipart=True, stored_size=total)


def _version_of(
    found: Found,
    upload: Upload,
    version_id: UUID,
    assembled: assembly.Assembled,
    envelope: Envelope | None,
) -> dict[str, Any]:
    assert found.bucket is not None
    return {
        "id": version_id,
        "bucket_id": upload.bucket_id,
        "key": upload.key,
        "upload_id": upload.id,
        "part_ids": assembled.part_ids,
        "completed": assembled.listed,
        "size": assembled.size,
        "etag": assembled.etag,
        "checksums": assembled.checksum,
        "parts": assembled.parts,
        "headers": upload.headers,
        "metadata": upload.metadata,
        "tags": upload.tags,
        "storage_class": upload.storage_class,
        "storage_policy": upload.storage_policy,
        **tiering_of_new(found.bucket, upload.storage_class),
        "acl": upload.acl,
        "owner_id": owner_of_new(found.bucket, upload.owner_id, upload.acl),
        "encryption": envelope and envelope.to_json(),
        **Lock(upload.lock_mode, upload.lock_until, upload.lock_hold or None).columns(),
    }


async def _answer_again(
    store: Store, bucket: BucketView, upload: Upload, parts: Sequence[ListedPart]
) -> Written:
    """The answer a completed upload has had, while its version stands and the list is the same."""
    assert upload.version_id is not None
    made = await queries.completed_version(store.lanes, upload.version_id)
    await queries.reach_standby(store.lanes)
    if made is None or upload.completed != assembly.listed(parts):
        raise NoSuchUpload(upload_id=upload.upload_id)
    version_id, etag, checksum, last_modified, is_null, size, tags, is_latest = made
    expiry = expiration(bucket, upload.key, size, tags or {}, last_modified) if is_latest else None
    return Written(
        version_id=wire.shown(version_id, is_null=is_null),
        etag=etag,
        checksums=checksum,
        last_modified=last_modified,
        encryption=upload.envelope,
        expiration=expiry,
    )


async def abort(store: Store, who: Requester, bucket: str, key: str, upload_id: str) -> None:
    """Drop an upload and its parts."""
    found, upload = await authorize_upload(
        store, who, "AbortMultipartUpload", bucket, key, upload_id
    )
    await stored_parts.abort(store, found, key, require_open(upload).upload_id)
