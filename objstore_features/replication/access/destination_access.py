"""What the writer of a replica, or of an imported version, must be allowed to do."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import msgspec
from msgspec.structs import replace

from buckets.configuration.acl import BUCKET_OWNER, FULL_CONTROL, OWNER, Acl, Grant
from buckets.configuration.replication import REPLICA
from buckets.values import BucketView
from objects.access.authorization import require_acl_accepted
from objects.access.parameters import Parameters
from objects.encryption import data_keys
from objects.metadata.found import Found, Question, VersionView
from objects.store import Store
from objects.values import wire
from objects.values.client import Client
from objects.values.draft import Draft
from objects.values.envelope import EncryptionRequest
from objects.values.lock_state import UNLOCKED, Lock
from objstore_core.base.db.pools import MISC
from objstore_features.replication.access import permissions
from objstore_features.replication.access.permissions import Permission, unless_denied
from objstore_features.replication.formats import protection
from objstore_features.replication.formats.manifest import Manifest

OWNER_OVERRIDE = Permission("s3:ObjectOwnerOverrideToBucketOwner", needs_allow=False)

_EXISTING = """
    SELECT id, is_null, (%(amended_at)s::timestamptz > coalesce(amended_at, '-infinity')) IS TRUE
      FROM version WHERE id IN (%(identity)s, replica_alias(%(bucket)s, %(identity)s))
       AND (bucket_id = %(bucket)s AND key = %(key)s) IS TRUE
"""


@dataclass(frozen=True, slots=True)
class Writer:
    """The principal and the destination bucket. Nothing has been authorized yet."""

    found: Found
    client: Client
    is_import: bool = False
    # See `objstore_features.replication.access.principal.is_author`.
    is_author: bool = False

    @property
    def bucket(self) -> BucketView:
        assert self.found.bucket is not None
        return self.found.bucket


async def authorize(
    store: Store, writer: Writer, key: str, manifest: Manifest, draft: Draft
) -> list[Any] | None:
    """Raise `AccessDenied` unless the manifest may be applied, now and at commit.

    Returns the tags and ACL of the version that it amends, which the commit must still find.
    """
    if manifest.action == "delete":
        wanted = [Permission("s3:ReplicateDelete"), *unless_denied("s3:DeleteObjectVersion")]
        old, _ = await _existing(store, writer.bucket, key, manifest)
        keys = {"s3:versionid": old.wire_id if old else manifest.identity.hex}
        wanted = [replace(one, overrides=keys) for one in wanted]
        permissions.require(writer.found, writer.client, key, wanted)
        return None
    old, is_newer = await _existing(store, writer.bucket, key, manifest)
    # The manifest may misdescribe a version that is here.
    if (old or manifest).is_marker:
        wanted = _main_action(writer, "s3:ReplicateDelete", "s3:DeleteObject")
    else:
        lock = UNLOCKED
        if manifest.lock is not None:
            lock = Lock.from_columns(msgspec.structs.asdict(manifest.lock))
        wanted = _main_action(writer, "s3:ReplicateObject", "s3:PutObject")
        wanted += _for_lock(lock)
        if old is None:
            wanted += _for_new(writer, draft)
        elif is_newer:
            wanted += _for_amendment(writer, old, draft)
        parameters = Parameters.of_draft(draft)
        parameters.lock = lock
        parameters.encryption = _encryption(store, writer.bucket, manifest, draft, old)
        parameters.storage_class = (old or draft).storage_class
        parameters.version_id = old.wire_id if old else None
        wanted = [replace(one, parameters=parameters, version=old) for one in wanted]
    permissions.require(writer.found, writer.client, key, wanted)
    require_acl_accepted(writer.found, draft.acl)
    return None if old is None else [old.tags, old.acl]


async def _existing(
    store: Store, bucket: BucketView, key: str, manifest: Manifest
) -> tuple[VersionView | None, bool]:
    """The version that the manifest can change, and whether its tags and ACL would be replaced."""
    if manifest.action != "delete" and manifest.amended_at is None and manifest.lock is None:
        return None, False
    given = {"bucket": bucket.id, "key": key, "identity": manifest.identity}
    row = await store.lanes.fetch_one(MISC, _EXISTING, given | {"amended_at": manifest.amended_at})
    if row is None:
        return None, False
    version_id, is_null, is_newer = row
    wire_id = wire.NULL if is_null else version_id.hex
    version = (await store.look(Question(None, bucket.name, key, wire_id, True))).version
    return (version, is_newer) if version and version.id == version_id else (None, False)


def _main_action(writer: Writer, of_replica: str, of_client: str) -> list[Permission]:
    if writer.is_import:
        return [Permission(of_client), *unless_denied(of_replica)]
    return [Permission(of_replica), *(unless_denied(of_client) if writer.is_author else ())]


def _for_lock(lock: Lock) -> Iterator[Permission]:
    if lock.mode is not None:
        yield Permission("s3:PutObjectRetention")
    if lock.hold is not None:
        yield Permission("s3:PutObjectLegalHold")


def _for_new(writer: Writer, draft: Draft) -> Iterator[Permission]:
    if draft.tags:
        yield from unless_denied("s3:ReplicateTags")
        if writer.is_import:
            yield Permission("s3:PutObjectTagging")
        elif writer.is_author:
            yield from unless_denied("s3:PutObjectTagging")
    if _shared(writer.bucket, draft.acl):
        yield from unless_denied("s3:PutObjectAcl", "s3:PutObjectVersionAcl")
    caller = writer.found.caller
    if caller is not None and caller.tenant_id != writer.bucket.tenant_id:
        yield OWNER_OVERRIDE


def _for_amendment(writer: Writer, old: VersionView, draft: Draft) -> Iterator[Permission]:
    """`s3:ReplicateObject` alone neither opens a version to others nor edits the bucket's own."""
    bucket, is_own = writer.bucket, old.replication != REPLICA
    if draft.tags != old.tags:
        yield Permission("s3:ReplicateTags", needs_allow=is_own)
        if is_own or writer.is_author:
            yield from unless_denied("s3:PutObjectTagging", "s3:PutObjectVersionTagging")
    is_widened = bool(_shared(bucket, draft.acl) - _shared(bucket, old.acl))
    if is_widened or (is_own and _grants(draft.acl) != _grants(old.acl)):
        yield Permission("s3:PutObjectVersionAcl")
        yield from unless_denied("s3:PutObjectAcl")
    elif writer.is_author and _grants(draft.acl) != _grants(old.acl):
        yield from unless_denied("s3:PutObjectAcl", "s3:PutObjectVersionAcl")


def _grants(acl: str | None) -> set[Grant]:
    return set(Acl.loads(acl).grants) - {Grant(OWNER, FULL_CONTROL)}


def _shared(bucket: BucketView, acl: str | None) -> set[Grant]:
    """The grants to anyone but the bucket's tenant."""
    owners = (OWNER, BUCKET_OWNER, bucket.canonical_id)
    return {grant for grant in _grants(acl) if grant.grantee not in owners}


def _encryption(
    store: Store, bucket: BucketView, manifest: Manifest, draft: Draft, old: VersionView | None
) -> EncryptionRequest | None:
    """What protects the version here."""
    envelope = old.encryption if old else protection.customer_envelope(manifest)
    if envelope is not None:
        return envelope.as_request()
    return None if old else data_keys.choose(store, bucket, draft.encryption)
