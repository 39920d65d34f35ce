"""Which tenant owns an object, and which ACL is in effect for it."""

from __future__ import annotations

from uuid import UUID

from buckets.configuration.access import ENFORCED, PREFERRED
from buckets.configuration.acl import PRIVATE, Acl
from buckets.values import BucketView
from objects.metadata.found import Found, VersionView
from objstore_core.tenants.principal import SYSTEM


def writer_of(found: Found) -> UUID | None:
    """The caller's tenant. Anonymous callers and the system write for the bucket's owner."""
    caller = found.caller
    # The files of an Iceberg table belong to its bucket, or its other users could not read them.
    return None if caller is None or caller is SYSTEM or caller.table else caller.tenant_id


def owner_of_new(bucket: BucketView, writer: UUID | None, acl: str | None) -> UUID | None:
    """The `owner_id` of a new version; None stands for the bucket's owner."""
    if writer == bucket.tenant_id:
        return None
    ownership = bucket.configuration.ownership
    if ownership == ENFORCED or (ownership == PREFERRED and acl == "bucket-owner-full-control"):
        return None
    return writer


def foreign_owner(bucket: BucketView, version: VersionView) -> UUID | None:
    """The tenant that owns a version, if that is not the bucket's."""
    owner = version.extra.get("owner_id")
    return UUID(owner) if owner and bucket.configuration.ownership != ENFORCED else None


def effective_acl(bucket: BucketView, version: VersionView) -> Acl:
    return PRIVATE if bucket.configuration.ownership == ENFORCED else Acl.loads(version.acl)
