"""Creating, listing and deleting buckets, and reading and changing their configuration.

A change returns the bucket as it is afterwards.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Literal

from django.db.models import Max, QuerySet

from buckets import control, directory
from buckets.configuration.access import BucketPolicy, OwnershipControls, PublicAccessBlock
from buckets.configuration.acl import Acl
from buckets.configuration.cors import CorsConfiguration
from buckets.configuration.document import Document
from buckets.configuration.encryption import BucketEncryption
from buckets.configuration.iceberg import IcebergCatalog
from buckets.configuration.intelligent_tiering import ArchiveRules
from buckets.configuration.lifecycle import LifecycleConfiguration, VersionRetention
from buckets.configuration.mfa_delete import MfaDelete
from buckets.configuration.object_lock import DefaultRetention
from buckets.configuration.tags import BucketTags
from buckets.configuration.website import Website
from buckets.models import ENABLED, Bucket
from buckets.values import BucketEntry, BucketView
from objects.access import authorization, mfa
from objects.access.operations import OPERATIONS
from objects.access.parameters import NO_PARAMETERS, Parameters
from objects.access.requester import Requester
from objects.access.screening import is_member
from objects.access.usable_buckets import is_usable
from objects.engine import bucket_changes
from objects.engine.bucket_changes import Precondition as Precondition
from objects.engine.bucket_changes import actor_of, change
from objects.metadata.found import Found
from objects.services.large_objects import existing
from objects.store import Store
from objstore_core.base import namespace
from objstore_core.base.config import config
from objstore_core.base.errors import (
    AccessDenied,
    InvalidArgument,
    InvalidBucketState,
    InvalidLocationConstraint,
)
from objstore_core.base.names import check_bucket_name
from objstore_core.tenants.models import SecondFactor
from objstore_core.tenants.policy import purposes
from objstore_core.tenants.principal import Caller

# The operations that set and remove a document. Other documents have services of their own.
_OPERATIONS: dict[type[Document], tuple[str, str]] = {
    Acl: ("PutBucketAcl", "PutBucketAcl"),
    ArchiveRules: (
        "PutBucketIntelligentTieringConfiguration",
        "DeleteBucketIntelligentTieringConfiguration",
    ),
    BucketEncryption: ("PutBucketEncryption", "DeleteBucketEncryption"),
    BucketPolicy: ("PutBucketPolicy", "DeleteBucketPolicy"),
    BucketTags: ("PutBucketTagging", "DeleteBucketTagging"),
    CorsConfiguration: ("PutBucketCors", "DeleteBucketCors"),
    IcebergCatalog: ("PutBucketPolicy", "PutBucketPolicy"),  # it changes what policies grant
    LifecycleConfiguration: ("PutBucketLifecycleConfiguration", "DeleteBucketLifecycle"),
    OwnershipControls: ("PutBucketOwnershipControls", "DeleteBucketOwnershipControls"),
    PublicAccessBlock: ("PutPublicAccessBlock", "DeletePublicAccessBlock"),
    Website: ("PutBucketWebsite", "DeleteBucketWebsite"),
}


@dataclass(frozen=True, kw_only=True, slots=True)
class NewBucket:
    """What a bucket is created with. `storage_policy` and `ack` are for operators."""

    acl: Acl | None = None
    ownership: str | None = None
    tags: Mapping[str, str] | None = None
    location: str | None = None
    object_lock: bool = False
    storage_policy: str | None = None
    ack: str | None = None


async def create(
    store: Store, who: Requester, name: str, wanted: NewBucket
) -> tuple[BucketView, bool]:
    """The bucket, and whether it is new. Creating one's own again succeeds if nothing differs."""
    check_bucket_name(name)
    documents: list[Document] = [wanted.acl] if wanted.acl else []
    if wanted.ownership is not None:
        documents.append(OwnershipControls(wanted.ownership))
    if wanted.tags:
        documents.append(BucketTags(dict(wanted.tags)))
    if wanted.location not in (None, config().s3.region) and not config().s3.any_region:
        raise InvalidLocationConstraint(regions_sentence(), location_constraint=wanted.location)
    if wanted.storage_policy or wanted.ack:
        _require_operator(who)
    parameters = Parameters(
        acl=wanted.acl.dumps() if wanted.acl else None,
        ownership=wanted.ownership,
        tags=wanted.tags,
        location=wanted.location,
        object_lock=wanted.object_lock,
    )
    found = await authorization.authorize(store, who, "CreateBucket", name, None, parameters)
    created = await store.control(
        bucket_changes.create,
        found,
        documents,
        storage_policy=wanted.storage_policy,
        ack=wanted.ack,
        object_lock=wanted.object_lock,
    )
    return created, found.bucket is None


async def delete(store: Store, who: Requester, name: str) -> None:
    """Delete an empty bucket. Its open uploads go with it."""
    found = await authorization.authorize(store, who, "DeleteBucket", name)

    def run() -> None:
        with bucket_changes.changing(found) as bucket:
            control.delete(bucket.id, actor=actor_of(found))

    await store.control(run)


async def list_own(
    store: Store, who: Requester, prefix: str, after: str, limit: int
) -> tuple[Caller, list[BucketEntry]]:
    """The caller, and a page of its tenant's buckets by name."""
    usable = Parameters(purpose=purposes.USABLE_BUCKETS)
    found = await authorization.authorize(store, who, "ListBuckets", None, None, usable)
    caller = found.caller
    assert caller is not None
    if authorization.allows(found, who, "ListBuckets", None, NO_PARAMETERS):
        return caller, await store.ask(control.list_for, caller.tenant_id, prefix, after, limit)
    return caller, await store.ask(_list_usable, caller, who, prefix, after, limit)


async def own_rows(store: Store, who: Requester) -> QuerySet[Any]:
    """The buckets of the caller's tenant, for Django views to filter and page."""
    tenant_id = (await _lister(store, who)).tenant_id
    return (await store.ask(directory.listed)).filter(tenant_id=tenant_id)


def regions_sentence() -> str:
    """Where buckets can be created."""
    if namespace.shared is None or len(namespace.shared.regions) == 1:
        return f"The region is {config().s3.region}."
    return f"The regions are {', '.join(sorted(namespace.shared.regions))}."


async def get(store: Store, who: Requester, name: str, operation: str = "HeadBucket") -> BucketView:
    """The bucket, to show the part of it that `operation` reads."""
    assert OPERATIONS[operation].is_setting
    bucket = (await authorization.authorize(store, who, operation, name)).bucket
    assert bucket is not None
    return bucket


async def configure(
    store: Store,
    who: Requester,
    name: str,
    document: Document,
    precondition: Precondition | None = None,
) -> BucketView:
    """Set one part of the configuration."""
    operation, parameters = _OPERATIONS[type(document)][0], _parameters(document)
    found = await authorization.authorize(store, who, operation, name, None, parameters)
    return await change(
        store, found, lambda _: bucket_changes.configure(found, document), precondition
    )


async def unconfigure(
    store: Store,
    who: Requester,
    name: str,
    kind: type[Document],
    precondition: Precondition | None = None,
) -> BucketView:
    """Remove one part of the configuration, if it is set."""
    found = await authorization.authorize(store, who, _OPERATIONS[kind][1], name)
    return await change(
        store, found, lambda _: bucket_changes.unconfigure(found, kind), precondition
    )


async def set_acl(
    store: Store, who: Requester, name: str, acl: Acl, *, owner: str | None = None
) -> BucketView:
    """`owner` is the canonical id of whom the client believes to own the bucket."""

    def has_owner(bucket: BucketView) -> None:
        if owner not in (None, bucket.canonical_id):
            raise AccessDenied("An ACL cannot change the owner.")

    return await configure(store, who, name, acl, has_owner)


async def edit_tags(
    store: Store,
    who: Requester,
    name: str,
    *,
    added: Mapping[str, str] | None = None,
    removed: Sequence[str] = (),
) -> BucketView:
    """Add or replace some tags, or else remove some. The others stay."""
    assert added is None or not removed
    operation = "UntagResource" if added is None else "TagResource"
    parameters = Parameters(tags=added, removed_tags=removed)
    found = await authorization.authorize(store, who, operation, name, None, parameters)

    def apply(bucket: BucketView) -> None:
        stored = bucket.configuration.get(BucketTags) or BucketTags({})
        kept = {key: value for key, value in stored.tags.items() if key not in removed}
        bucket_changes.configure(found, BucketTags({**kept, **(added or {})}))

    return await change(store, found, apply)


async def set_versioning(
    store: Store,
    who: Requester,
    name: str,
    status: str,
    precondition: Precondition | None = None,
    *,
    limits: VersionRetention | Literal["unchanged"] | None = "unchanged",
    mfa_delete: bool | None = None,
) -> BucketView:
    """Enable or suspend versioning. With `limits`, a bucket that never had it can stay so."""
    await mfa.verify(store, who)
    found = await authorization.authorize(store, who, "PutBucketVersioning", name)
    if mfa_delete:
        await _check_large_objects(store, who, found)

    def apply(bucket: BucketView) -> None:
        if mfa_delete is False:
            _switch_mfa_delete(who, found, bucket, enabled=False)
        if limits == "unchanged" or status == ENABLED or bucket.versioning:
            control.set_versioning(bucket.id, status, actor=actor_of(found))
        if mfa_delete:
            _switch_mfa_delete(who, found, bucket, enabled=True)
        if isinstance(limits, str) or limits == bucket.configuration.get(VersionRetention):
            return
        parameters = Parameters(changes_version_limits=True)
        authorization.require_operation(found, who, "PutBucketVersioning", None, parameters)
        if limits is None:
            bucket_changes.unconfigure(found, VersionRetention)
        else:
            bucket_changes.configure(found, limits)

    return await change(store, found, apply, precondition)


async def set_mfa_delete(
    store: Store, who: Requester, name: str, enabled: bool, precondition: Precondition | None = None
) -> BucketView:
    """It needs the root user and a code, either way."""
    await mfa.verify(store, who)
    found = await authorization.authorize(store, who, "PutBucketVersioning", name)
    if enabled:
        await _check_large_objects(store, who, found)
    apply = partial(_switch_mfa_delete, who, found, enabled=enabled)
    return await change(store, found, apply, precondition)


async def set_object_lock(
    store: Store,
    who: Requester,
    name: str,
    default: DefaultRetention | None,
    precondition: Precondition | None = None,
    *,
    enabled: bool = True,
) -> BucketView:
    """Enable object lock, and replace the default retention. It cannot be turned off again."""
    found = await authorization.authorize(store, who, "PutObjectLockConfiguration", name)

    def apply(bucket: BucketView) -> None:
        if enabled:
            control.set_object_lock(bucket.id, default, actor=actor_of(found))
        elif bucket.object_lock:
            raise InvalidBucketState("Object lock cannot be turned off.", field="enabled")
        elif default is not None:
            raise InvalidArgument("A default retention needs object lock.", field="enabled")

    return await change(store, found, apply, precondition)


async def set_storage(
    store: Store,
    who: Requester,
    name: str,
    storage_policy: str,
    precondition: Precondition | None = None,
    *,
    ack: str | None = None,
    follows_default: bool = False,
) -> BucketView:
    """For operators: how new data is stored. A changed policy overrides `follows_default`."""
    _require_operator(who)
    found = await authorization.authorize(store, who, "HeadBucket", name)

    def apply(bucket: BucketView) -> None:
        wanted: str | None = storage_policy
        # A client that edits only the policy sends `follows_default` back as it read it.
        if follows_default and storage_policy == bucket.storage_policy:
            is_following = Bucket.objects.filter(pk=bucket.id, follows_default=True).exists()
            wanted = None if is_following else control.FOLLOW_DEFAULT
        control.set_durability(bucket.id, storage_policy=wanted, ack=ack, actor=actor_of(found))

    return await change(store, found, apply, precondition)


def _is_root_with_code(who: Requester, found: Found) -> bool:
    return bool(who.mfa_device and is_member(found) and found.caller and found.caller.is_root)


async def _check_large_objects(store: Store, who: Requester, found: Found) -> None:
    if found.bucket is not None and _is_root_with_code(who, found):
        await existing.require_covered(store, found.bucket, MfaDelete.KIND)


def _switch_mfa_delete(who: Requester, found: Found, bucket: BucketView, *, enabled: bool) -> None:
    if enabled == bucket.plan.has_mfa_delete and not (enabled and who.mfa_device):
        return
    if not _is_root_with_code(who, found):
        raise AccessDenied("Only the root user can change MFA Delete, and needs an MFA code.")
    if enabled:
        newest = SecondFactor.objects.aggregate(id=Max("id", default=0))["id"]
        bucket_changes.configure(found, MfaDelete(max(newest, who.mfa_device or 0)))
    elif MfaDelete.KIND in bucket.documents:
        bucket_changes.unconfigure(found, MfaDelete)
    else:
        raise InvalidBucketState("A segment container follows the MFA Delete of its bucket.")


def _list_usable(
    caller: Caller, who: Requester, prefix: str, after: str, limit: int
) -> list[BucketEntry]:
    """As at MinIO, a caller who can use no bucket is refused."""
    shown: list[BucketEntry] = []
    is_partial = bool(prefix or after)
    while len(shown) < limit and (page := control.list_for(caller.tenant_id, prefix, after, 1000)):
        shown += [one for one in page if is_usable(caller, who.client, one.name)]
        after = page[-1].name
    if not (shown or is_partial):
        raise AccessDenied()
    return shown[:limit]


async def _lister(store: Store, who: Requester) -> Caller:
    caller = (await authorization.authorize(store, who, "ListBuckets", None)).caller
    assert caller is not None
    return caller


def _require_operator(who: Requester) -> None:
    if not who.is_operator:
        raise AccessDenied("Only an operator can choose how a bucket's data is stored.")


def _parameters(document: Document) -> Parameters:
    if isinstance(document, Acl):
        return Parameters(acl=document.dumps())
    if isinstance(document, BucketTags):
        return Parameters(tags=document.tags)
    if isinstance(document, OwnershipControls):
        return Parameters(ownership=document.ownership)
    return NO_PARAMETERS
