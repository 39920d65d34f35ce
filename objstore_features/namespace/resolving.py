"""Buckets that this cell has lost, closed copies that nobody needs, and an operator's ways out."""

from __future__ import annotations

from contextlib import suppress
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from buckets import directory
from buckets.models import Bucket, BucketDocument, NamespaceEntry
from objstore_core.base.errors import (
    BucketAlreadyExists,
    InvalidBucketState,
    NoSuchBucket,
    StoreError,
)
from objstore_core.base.names import check_bucket_name
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from objstore_features.namespace import membership, notices, reconcile
from objstore_features.namespace.directory import claims, names
from objstore_features.namespace.failover import plan
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.mirror import roles, settings
from objstore_features.namespace.models import Holding, Mirror, Notice, PendingItem, Tombstone
from objstore_features.namespace.notices import Kind
from objstore_features.namespace.transport import calls

# A deleted bucket's standby is removed within this time, if its home is there to ask for that.
_UNLISTED_FOR = timedelta(minutes=1)
_RESOLVE = "objstore namespace resolve"
_LOCKED = """
SELECT key FROM version WHERE same(bucket_id, %(bucket)s)
  AND (lock_hold OR retention_holds(lock_until))
   AND (%(only)s::uuid[] IS NULL OR id = ANY (%(only)s)) LIMIT 1
"""


def find_losses(here: Membership) -> None:
    """Take back from their standbys the buckets that this cell lost, and name the others."""
    unlisted = ~Q(pk__in=NamespaceEntry.objects.values("id"))
    Holding.objects.filter(unlisted, unlisted_since=None).update(unlisted_since=Now())
    Holding.objects.exclude(unlisted).exclude(unlisted_since=None).update(unlisted_since=None)
    if here.is_rejoining:
        return
    lost = list(_lost(here))
    Notice.objects.filter(kind=Kind.LOST).exclude(subject__in=[one.name for one in lost]).delete()
    for entry in lost:
        if not (entry.standby and _fail_over(here, entry)):
            notices.add(Kind.LOST, entry.name, _describe_loss(here, entry))
    for name in Notice.objects.filter(kind=Kind.TAKING_BACK).values_list("subject", flat=True):
        _take_back(here, name)


def closed_copies() -> QuerySet[BucketDocument]:
    """The roles of the copies that only an operator can open or remove."""
    unlisted = Holding.objects.filter(unlisted_since__lt=Now() - _UNLISTED_FOR).values("pk")
    is_closed = Q(body__in=(directory.CONFLICT, directory.ORPHANED)) | Q(bucket_id__in=unlisted)
    return BucketDocument.objects.filter(is_closed, kind=directory.ROLE).select_related("bucket")


def describe_closed(role: BucketDocument) -> str:
    name = role.bucket.name
    if role.body == directory.CONFLICT:
        return (
            f"Another cell holds the name {name}, so this cell's bucket is closed. Rename it with"
            f" `{_RESOLVE}`."
        )
    if entry := NamespaceEntry.objects.filter(id=role.bucket_id).first():
        return (
            f"The bucket {name} has moved to {entry.cell}, and this cell's earlier copy is closed."
            f" Use `{_RESOLVE} {name}` with --merge or --discard."
        )
    return (
        f"The bucket {name} was deleted, and this cell's copy is closed. Use `{_RESOLVE} {name}`"
        " with --open, --rename or --discard."
    )


def open_copy(name: str, actor: str) -> None:
    """Open what this cell has of a bucket whose home it is, or whose name is free."""
    here = membership.require()
    entry = reconcile.unopened(here, [name]).first()
    if entry is None:
        rename(name, name, actor)
        return
    Holding.objects.filter(pk=entry.id).update(went_back=False)
    Mirror.objects.filter(bucket_id=entry.id, state=Mirror.State.REMOVING).delete()
    reconcile.follow_homes(here, [name])
    if roles.role_of(entry.id) != roles.HOME:
        raise InvalidBucketState(f"{name} opens once another cell answers this one.")
    notices.remove(Kind.LOST, name)
    audit.record(actor, "bucket.open", name, tenant_id=entry.tenant_id)


def rename(name: str, new_name: str, actor: str) -> None:
    """Open a closed copy that the directory does not list, as a bucket of its own."""
    check_bucket_name(new_name)
    with transaction.atomic(), roles.locked(_find(name).id) as (bucket, role):
        _require_unlisted(bucket, role)
        if Bucket.objects.filter(name=new_name).exclude(pk=bucket.pk).exists():
            raise BucketAlreadyExists(bucket_name=new_name)
        if new_name != name:
            bucket.name, bucket.container_name = new_name, None
            bucket.save(update_fields=["name", "container_name"])
        own = Mirror.objects.filter(bucket_id=bucket.id)
        if role != directory.CONFLICT:
            own.delete()
        own.update(bucket_name=new_name)
        Tombstone.objects.filter(pk=bucket.id).delete()
        roles.set_role(bucket, roles.HOME)
        holdings = Holding.objects.filter(pk=bucket.id)
        if holdings.update(ticket=None, went_back=False, lacks="", leased=""):
            settings.resume(bucket)
            holdings.update(home_settings=None)
        claims.claim(bucket)
        audit.record(actor, "bucket.rename", new_name, tenant_id=bucket.tenant_id, former=name)


def merge(name: str, actor: str) -> None:
    """Send an earlier copy's versions to the bucket's home, also those that were deleted since."""
    with roles.locked(_find(name).id) as (bucket, role):
        entry = NamespaceEntry.objects.filter(id=bucket.id).first()
        if role != directory.ORPHANED or entry is None or entry.cell == membership.require().cell:
            raise InvalidBucketState(f"This cell has no closed copy of {name} that has a home.")
        # Another cell's copy of a deleted bucket may have been opened at this copy's own epoch.
        Holding.objects.filter(pk=bucket.id, epoch__gte=entry.epoch).update(epoch=entry.epoch - 1)
        roles.diverge(entry)
        audit.record(actor, "bucket.merge", name, tenant_id=bucket.tenant_id)


def discard(name: str, actor: str) -> None:
    """Remove a closed copy, or free the name of a bucket that this cell has lost."""
    here = membership.require()
    lost = _lost(here).filter(name=name).first()
    if lost is not None and lost.standby:
        raise InvalidBucketState(
            f"{name} has a standby. Run `objstore namespace failover {here.cell} --bucket {name}`."
        )
    if lost is None or Bucket.objects.filter(pk=lost.id).exists():
        _remove(_find(name), is_lost=lost is not None)
    if lost is not None:
        absent = {"name": name, "cell": here.cell, "bucket": None, "absent_id": lost.id}
        calls.call_directory(here, names.settle_name, calls.TIMEOUT_S, **absent)
        notices.remove(Kind.LOST, name)
    audit.record(actor, "bucket.discard", name)


def _remove(bucket: Bucket, *, is_lost: bool) -> None:
    with roles.locked(bucket.id) as (bucket, role):
        unsendable = _unsendable(bucket) if role == directory.DIVERGED else None
        if role != directory.ORPHANED and not is_lost and not unsendable:
            _require_unlisted(bucket, role)
        if locked := statements.one(_LOCKED, bucket=bucket.id, only=unsendable):
            raise InvalidBucketState(
                f"{locked!r} is locked, so this copy cannot be discarded. Open or merge it."
            )
        Mirror.objects.filter(bucket_id=bucket.id).delete()
        roles.set_role(bucket, directory.ORPHANED)
    while not roles.remove_some(bucket.id, (directory.ORPHANED,)):
        pass


def _unsendable(bucket: Bucket) -> list[UUID] | None:
    """What a merge has failed to send, if it has sent everything else."""
    merges = Mirror.objects.filter(bucket_id=bucket.id, purpose=Mirror.Purpose.MERGE)
    left = PendingItem.objects.filter(mirror__in=merges.filter(scan__isnull=True))
    left = left.exclude(kind=PendingItem.SETTINGS)
    elsewhere = NamespaceEntry.objects.filter(id=bucket.id).exclude(cell=membership.require().cell)
    if left.filter(last_error="").exists() or not elsewhere.exists():
        return None
    return list(left.values_list("item_id", flat=True)) or None


def _find(name: str) -> Bucket:
    if "\0" in name or (found := Bucket.objects.filter(name=name).first()) is None:
        raise NoSuchBucket(f"This cell has no bucket {name[:64]}.")
    return found


def _require_unlisted(bucket: Bucket, role: str) -> None:
    if role not in directory.COPIES or NamespaceEntry.objects.filter(id=bucket.id).exists():
        if role == directory.ORPHANED:
            raise InvalidBucketState(f"{bucket} has a home elsewhere. Use --merge or --discard.")
        if role == directory.DIVERGED:
            raise InvalidBucketState(f"This copy of {bucket} is still being merged into its home.")
        raise InvalidBucketState(f"The name {bucket} is not in conflict.")


def _lost(here: Membership) -> QuerySet[NamespaceEntry]:
    """The entries of this cell of which it has nothing, or a copy that may lack a part."""
    own = NamespaceEntry.objects.filter(cell=here.cell, state=NamespaceEntry.State.ACTIVE)
    is_absent = ~Exists(Bucket.objects.filter(pk=OuterRef("id")))
    is_deleted = Exists(Tombstone.objects.filter(pk=OuterRef("id")))
    removing = Mirror.objects.filter(state=Mirror.State.REMOVING).values("bucket_id")
    doubtful = Holding.objects.filter(Q(went_back=True) | Q(pk__in=removing)).values("pk")
    partial = reconcile.unopened(here).filter(id__in=doubtful).values("id")
    return own.filter(Q(is_absent, ~is_deleted) | Q(id__in=partial))


def _describe_loss(here: Membership, entry: NamespaceEntry) -> str:
    name = entry.name
    other = f"`objstore namespace failover {here.cell} --bucket {name}` opens another cell's copy"
    if Bucket.objects.filter(pk=entry.id).exists():
        return (
            f"This cell is the home of {name}, but may have only a part of it, so it is closed."
            f" {other}, and `{_RESOLVE} {name} --open` this one."
        )
    return (
        f"This cell has lost the bucket {name}. {other}, if there is one. Otherwise restore this"
        f" cell to a later time, or free the name with `{_RESOLVE} {name} --discard`."
    )


def _fail_over(here: Membership, entry: NamespaceEntry) -> bool:
    """To the standby, which serves the bucket until this cell has been filled again."""
    name = entry.name
    text = f"This cell had lost {name}, and is taking it back from its standby in {entry.standby}."
    with suppress(StoreError):
        named = {"cell": here.cell, "actor": "system", "buckets": [name]}
        if calls.call_directory(here, plan.fail_over_buckets, calls.TIMEOUT_S, **named)["buckets"]:
            notices.add(Kind.TAKING_BACK, name, text)
            calls.call_directory(here, reconcile.announce_homes, names=[name])
            return True
    return False


def _take_back(here: Membership, name: str) -> None:
    entry = NamespaceEntry.objects.filter(name=name, failed_from=here.cell).first()
    if entry is None:
        notices.remove(Kind.TAKING_BACK, name)
    elif entry.standby == here.cell:
        with suppress(StoreError):
            arguments = {"name": name, "to": here.cell, "actor": "system", "ignore_ties": True}
            calls.call(here, entry.cell, "move_bucket", **arguments)
