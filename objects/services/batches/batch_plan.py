"""Authorizes one item of a batch and works out its writes. Changes nothing."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from uuid import UUID

from buckets.configuration.acl import Acl
from buckets.configuration.encryption import BucketEncryption
from buckets.configuration.object_lock import DefaultRetention
from objects.access import auditing, authorization, copies, grantee_emails, mfa
from objects.access.ownership import foreign_owner, owner_of_new, writer_of
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.encryption import data_keys
from objects.engine.copying import PlannedCopy, has_protection
from objects.engine.renaming import PlannedRename
from objects.engine.writing import described
from objects.metadata.commits import Row
from objects.metadata.found import Found, Question
from objects.metadata.outcomes import LOCKED
from objects.services import table_guard
from objects.services.batches import overwrites
from objects.services.large_objects import placement
from objects.services.large_objects.assembly import AssembledBody, LargeObject
from objects.services.listings import history
from objects.store import Store
from objects.values import swift_headers, wire
from objects.values.draft import Conditions, Draft
from objects.values.envelope import SSE_C, EncryptionRequest
from objstore_core.base.errors import (
    AccessDenied,
    InvalidArgument,
    InvalidRequest,
    NoSuchBucket,
    NoSuchVersion,
    PreconditionFailed,
    StoreError,
)
from objstore_core.base.names import check_key, new_id

OPERATIONS = ("delete", "copy", "move", "restore")


@dataclass(frozen=True, slots=True)
class Item:
    """One operation. The destination's bucket and key each default to the source's."""

    operation: str
    bucket: str
    key: str
    version_id: str | None = None
    dest_bucket: str | None = None
    dest_key: str | None = None
    # Fail unless this is still the newest version of `key`.
    if_version: UUID | None = None
    # A delete that is part of a restore, and so must leave the version in place.
    is_undo: bool = False
    # Whether a copy or move may replace an object, and what must then hold of that object.
    overwrite: bool = True
    dest_etag: str | None = None
    dest_unmodified_since: datetime | None = None
    # The value of this cell's `version_seq` when the item's job was requested.
    before_seq: int | None = None
    # The same for the destination's cell, by that cell's name, if it is another one.
    cell_seqs: dict[str, int | None] | None = None

    @property
    def dest_conditions(self) -> Conditions:
        return Conditions(if_match=self.dest_etag, if_none_match=None if self.overwrite else "*")

    @property
    def destination(self) -> tuple[str, str]:
        return self.dest_bucket or self.bucket, self.key if self.dest_key is None else self.dest_key


@dataclass(frozen=True, slots=True)
class Plan:
    """Writes that commit together. `found` authorizes the first of them."""

    found: Found
    copy: PlannedCopy | None = None
    delete: Row | None = None
    source: Found | None = None
    rename: PlannedRename | None = None

    @property
    def rows(self) -> list[Row]:
        if self.rename:
            return [self.rename.put, self.rename.delete]
        return ([self.copy.row] if self.copy else []) + ([self.delete] if self.delete else [])

    async def count_read(self, store: Store) -> None:
        """Count the source of a copy as accessed, for INTELLIGENT_TIERING."""
        if self.source and self.source.bucket and self.source.version:
            await store.reads.record(self.source.bucket, self.source.version)


async def plan(store: Store, who: Requester, item: Item, *, may_rename: bool = False) -> Plan:
    """Raise the error that the item would fail with now, or return its writes.

    `may_rename` is for a move within a bucket, which is a rename unless its bytes must change.
    """
    validate(item)
    if item.operation == "delete":
        return await _plan_delete(store, who, item)
    if item.operation == "restore" and item.version_id is None:
        newest = await history.version_id_at(store, who, item.bucket, item.key, None)
        item = replace(item, version_id=newest)
    bucket, key = item.destination
    target = await authorization.look_up(store, who.credential, bucket)
    if target.bucket is None:
        raise NoSuchBucket(bucket_name=bucket)
    named = copies.Source(bucket=item.bucket, key=item.key, version_id=item.version_id)
    source = await authorization.look_up(
        store, who.credential, item.bucket, item.key, item.version_id
    )
    try:
        version = copies.require_source(target, source, who, named, copies_tags=True)
    except InvalidRequest:
        raise NoSuchVersion("The version is a delete marker.", key=item.key) from None
    await auditing.read(store, who, source, "CopySource", item.key)
    headers, large = await _content(store, who, item, source, target)
    draft = _draft(item, source, target, headers)
    emails = await grantee_emails.look_up(store, draft.acl)
    copies.require_target(target, who, key, named, draft, None, emails)
    if item.operation == "restore":
        history.require_restorable(target.bucket)
        if version.is_latest:
            return Plan(target)
    else:
        draft.conditions = await overwrites.pin(
            store, bucket, key, draft.conditions, item.dest_unmodified_since, item.before_seq
        )
    await table_guard.require_unused(store, target.bucket, key)
    delete = None
    if item.operation == "move":
        delete = (await _plan_delete(store, who, replace(item, if_version=version.id))).delete
    if may_rename and delete and large is None:
        wanted = data_keys.choose(store, target.bucket, draft.encryption)
        if has_protection(version.encryption, wanted, None):
            made = described(new_id(), target, key, draft)
            put = Row("put", target, key, made, conditions=draft.conditions.as_json())
            return Plan(target, rename=PlannedRename(version, put, delete))
    return Plan(
        target,
        PlannedCopy(
            store, source, target, key, draft, AssembledBody(store, large) if large else None
        ),
        delete,
        source,
    )


def validate(item: Item) -> None:
    """Refuse an item whose fields do not fit its operation."""
    check_key(item.key)
    check_key(item.destination[1])
    is_in_place = item.destination == (item.bucket, item.key)
    if is_in_place and item.operation in ("copy", "move"):
        raise InvalidArgument("Give a dest_bucket or dest_key that differs from the source.")
    is_guarded = not item.overwrite or item.dest_etag or item.dest_unmodified_since
    if (is_guarded or not is_in_place) and item.operation in ("delete", "restore"):
        raise InvalidArgument(f"A {item.operation} has no destination.")
    if item.operation == "move" and item.version_id is not None:
        raise InvalidArgument("Only the current version can be moved; omit version_id.")


async def _content(
    store: Store, who: Requester, item: Item, source: Found, target: Found
) -> tuple[dict[str, str], LargeObject | None]:
    """The new version's headers, and the large object whose bytes it gets instead of a manifest."""
    assert source.bucket is not None
    assert source.version is not None
    assert target.bucket is not None
    headers, large = source.version.headers, await LargeObject.of(store, who, source)
    # A move or restore keeps a manifest, whose containers are those of its own tenant.
    is_copied = item.operation == "copy" or source.bucket.tenant_id != target.bucket.tenant_id
    # A default retention would protect the manifest, and not its segments.
    # So would another bucket's quota, policy or encryption.
    is_bound = source.bucket.id != target.bucket.id and placement.has_demands(target.bucket)
    if is_copied or is_bound or target.bucket.configuration.get(DefaultRetention) is not None:
        headers = swift_headers.without(headers, swift_headers.MANIFESTS)
    elif large is not None:
        await large.verify(store)
        large = None
    if is_copied or item.operation == "restore":
        headers = swift_headers.without(headers, frozenset({swift_headers.DELETE_AT}))
    return headers, large


def _draft(item: Item, source: Found, target: Found, headers: dict[str, str]) -> Draft:
    version = source.version
    assert version is not None
    assert target.bucket is not None
    draft = Draft(
        headers=headers,
        metadata=version.metadata,
        tags=version.tags,
        storage_class=version.storage_class,
        encryption=_kept_encryption(source, target),
        conditions=item.dest_conditions,
    )
    if item.operation == "restore":
        draft.acl = _restored_acl(source)
        if target.bucket.storage_class(version.storage_class).is_remote:
            draft.storage_class = "STANDARD"  # or the new current version would be unreadable
        draft.conditions = Conditions(if_version=item.if_version)
    elif item.if_version not in (None, version.id):
        raise PreconditionFailed("The object was overwritten meanwhile.")
    return draft


async def _plan_delete(store: Store, who: Requester, item: Item) -> Plan:
    body: dict[str, object]
    if item.version_id is None:
        kind, body = "delete", {"id": new_id()}
    else:
        await mfa.verify(store, who)
        kind = "delete_version"
        version = wire.version_id(item.version_id)
        body = {"version_id": None if version == wire.NULL_ID else version}
    found = await authorization.look_up(store, who.credential, item.bucket)
    parameters = Parameters(version_id=item.version_id)
    authorization.require_operation(found, who, "DeleteObject", item.key, parameters)
    assert found.bucket is not None
    if item.version_id is not None and found.bucket.object_lock:
        await _refuse_locked(store, item)
    if item.is_undo:
        history.require_restorable(found.bucket)
    await table_guard.require_unused(store, found.bucket, item.key, item.version_id)
    body |= {"bucket_id": found.bucket.id, "key": item.key}
    conditions = Conditions(if_version=item.if_version).as_json()
    return Plan(found, delete=Row(kind, found, item.key, body, conditions=conditions))


async def _refuse_locked(store: Store, item: Item) -> None:
    """For the dry run. The commit checks the lock itself."""
    version = (
        await store.look(Question(None, item.bucket, item.key, item.version_id, True))
    ).version
    if version is not None and (version.lock.hold or version.lock.is_retained):
        raise AccessDenied(LOCKED)


def _kept_encryption(source: Found, target: Found) -> EncryptionRequest | None:
    """The source's encryption, unless another bucket's default replaces it."""
    assert source.bucket is not None
    assert source.version is not None
    assert target.bucket is not None
    envelope = source.version.encryption
    if envelope is None:
        return None
    default = target.bucket.configuration.get(BucketEncryption)
    is_replaced = source.bucket.id != target.bucket.id and default and default.algorithm
    return None if is_replaced and envelope.mode != SSE_C else envelope.as_request()


def _restored_acl(source: Found) -> str | None:
    """The old ACL, unless the owner changes or the bucket no longer accepts it."""
    bucket, version = source.bucket, source.version
    assert bucket is not None
    assert version is not None
    if foreign_owner(bucket, version) != owner_of_new(bucket, writer_of(source), version.acl):
        return None
    try:
        bucket.configuration.check(Acl.loads(version.acl))
    except StoreError:
        return None
    return version.acl
