"""Creating, describing, changing and listing a bucket as a Swift container."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from uuid import UUID

from django.db import transaction

from buckets import containers, control
from buckets.configuration.acl import ALL_USERS, Acl, Grant
from buckets.configuration.container import ContainerAcl, ContainerMetadata
from buckets.configuration.encryption import BucketEncryption
from buckets.configuration.object_lock import DefaultRetention
from buckets.models import ENABLED, BucketDocument
from buckets.values import BucketView
from objects.access import authorization
from objects.access.listings import authorize_listing
from objects.access.parameters import NO_PARAMETERS, Parameters
from objects.access.requester import Requester
from objects.access.screening import screen
from objects.engine import bucket_changes
from objects.engine import containers as queries
from objects.engine.containers import ListedObject as ListedObject
from objects.engine.containers import ListQuery as ListQuery
from objects.metadata.found import Found, Question
from objects.services import other_cells
from objects.services.reports import usage
from objects.store import Store
from objects.values.segment_containers import SEGMENTS_SUFFIXES
from objstore_core.base.errors import (
    AccessDenied,
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    NoSuchBucket,
    OperationAborted,
)
from objstore_core.base.names import RESERVED_BUCKETS, is_bucket_name
from objstore_core.tenants import audit

_ATTEMPTS = 3
_CORS_PREFIX = "access-control-"


@dataclass(frozen=True, kw_only=True, slots=True)
class Changes:
    """An empty value removes a metadata name or an ACL. None leaves an ACL as it is."""

    metadata: Mapping[str, str] = field(default_factory=dict)
    read_acl: str | None = None
    write_acl: str | None = None

    @property
    def has_acl(self) -> bool:
        return self.read_acl is not None or self.write_acl is not None


@dataclass(frozen=True, kw_only=True, slots=True)
class Container:
    """`acl` is empty unless the requester may read it."""

    bucket: BucketView
    totals: usage.Totals
    metadata: dict[str, str]
    acl: ContainerAcl
    last_modified: datetime


async def find_bucket(store: Store, tenant: UUID, container: str) -> str | None:
    """For routing a request. Its result must not be shown before the request is authorized."""
    return await queries.bucket_name(store, tenant, container)


async def bucket_name(store: Store, who: Requester, tenant: UUID | None, container: str) -> str:
    """The bucket behind a container. Only its own tenant learns that there is none."""
    name = None if tenant is None else await queries.bucket_name(store, tenant, container)
    if name is not None:
        return name
    await _require_member(store, who, tenant)
    raise NoSuchBucket()


async def create(
    store: Store, who: Requester, tenant: UUID | None, container: str, changes: Changes
) -> tuple[str, bool]:
    """Create the container, or change the one that exists. Returns its bucket and if it is new."""
    containers.check_name(container)
    await _require_member(store, who, tenant)
    assert tenant is not None
    is_usable = is_bucket_name(container) and container not in RESERVED_BUCKETS
    for _ in range(_ATTEMPTS):
        # Before the map is read, or a bucket that the tenant has just created would be shadowed.
        is_free = is_usable and (await store.look(Question(None, container))).bucket is None
        is_free = is_free and not await other_cells.homes_elsewhere(store, [container])
        if (name := await queries.bucket_name(store, tenant, container)) is not None:
            await authorization.authorize(store, who, "CreateBucket", name)
            if changes != Changes():
                await update(store, who, name, changes)
            return name, False
        name = container if is_free else containers.generated_bucket_name(container)
        found = await authorization.authorize(store, who, "CreateBucket", name)
        if found.bucket is None:
            parent = await _parent(store, who, tenant, container)
            try:
                await store.control(_create, who, found, container, changes, parent)
            except BucketAlreadyExists, BucketAlreadyOwnedByYou, NoSuchBucket:
                continue  # another request has taken the bucket's name or the container's
            return name, True
    raise OperationAborted()


async def update(store: Store, who: Requester, name: str, changes: Changes) -> None:
    found = await authorization.authorize(store, who, _operations(changes)[0], name)
    await bucket_changes.change(store, found, lambda bucket: _apply(who, found, bucket, changes))


async def describe(store: Store, who: Requester, name: str) -> Container:
    return await _describe(
        store, who, await authorization.authorize(store, who, "HeadBucket", name)
    )


async def list_objects(
    store: Store, who: Requester, name: str, query: ListQuery
) -> tuple[Container | None, list[ListedObject | str]]:
    """A page, and the container unless the requester may only list a part of it."""
    found, bucket = await authorize_listing(
        store, who, "ListObjects", name, query.prefix, query.delimiter, query.limit
    )
    rows = await queries.list_objects(store, bucket.id, query)
    if not authorization.allows(found, who, "HeadBucket", None, NO_PARAMETERS):
        return None, rows
    return await _describe(store, who, found), rows


async def cors_settings(store: Store, tenant: UUID, container: str) -> dict[str, str]:
    """The container's `access-control-*` metadata, which browsers ask for without a credential."""
    name = await queries.bucket_name(store, tenant, container)
    bucket = None if name is None else (await store.look(Question(None, name))).bucket
    stored = bucket.configuration.get(ContainerMetadata) if bucket else None
    items = stored.items if stored else {}
    return {name: value for name, value in items.items() if name.startswith(_CORS_PREFIX)}


async def _require_member(store: Store, who: Requester, tenant: UUID | None) -> None:
    caller = (await authorization.look_up(store, who.credential, None)).caller
    if caller is None or caller.tenant_id != tenant:
        raise AccessDenied()


async def _describe(store: Store, who: Requester, found: Found) -> Container:
    bucket = found.bucket
    assert bucket is not None
    stored, acl = bucket.configuration.get(ContainerMetadata), bucket.configuration.container_acl
    if acl is None or not authorization.allows(found, who, "GetBucketAcl", None, NO_PARAMETERS):
        acl = ContainerAcl()

    def read() -> Container:
        keys = containers.visible_keys(bucket.tenant_id, bucket.id, found.caller)
        changed = BucketDocument.objects.filter(bucket_id=bucket.id, kind=ContainerMetadata.KIND)
        return Container(
            bucket=bucket,
            totals=usage.of_buckets([bucket.id])[bucket.id],
            metadata=(stored.items if stored else {}) | keys,
            acl=acl,
            last_modified=(stored and changed.values_list("changed", flat=True).first())
            or bucket.created,
        )

    return await store.ask(read)


async def _parent(store: Store, who: Requester, tenant: UUID, container: str) -> BucketView | None:
    """The container whose segments this one is named for, if there is one."""
    if not container.endswith(SEGMENTS_SUFFIXES):
        return None
    name = await queries.bucket_name(store, tenant, container[: -len(SEGMENTS_SUFFIXES[0])])
    if name is None:
        return None
    found = await authorization.find(store, who, name)
    if found.bucket is not None and (found.bucket.object_lock or found.bucket.has_own_quota):
        # Otherwise the right to create buckets would be enough to store undeletable data, or to
        # use up the quota.
        screen(found, who, "PutObject", "")
    return found.bucket


def _inherit_protection(bucket: BucketView, parent: BucketView, actor: str) -> None:
    """Clients create a segments container unasked, and the bytes of large objects go there."""
    if (encryption := parent.configuration.get(BucketEncryption)) is not None:
        control.put_document(bucket.id, encryption.KIND, encryption.dumps(), actor=actor)
    if (parent.storage_policy, parent.ack) != (bucket.storage_policy, bucket.ack):
        is_own = parent.storage_policy != bucket.storage_policy
        is_own = is_own and not parent.is_closed(parent.storage_policy)
        wanted = parent.storage_policy if is_own else None
        control.set_durability(bucket.id, storage_policy=wanted, ack=parent.ack, actor=actor)
    if parent.versioning == ENABLED:
        control.set_versioning(bucket.id, ENABLED, actor=actor)
    if parent.object_lock:
        control.set_object_lock(bucket.id, parent.configuration.get(DefaultRetention), actor=actor)


@transaction.atomic
def _create(
    who: Requester, found: Found, container: str, changes: Changes, parent: BucketView | None
) -> None:
    """Nothing is created if one of the changes is refused."""
    mapped = None if container == found.question.bucket else container
    bucket = bucket_changes.create(found, container_name=mapped)
    if parent is not None:
        _inherit_protection(bucket, parent, bucket_changes.actor_of(found))
    if changes != Changes():
        _apply(who, found, bucket, changes)


def _operations(changes: Changes) -> list[str]:
    """What the changes need, but for the ACL, whose grants are not known yet."""
    operations = ["PutContainerMetadata"] if changes.metadata or not changes.has_acl else []
    if any(name.startswith(_CORS_PREFIX) for name in changes.metadata):
        operations.append("PutBucketCors")
    # A container ACL can grant reading every object, which otherwise takes a bucket policy.
    return [*operations, "PutBucketPolicy"] if changes.has_acl else operations


def _apply(who: Requester, found: Found, bucket: BucketView, changes: Changes) -> None:
    """Under the bucket's lock, or in the transaction that creates it."""
    now, actor = (
        Found(found.question, found.caller, bucket, None, {}),
        bucket_changes.actor_of(found),
    )
    for operation in _operations(changes):
        authorization.require_operation(now, who, operation)
    if changes.has_acl:
        acl = _changed_acl(bucket.configuration.container_acl or ContainerAcl(), changes)
        parameters = Parameters(acl=_as_grants(acl).dumps())
        authorization.require_operation(now, who, "PutBucketAcl", None, parameters)
        if acl == ContainerAcl():
            control.delete_document(bucket.id, acl.KIND, actor=actor)
        else:
            control.configure(bucket.id, acl, actor=actor)
    stored = bucket.configuration.get(ContainerMetadata) or ContainerMetadata({})
    if (items := containers.merged(stored.items, changes.metadata)) != stored.items:
        control.configure(bucket.id, ContainerMetadata(items), actor=actor)
    if names := sorted(changes.metadata.keys() & containers.TEMP_URL_KEYS.keys()):
        if found.caller is None:
            raise AccessDenied()
        containers.change_keys(bucket.tenant_id, bucket.id, changes.metadata, found.caller)
        audit.record(
            actor, "bucket.temp_url_key", bucket.name, tenant_id=bucket.tenant_id, names=names
        )


def _changed_acl(acl: ContainerAcl, changes: Changes) -> ContainerAcl:
    read, write = changes.read_acl, changes.write_acl
    return ContainerAcl(
        acl.read if read is None else containers.parse_acl(read, is_write=False),
        acl.write if write is None else containers.parse_acl(write, is_write=True),
    )


def _as_grants(acl: ContainerAcl) -> Acl:
    """The nearest S3 ACL, so that conditions on `s3:x-amz-acl` and the grants apply."""
    grants = {
        Grant(tenant, permission)
        for grantees, permission in ((acl.read, "READ"), (acl.write, "WRITE"))
        for tenant in (*grantees.tenants, *grantees.users.values())
    }
    if acl.read.is_public:
        grants.add(Grant(ALL_USERS, "READ"))
    return Acl(tuple(sorted(grants))) if grants else Acl.from_canned("private")
