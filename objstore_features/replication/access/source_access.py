"""What a rule's principal must be allowed to do in the source bucket."""

from __future__ import annotations

from msgspec.structs import replace

from objects.values import wire
from objstore_features.replication.access import permissions
from objstore_features.replication.access.permissions import INTERNAL, Permission, unless_denied
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.models import Transfer
from objstore_features.replication.transfers.changes import Change

REPLICATE = Permission("s3:GetObjectVersionForReplication")
# Whoever is denied an object must not get it as a replica.
READ = (REPLICATE, *unless_denied("s3:GetObject", "s3:GetObjectVersion"))


async def authorize(principal: Principal, change: Change) -> None:
    """Raise `AccessDenied` unless the change may leave the bucket."""
    store, key, version = change.store, change.transfer.key, change.version
    if version is None and change.transfer.action != Transfer.Action.DELETE:
        return  # it has been deleted, so nothing is sent
    if version is None or version.is_marker:
        found = await principal.look_up(store, change.bucket)
        permissions.require(found, INTERNAL, key, [REPLICATE])
        return
    wire_id = wire.NULL if version.is_null else version.id.hex
    found = await principal.look_up(store, change.bucket, key, wire_id)
    wanted = list(READ)
    if version.tags:
        wanted += unless_denied("s3:GetObjectTagging", "s3:GetObjectVersionTagging")
    if version.acl:
        wanted += unless_denied("s3:GetObjectAcl", "s3:GetObjectVersionAcl")
    if version.lock_mode:
        wanted += unless_denied("s3:GetObjectRetention")
    if version.lock_hold or version.hold_changed_at:
        wanted += unless_denied("s3:GetObjectLegalHold")
    if found.version is None or found.version.id != version.id:
        change.version = None  # deleted since it was loaded
        return
    keys = {"s3:versionid": wire_id}
    seen = found.version
    permissions.require(
        found, INTERNAL, key, [replace(one, version=seen, overrides=keys) for one in wanted]
    )
    if change.fits_batch:
        change.located = seen
