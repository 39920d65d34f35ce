"""Storing a body and committing it as a version."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from buckets.configuration.audit import BucketAudit
from buckets.storage_classes import STANDARD
from buckets.values import BucketView
from objects.access.ownership import owner_of_new, writer_of
from objects.encryption import data_keys
from objects.encryption.data_keys import DataKey
from objects.engine.quotas import check_room
from objects.ingest.intake import Taken
from objects.metadata.commits import Outcome, Row
from objects.metadata.found import Found
from objects.metadata.outcomes import refusal
from objects.store import Store
from objects.values import swift_headers, wire
from objects.values.chunks import Encryptor, stored_size
from objects.values.draft import Draft, Written
from objects.values.envelope import Envelope
from objects.values.expiration import expiration
from objects.values.lock_state import UNLOCKED
from objects.values.tier_state import Tiering
from objects.values.validation import check_object, check_size
from objstore_core.base import failpoints
from objstore_core.base.errors import InvalidRequest, InvalidStorageClass, SlowDown, StaleRevision
from objstore_core.base.io.streams import Body, Whole
from objstore_core.base.names import new_id
from storage_nodes.policy import DEFAULT_GROUP, policy

COMMITTED = failpoints.declare(
    "put.committed", point="C8", doc="A version is committed, its client has not been told."
)
_ATTEMPTS = 5


async def put(
    store: Store,
    found: Found,
    key: str,
    body: Body,
    draft: Draft,
    audit_detail: dict[str, Any] | None = None,
) -> Written:
    """Make `body` the latest version of `key`; durable and visible when this returns."""
    bucket = found.bucket
    assert bucket is not None
    check_object(key, draft)
    check_size(body.length, store.config.limits)
    version_id = new_id()
    made = described(version_id, found, key, draft)
    if found.is_remembered and draft.storage_class != STANDARD:
        await _confirm_drive_group(store, found, made["storage_policy"])
    if bucket.has_quota and not draft.ignores_quota:
        await check_room(store, bucket, key, body.length)
    taken, envelope = await take_version(store, bucket, made, body, draft)
    if audit_detail and BucketAudit.KIND in bucket.documents:
        made["audit_detail"] = audit_detail
    row = Row("put", found, key, made, conditions=draft.conditions.as_json())
    row.ignores_quota = draft.ignores_quota
    outcome = await commit_taken(store, found, row, taken)
    COMMITTED.hit()
    if type(body) is Whole and envelope is None:
        store.recent.keep(version_id, body.content)
    return Written(
        version_id=wire.shown(version_id, is_null=outcome.is_null),
        etag=taken.etag,
        checksums=taken.checksum,
        last_modified=outcome.last_modified,
        encryption=envelope,
        expiration=expiration(bucket, key, taken.size, draft.tags, outcome.last_modified),
    )


async def _confirm_drive_group(store: Store, found: Found, storage_policy: str) -> None:
    """A class's drive group may have been reserved for another tenant since `found` was cached.

    The commit would notice that too, but only after the bytes are on the group's drives.
    """
    assert found.bucket is not None
    if policy(storage_policy).group in (DEFAULT_GROUP, found.bucket.drive_group):
        return
    if (await store.look(found.question)).decision is not found.decision:
        raise StaleRevision()


async def take_version(
    store: Store, bucket: BucketView, made: dict[str, Any], body: Body, draft: Draft
) -> tuple[Taken, Envelope | None]:
    """Store a whole version's bytes, encrypted if they must be, and add their columns to `made`."""
    wanted = data_keys.choose(store, bucket, draft.encryption)
    data_key = None if wanted is None else await data_keys.create(store, bucket, wanted)
    taken = await take_stream(
        store, body, draft, data_key, policy=made["storage_policy"], ack=bucket.ack, name=made["id"]
    )
    if swift_headers.is_manifest(draft.headers):
        taken.etag, taken.checksum = swift_headers.stored_etag(draft.headers, taken.etag), None
    made["size"], made["etag"], made["checksums"] = taken.size, taken.etag, taken.checksum
    if data_key is None:
        return taken, None
    try:
        envelope = await data_keys.rewrap(store, data_key.envelope)
    except BaseException:
        taken.close()
        raise
    envelope = envelope._replace(stored_size=stored_size(taken.size))
    made["encryption"] = envelope.to_json()
    return taken, envelope


async def take_stream(
    store: Store,
    body: Body,
    draft: Draft,
    data_key: DataKey | None,
    *,
    policy: str,
    ack: str,
    name: UUID,
    part_number: int = 0,
) -> Taken:
    """Store the body of one PUT or part."""
    if data_key is None:
        return await store.intake.take(body, draft, policy=policy, ack=ack, name=name)
    encryptor = Encryptor(data_key.secret, part_number, body.length or 0)
    taken = await store.intake.take(
        body, draft, policy=policy, ack=ack, name=name, encryptor=encryptor
    )
    taken.etag = data_key.etag(taken.etag)
    if data_key.envelope.has_opaque_etag and draft.checksum is None and draft.algorithm is None:
        taken.checksum = None  # it would reveal short contents
    return taken


def described(version_id: UUID, found: Found, key: str, draft: Draft) -> dict[str, Any]:
    """The columns of a new version that do not come from its bytes."""
    bucket = found.bucket
    assert bucket is not None
    writer = None if draft.is_for_bucket_owner else writer_of(found)
    planned = bucket.plan.standard_policy if draft.storage_class == STANDARD else None
    columns: dict[str, Any] = {
        "id": version_id,
        "bucket_id": bucket.id,
        "key": key,
        "headers": draft.headers,
        "metadata": draft.metadata,
        "tags": draft.tags,
        "storage_class": draft.storage_class,
        "storage_policy": planned or policy_of_new(found, draft.storage_class),
        "acl": draft.acl,
        "owner_id": owner_of_new(bucket, writer, draft.acl),
        "lock_hold": False,
    }
    if not planned:
        columns |= tiering_of_new(bucket, draft.storage_class)
    if draft.lock is not UNLOCKED:
        columns |= lock_of_new(bucket, draft)
    return columns


def lock_of_new(bucket: BucketView, draft: Draft) -> dict[str, Any]:
    """The lock that was asked for. `Row.decide` adds the default retention."""
    if draft.lock != UNLOCKED and not bucket.object_lock:
        raise InvalidRequest("Bucket is missing Object Lock Configuration")
    return draft.lock.columns()


def policy_of_new(found: Found, storage_class: str) -> str:
    """The storage policy of a new object; `InvalidStorageClass` if there is no such class."""
    assert found.bucket is not None
    if storage_class in found.bucket.storage_classes:
        return found.bucket.policy_for(storage_class)
    if found.is_remembered:  # it may have been registered since
        raise StaleRevision()
    raise InvalidStorageClass(storage_class_requested=storage_class)


def tiering_of_new(bucket: BucketView, storage_class: str) -> dict[str, Any]:
    """An object of a remote class is written to the drives, and queued for its tier."""
    if bucket.storage_class(storage_class).is_remote:
        return {"tiering": Tiering(target=storage_class).to_json()}
    return {}


async def commit_taken(store: Store, found: Found, row: Row, taken: Taken) -> Outcome:
    """Commit a row that names the body taken in; append that again while its segment gets
    closed."""
    try:
        for _ in range(_ATTEMPTS):
            row.body["extents"] = taken.extents
            row.fresh = taken.stored
            outcome = await store.commit(row, found)
            if outcome.outcome == "done":
                return outcome
            if outcome.outcome != "closed" or not taken.may_append_again:
                raise refusal(outcome, row)
            await taken.append_again()
        raise SlowDown()
    finally:
        taken.close()
