"""The access rules of a rename: read and delete the source, and write the destination."""

from __future__ import annotations

from buckets.configuration.acl import Acl
from buckets.values import BucketView
from objects.access import authorization, copies, grantee_emails
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.metadata.found import Found, VersionView
from objects.store import Store
from objects.values.draft import Conditions
from objects.values.rename_conditions import RenameConditions
from objstore_core.base.errors import StoreError


async def require_rename(
    store: Store,
    who: Requester,
    target: Found,
    found: Found,
    key: str,
    source: RenameConditions,
    destination: RenameConditions,
) -> VersionView:
    """Require renaming the object that was `found` to `key`, and return its version."""
    bucket, source_key = target.bucket, found.question.key
    assert bucket is not None
    assert source_key is not None
    named = copies.Source(bucket=bucket.name, key=source_key)
    version = copies.require_source(target, found, who, named, copies_tags=True)
    deleting = Parameters(conditions=Conditions(if_match=source.if_match))
    authorization.require_operation(target, who, "DeleteObject", source_key, deleting)
    acl = kept_acl(bucket, version)
    writing = Parameters(
        conditions=Conditions(
            if_match=destination.if_match, if_none_match=destination.if_none_match
        ),
        tags=version.tags,
        acl=acl,
        grantee_emails=await grantee_emails.look_up(store, acl),
        encryption=version.encryption and version.encryption.as_request(),
        storage_class=version.storage_class,
        headers=version.headers,
        copy_source=str(named),
        # As with an upload, an earlier request chose these values, and no default applies now.
        upload_started=version.last_modified,
    )
    authorization.require_operation(target, who, "RenameObject", key, writing)
    return version


def kept_acl(bucket: BucketView, version: VersionView) -> str | None:
    """The version's ACL, unless the bucket no longer accepts it."""
    try:
        bucket.configuration.check(Acl.loads(version.acl))
    except StoreError:
        return None
    return version.acl
