"""The parts of a multipart upload, for uploads, copies and staged replicas."""

from __future__ import annotations

from dataclasses import replace
from uuid import UUID

from objects.encryption import data_keys
from objects.encryption.data_keys import DataKey
from objects.metadata.commits import Row
from objects.metadata.found import Found
from objects.metadata.outcomes import refusal
from objects.metadata.queries import Upload
from objects.store import Store
from objects.values import wire
from objects.values.draft import Draft
from objstore_core.base import failpoints
from objstore_core.base.errors import InvalidRequest, NoSuchUpload

ABORTING = failpoints.declare(
    "abort.before_commit", point="C16", doc="An Abort was asked for, nothing is committed."
)


async def data_key_of(store: Store, upload: Upload, customer_key: bytes | None) -> DataKey | None:
    """The key that the upload's parts are encrypted with."""
    envelope = upload.envelope
    if envelope is None:
        data_keys.check_customer_key(None, customer_key)
        return None
    return await data_keys.unwrap(store, envelope, customer_key)


def part_row(
    found: Found,
    upload: Upload,
    part_id: UUID,
    number: int,
    *,
    size: int,
    etag: str,
    checksum: dict[str, str] | None,
) -> Row:
    """The commit row of a part; its extents are to be added."""
    return Row(
        "part",
        found,
        upload.key,
        {
            "id": part_id,
            "bucket_id": upload.bucket_id,
            "key": upload.key,
            "upload_id": upload.id,
            "number": number,
            "size": size,
            "etag": etag,
            "checksums": {checksum["algorithm"]: checksum["value"]} if checksum else {},
        },
    )


def part_draft(draft: Draft, upload: Upload) -> Draft:
    """What a part is hashed with: the upload's algorithm, which the client must not contradict."""
    declared = upload.checksum_algorithm
    if draft.checksum is None:
        return replace(draft, algorithm=declared)
    if declared is not None and draft.checksum.algorithm != declared:
        raise InvalidRequest(
            f"Checksum Type mismatch occurred, expected checksum Type: {declared.lower()},"
            f" actual checksum Type: {draft.checksum.algorithm.lower()}"
        )
    return draft


def require_open(upload: Upload) -> Upload:
    """`NoSuchUpload` if it has been completed."""
    if upload.state != "open":
        raise NoSuchUpload(upload_id=upload.upload_id)
    return upload


async def abort(store: Store, found: Found, key: str, upload_id: str) -> None:
    """Drop an open upload and its parts."""
    assert found.bucket is not None
    body = {"bucket_id": found.bucket.id, "key": key, "upload_id": wire.upload_id(upload_id)}
    row = Row("abort", found, key, body)
    await ABORTING.reach()
    outcome = await store.commit(row, found)
    if outcome.outcome != "done":
        raise refusal(outcome, row)
