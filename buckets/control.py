"""Changing buckets: create, delete, versioning, documents. Synchronous; never on the data path.

Promise: whoever changes an existing bucket first holds its exclusive advisory lock, which commits
hold shared: a commit sees the change before it, or ends before it. Changes of other columns and
documents raise the bucket's revision by trigger, so the next request decides anew.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime
from uuid import UUID

from django.db import IntegrityError, connection, transaction
from django.db.models.functions import Now

from buckets import directory, extra_drives, principals
from buckets.configuration.access import BucketPolicy, PublicAccessBlock
from buckets.configuration.acl import Acl
from buckets.configuration.container import ContainerAcl
from buckets.configuration.document import Document
from buckets.configuration.encryption import BucketEncryption
from buckets.configuration.mfa_delete import MfaDelete
from buckets.configuration.object_lock import DefaultRetention
from buckets.models import (
    DOCUMENT_KINDS,
    ENABLED,
    SUSPENDED,
    Bucket,
    BucketDocument,
)
from buckets.values import BucketEntry, BucketView
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import (
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    BucketNotEmpty,
    IllegalVersioningConfigurationException,
    InvalidBucketState,
    NoSuchBucket,
    TooManyBuckets,
)
from objstore_core.base.names import check_bucket_name, random_hex
from objstore_core.base.version import ENFORCED_DOCUMENTS
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import DEFAULT_POLICY
from objstore_core.jobs.enqueue import enqueue
from objstore_core.tenants import audit, limits
from objstore_core.tenants.models import Tenant
from storage_nodes.cluster import default_policy, groups, upgrades
from storage_nodes.policy import for_drive_count, policy

# In place of a storage policy: the bucket follows the store's default.
FOLLOW_DEFAULT = "default"
# A change also binds the bucket's Swift segment containers. Commits take locks in the same order.
_LOCK = """
    SELECT pg_advisory_xact_lock(high, low) FROM (
        SELECT l.* FROM (SELECT %(id)s::uuid UNION SELECT id FROM segment_buckets(%(id)s)) b (id),
                        lock_bucket(b.id) l ORDER BY high, low) locks
"""


def create(
    tenant_id: UUID,
    name: str,
    *,
    region: str,
    documents: Mapping[str, str] | None = None,
    storage_policy: str | None = None,
    ack: str | None = None,
    object_lock: bool | None = None,
    container_name: str | None = None,
    actor: str = "",
    claims_name: bool = True,
    created: datetime | None = None,
) -> BucketView:
    """Create a bucket. One's own bucket is returned as it is when nothing asked for differs.

    `BucketAlreadyOwnedByYou` when something does, `BucketAlreadyExists` when another has the name.
    Without `claims_name`, the caller must call `Directory.bucket_created` before it commits.
    """
    check_bucket_name(name)
    storage_policy = _own_policy(storage_policy)
    if storage_policy:
        groups.require_open_to(policy(storage_policy).group, tenant_id)
    settings = {
        "region": region,
        "storage_policy": storage_policy or _default_for(tenant_id),
        "ack": ack or "fast",
        "object_lock": bool(object_lock),
    }
    documents = documents or {}
    try:
        with transaction.atomic():
            if storage_policy:
                extra_drives.request(policy(storage_policy))
            bucket = Bucket.objects.create(
                tenant_id=tenant_id,
                name=name,
                container_name=container_name or _container_name_if_taken(tenant_id, name),
                versioning=ENABLED if object_lock else "",
                follows_default=not storage_policy,
                **({"created": created} if created else {}),
                **settings,
            )
            _check_number(tenant_id)
            if claims_name and (namespace := directory.joined()) is not None:
                namespace.bucket_created(bucket)
            BucketDocument.objects.bulk_create(
                BucketDocument(bucket=bucket, kind=kind, body=body)
                for kind, body in documents.items()
            )
            audit.record(actor, "bucket.create", name, tenant_id=bucket.tenant_id, **settings)
    except IntegrityError:
        asked: dict[str, object] = {"region": region}
        asked |= {} if object_lock is None else {"object_lock": object_lock}
        asked |= {"storage_policy": storage_policy} if storage_policy else {}
        asked |= {"ack": ack} if ack else {}
        return _existing(tenant_id, name, asked, documents)
    return BucketView.of(_fetch(id=bucket.id))


def delete(bucket_id: UUID, *, actor: str = "") -> None:
    """Delete an empty bucket; its open uploads and its documents go with it."""
    with locked(bucket_id) as bucket:
        if not _is_empty(bucket_id):
            raise BucketNotEmpty(bucket_name=bucket.name)
        if (namespace := directory.joined()) is not None:
            namespace.bucket_deleting(bucket)
        try:
            with transaction.atomic():
                bucket.delete()
        except IntegrityError:
            # A rule below (objects) found what the question above did not.
            raise BucketNotEmpty(bucket_name=bucket.name) from None
        audit.record(actor, "bucket.delete", bucket.name, tenant_id=bucket.tenant_id)


def set_versioning(bucket_id: UUID, status: str, *, actor: str = "") -> None:
    """Enable or suspend versioning; there is no way back to neither."""
    if status not in (ENABLED, SUSPENDED):
        raise IllegalVersioningConfigurationException()
    with locked(bucket_id) as bucket:
        if bucket.object_lock and status != ENABLED:
            raise InvalidBucketState(
                "An Object Lock configuration is present on this bucket, so the versioning state "
                "cannot be changed.",
                bucket_name=bucket.name,
            )
        if status != ENABLED and BucketView.of(bucket).plan.has_mfa_delete:
            raise InvalidBucketState(
                "Turn off MFA Delete before suspending versioning.", bucket_name=bucket.name
            )
        rules = BucketDocument.objects.filter(bucket=bucket, kind="replication")
        if status != ENABLED and rules.exists():
            raise InvalidBucketState(
                "Remove the bucket's replication rules before suspending versioning.",
                bucket_name=bucket.name,
            )
        if status != ENABLED and (namespace := directory.joined()) is not None:
            namespace.versioning_suspending(bucket)
        if bucket.versioning != status:
            bucket.versioning = status
            bucket.save(update_fields=["versioning"])
            audit.record(
                actor, "bucket.versioning", bucket.name, tenant_id=bucket.tenant_id, status=status
            )
        if status == ENABLED:
            for segments in _segment_buckets(bucket):
                set_versioning(segments.id, ENABLED, actor=actor)


def set_object_lock(bucket_id: UUID, default: DefaultRetention | None, *, actor: str = "") -> None:
    """Enable object lock, which cannot be undone, and replace the default retention."""
    with locked(bucket_id) as bucket:
        if bucket.versioning != ENABLED:
            raise InvalidBucketState(
                "Object lock needs versioning. Enable it first.", bucket_name=bucket.name
            )
        if not bucket.object_lock:
            bucket.object_lock = True
            bucket.save(update_fields=["object_lock"])
            audit.record(actor, "bucket.object_lock", bucket.name, tenant_id=bucket.tenant_id)
        for segments in _segment_buckets(bucket):
            own = _document(segments, DefaultRetention.KIND)
            if own in (None, _document(bucket, DefaultRetention.KIND)):
                set_versioning(segments.id, ENABLED, actor=actor)
                set_object_lock(segments.id, default, actor=actor)
        if default is None:
            delete_document(bucket_id, DefaultRetention.KIND, actor=actor)
        else:
            put_document(bucket_id, default.KIND, default.dumps(), actor=actor)


def set_durability(
    bucket_id: UUID, *, storage_policy: str | None = None, ack: str | None = None, actor: str = ""
) -> None:
    """How what is written from now on is kept; what is there stays as it is.

    The policy `default` makes the bucket follow the store's default, and any other ends that.
    `InvalidArgument` when there can be no such policy.
    """
    own = _own_policy(storage_policy)
    with locked(bucket_id) as bucket:
        if own:
            groups.require_open_to(policy(own).group, bucket.tenant_id)
            extra_drives.request(policy(own))
        for segments in _segment_buckets(bucket):
            if (segments.storage_policy, segments.ack) == (bucket.storage_policy, bucket.ack):
                set_durability(segments.id, storage_policy=storage_policy, ack=ack, actor=actor)
        wanted = storage_policy and (own or _default_for(bucket.tenant_id))
        settings = {"storage_policy": wanted, "ack": ack}
        changed = {name: value for name, value in settings.items() if value}
        for name, value in changed.items():
            setattr(bucket, name, value)
        if storage_policy:
            bucket.follows_default = not own
            bucket.policy_changed = None if own else clock.now()
            if not own:
                enqueue(DEFAULT_POLICY, detail={"full": True})
        bucket.save(update_fields=[*changed, "follows_default", "policy_changed"])
        audit.record(actor, "bucket.durability", bucket.name, tenant_id=bucket.tenant_id, **changed)


def set_limits(bucket_id: UUID, changes: limits.Changes, *, actor: str = "") -> Bucket:
    """Change the given quotas and rate limit. A quota below the usage only stops growth."""
    with locked(bucket_id) as bucket:
        limits.save(bucket, changes, actor, "bucket.limits", bucket.name, bucket.tenant_id)
        return bucket


def configure(
    bucket_id: UUID, document: Document, *, actor: str = "", is_imported: bool = False
) -> None:
    """Set one part of the configuration, unless it conflicts with the others.

    An imported policy may name principals that do not exist here.
    """
    if document.KIND in ENFORCED_DOCUMENTS:
        upgrades.require_on_all_hosts(document.KIND, "does not enforce this setting")
    with locked(bucket_id) as bucket:
        BucketView.of(bucket).configuration.check(document)
        if isinstance(document, MfaDelete):
            if bucket.versioning != ENABLED:
                raise InvalidBucketState("MFA Delete needs versioning. Enable it first.")
            for segments in _segment_buckets(bucket):
                BucketView.of(segments).configuration.check(document)
                set_versioning(segments.id, ENABLED, actor=actor)
        if isinstance(document, BucketPolicy):
            principals.check(bucket_id, document, may_be_unknown=is_imported)
        if isinstance(document, BucketEncryption) and document.key_id is not None:
            from objstore_core.kms import control as kms  # noqa: PLC0415  few commands need it

            kms.require_usable(document.key_id, bucket.tenant_id)
        put_document(bucket_id, document.KIND, document.dumps(), actor=actor)
        if isinstance(document, Acl):
            # Whoever makes a bucket private through S3 must not leave it open through Swift.
            delete_document(bucket_id, ContainerAcl.KIND, actor=actor)


def put_document(bucket_id: UUID, kind: str, body: str, *, actor: str = "") -> None:
    """Keep `body` as the bucket's document of that kind."""
    assert kind in DOCUMENT_KINDS, kind
    with locked(bucket_id) as bucket:
        for segments in _with_copied_encryption(bucket, kind):
            put_document(segments.id, kind, body, actor=actor)
        if (namespace := directory.joined()) is not None:
            namespace.document_changing(bucket, kind)
        BucketDocument.objects.update_or_create(
            bucket=bucket, kind=kind, defaults={"body": body, "changed": Now()}
        )
        audit.record(
            actor, "bucket.document.put", bucket.name, tenant_id=bucket.tenant_id, kind=kind
        )


def change_document(
    bucket_id: UUID, kind: str, change: Callable[[str | None], str], *, actor: str = ""
) -> None:
    """Keep what `change` makes of the bucket's document of that kind; nobody comes between."""
    with locked(bucket_id) as bucket:
        kept = BucketDocument.objects.filter(bucket=bucket, kind=kind).first()
        put_document(bucket_id, kind, change(kept.body if kept else None), actor=actor)


def delete_document(bucket_id: UUID, kind: str, *, actor: str = "") -> None:
    """Forget the bucket's document of that kind, if there is one."""
    assert kind in DOCUMENT_KINDS, kind
    with locked(bucket_id) as bucket:
        for segments in _with_copied_encryption(bucket, kind):
            delete_document(segments.id, kind, actor=actor)
        if (namespace := directory.joined()) is not None:
            namespace.document_changing(bucket, kind)
        number, _ = BucketDocument.objects.filter(bucket=bucket, kind=kind).delete()
        if not number:  # a rebuild would bring back one that a lost page hides
            statements.rows("SELECT refuse_outdated('bucket', bucket_is_outdated(%s))", bucket_id)
        lifts_default = kind == PublicAccessBlock.KIND and bucket.legacy_acls
        if lifts_default:
            bucket.legacy_acls = False
            bucket.save()
        if number or lifts_default:
            audit.record(
                actor, "bucket.document.delete", bucket.name, tenant_id=bucket.tenant_id, kind=kind
            )


def get(name: str) -> BucketView:
    """The bucket of that name. A copy of another cell's bucket counts as missing."""
    view = BucketView.of(_fetch(name=name))
    if view.role in directory.COPIES:
        raise NoSuchBucket(bucket_name=name)
    return view


def list_for(tenant_id: UUID, prefix: str, after: str, limit: int) -> list[BucketEntry]:
    """A tenant's buckets by name: at most `limit`, those beginning with `prefix`, past `after`."""
    found = directory.listed().filter(tenant_id=tenant_id).order_by("name")
    if prefix:
        found = found.filter(name__startswith=prefix)
    if after:
        found = found.filter(name__gt=after)
    return [
        BucketEntry(name=name, region=region, created=created)
        for name, region, created in found.values_list("name", "region", "created")[:limit]
    ]


@contextmanager
def locked(bucket_id: UUID, *, in_any_role: bool = False) -> Iterator[Bucket]:
    """The row, in a transaction that holds the bucket's lock exclusively; the lock comes first.

    In a namespace, only a writable home may be changed, unless `in_any_role` is set.
    """
    with transaction.atomic():
        with connection.cursor() as cursor:
            cursor.execute(_LOCK, {"id": bucket_id})
        # Not before the lock: a statement sees what was committed when it began.
        bucket = Bucket.objects.filter(pk=bucket_id).first()
        if bucket is None:
            raise NoSuchBucket()
        if not in_any_role and bucket.documents.filter(kind=directory.ROLE).exists():
            raise directory.unavailable(bucket.name)
        if not in_any_role:
            directory.require_lease(bucket)
        yield bucket


def storage_columns(tenant_id: UUID, storage_policy: str) -> dict[str, object]:
    """How this cell would store a bucket of that policy; `InvalidArgument` if it cannot."""
    if own := _own_policy(storage_policy):
        groups.require_open_to(policy(own).group, tenant_id)
        extra_drives.request(policy(own))
    return {"storage_policy": own or _default_for(tenant_id), "follows_default": not own}


def _segment_buckets(bucket: Bucket) -> list[Bucket]:
    """The Swift segment containers to which a change of this bucket is passed on."""
    ids = [row[0] for row in statements.rows("SELECT id FROM segment_buckets(%s)", bucket.id)]
    return list(Bucket.objects.filter(id__in=ids).exclude(documents__kind=directory.ROLE))


def _with_copied_encryption(bucket: Bucket, kind: str) -> list[Bucket]:
    """A segment container starts with a copy of the default encryption, which must not go stale."""
    if kind != BucketEncryption.KIND or (body := _document(bucket, kind)) is None:
        return []
    return [one for one in _segment_buckets(bucket) if _document(one, kind) == body]


def _document(bucket: Bucket, kind: str) -> str | None:
    return bucket.documents.filter(kind=kind).values_list("body", flat=True).first()


def _container_name_if_taken(tenant_id: UUID, name: str) -> str | None:
    """Another name in the Swift API, if one of the tenant's containers has the bucket's name."""
    is_taken = directory.listed().filter(tenant_id=tenant_id, container_name=name).exists()
    return f"{name}_{random_hex(8)}" if is_taken else None


def _default_for(tenant_id: UUID) -> str:
    """The store's default, unless the tenant is pinned to too few drives to write under it."""
    default = policy(default_policy.current())
    group = Tenant.objects.filter(pk=tenant_id).values_list("drive_group", flat=True).first()
    count = groups.size(group) if group else 0
    return for_drive_count(count).name if 0 < count < default.copies_fast else default.name


def _own_policy(text: str | None) -> str | None:
    """The policy's normal name; None if there is none or it stands for the default."""
    if not text or text.strip().lower() == FOLLOW_DEFAULT:
        return None
    groups.existing(policy(text).group)
    return policy(text).name


def _existing(
    tenant_id: UUID, name: str, settings: Mapping[str, object], documents: Mapping[str, str]
) -> BucketView:
    view = BucketView.of(_fetch(name=name))
    if view.tenant_id != tenant_id:
        raise BucketAlreadyExists(bucket_name=name)
    if view.role == directory.STANDBY:
        raise BucketAlreadyOwnedByYou(f"Your bucket {name} is in another cell.", bucket_name=name)
    if view.role == directory.ORPHANED:
        raise InvalidBucketState(
            f"This cell has a closed bucket {name}, which an operator must resolve first.",
            bucket_name=name,
        )
    if view.role in directory.COPIES:
        raise directory.unavailable(name)
    same = all(getattr(view, setting) == wanted for setting, wanted in settings.items()) and all(
        view.documents.get(kind) == body for kind, body in documents.items()
    )
    if not same:
        raise BucketAlreadyOwnedByYou(bucket_name=name)
    return view


def _fetch(**where: object) -> Bucket:
    found = (
        Bucket.objects.select_related("tenant")
        .prefetch_related("documents")
        .filter(**where)
        .first()
    )
    if found is None:
        raise NoSuchBucket(bucket_name=where.get("name"))
    return found


def _check_number(tenant_id: UUID) -> None:
    most = config().limits.buckets
    if Bucket.objects.filter(tenant_id=tenant_id).count() > most:
        raise TooManyBuckets()


def _is_empty(bucket_id: UUID) -> bool:
    # `bucket_is_empty` is the objects floor's answer, given in SQL: a call down, a rule from above.
    with connection.cursor() as cursor:
        cursor.execute("SELECT bucket_is_empty(%s)", [bucket_id])
        (empty,) = cursor.fetchone()
    return bool(empty)
