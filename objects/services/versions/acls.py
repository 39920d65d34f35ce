"""The ACL of a version. It is replaced as a whole; the version's ETag and time stay."""

from __future__ import annotations

from buckets.configuration.acl import Acl
from buckets.grantees import AclDescription, describe_acl
from objects.access import authorization
from objects.access.absence import Existing, authorize_existing
from objects.access.ownership import effective_acl, foreign_owner
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.engine.amending import amend
from objects.store import Store
from objstore_core.base.errors import AccessDenied


async def get(
    store: Store, who: Requester, bucket: str, key: str, version_id: str | None = None
) -> tuple[Existing, AclDescription]:
    """The version and the ACL that is in effect for it."""
    parameters = Parameters(version_id=version_id)
    selected = await authorize_existing(store, who, "GetObjectAcl", bucket, key, parameters)
    acl = effective_acl(selected.bucket, selected.version)
    return selected, await _describe(store, selected, acl)


async def put(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    version_id: str | None,
    acl: Acl,
    *,
    owner: str | None = None,
) -> tuple[Existing, AclDescription]:
    """`owner` is the canonical id of whom the client believes to own the version."""
    parameters = Parameters(version_id=version_id, acl=acl.dumps())
    selected = await authorize_existing(store, who, "PutObjectAcl", bucket, key, parameters)
    described = await _describe(store, selected, acl)
    if owner not in (None, described.owner):
        raise AccessDenied("An ACL cannot change the owner.")
    authorization.require_acl_accepted(selected.found, parameters.acl)
    await amend(store, selected.found, key, {"acl": parameters.acl})
    return selected, described


async def _describe(store: Store, selected: Existing, acl: Acl) -> AclDescription:
    owner_id = foreign_owner(selected.bucket, selected.version)
    return await store.ask(describe_acl, acl, selected.bucket, owner_id)
