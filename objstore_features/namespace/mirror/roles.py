"""Changes of what this cell's copy of a bucket is. Each holds the bucket's lock exclusively, so a
write commits before it or is refused after it.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from uuid import UUID

from django.db.models.functions import Now

from buckets import control
from buckets.directory import DIVERGED, FENCED, FORMER, INCOMING, ORPHANED, ROLE, STANDBY
from buckets.models import ENABLED, Bucket, BucketDocument, NamespaceEntry
from objstore_core.base import clock, failpoints
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from objstore_features.namespace.mirror import lag, mirrors, settings
from objstore_features.namespace.models import Holding, Mirror

# The role of a writable home.
HOME = ""
REMOVE_AT_ONCE = 500
_CANDIDATES = (INCOMING, STANDBY, FORMER, DIVERGED)

ACTIVATING = failpoints.declare(
    "namespace.activating", point="move", doc="The directory names the new home, which is not open."
)


def role_of(bucket_id: UUID) -> str:
    roles = BucketDocument.objects.filter(bucket_id=bucket_id, kind=ROLE)
    return roles.values_list("body", flat=True).first() or HOME


@contextmanager
def locked(bucket_id: UUID) -> Iterator[tuple[Bucket, str]]:
    """The bucket and its role, in a transaction."""
    with control.locked(bucket_id, in_any_role=True) as bucket:
        yield bucket, role_of(bucket_id)


def set_role(bucket: Bucket, role: str) -> int:
    """Under the bucket's lock. Returns a number that no other change of role has."""
    roles = BucketDocument.objects.filter(bucket=bucket, kind=ROLE)
    if role == HOME:
        roles.delete()
        return 0
    roles.update_or_create(bucket=bucket, kind=ROLE, defaults={"body": role, "changed": Now()})
    return roles.values_list("revision", flat=True).get()


def lift_fence(bucket_id: UUID, fence: int) -> None:
    with locked(bucket_id) as (bucket, _):
        if has_fence(bucket_id, fence):
            set_role(bucket, HOME)


def has_fence(bucket_id: UUID, fence: int) -> bool:
    documents = BucketDocument.objects.filter(bucket_id=bucket_id, kind=ROLE)
    return documents.filter(body=FENCED, revision=fence).exists()


def activate(entry: NamespaceEntry) -> None:
    """Open a copy that the directory has made the home, unless it may have lost a part."""
    ACTIVATING.hit()
    with locked(entry.id) as (bucket, role):
        holding, own = Holding.objects.get(pk=bucket.id), Mirror.objects.filter(bucket_id=bucket.id)
        if role not in _CANDIDATES or holding.epoch >= entry.epoch:
            return
        if holding.went_back or own.filter(state=Mirror.State.REMOVING).exists():
            return
        holdings = Holding.objects.filter(pk=bucket.id)
        holdings.update(epoch=entry.epoch, ticket=None, lacks="", leased="")
        Bucket.objects.filter(pk=bucket.pk).update(region=entry.region)
        own.exclude(purpose=Mirror.Purpose.DROP).delete()
        set_role(bucket, HOME)
        settings.resume(bucket)
        holdings.update(home_settings=None)
        # The tenant's usage in this cell now includes the bucket.
        statements.changed(
            "DELETE FROM quota_bound WHERE id IN (%s, %s)", bucket.tenant_id, bucket.id
        )
        former = entry.failed_from or holding.home
        standby = entry.failed_from or holding.home_standby
        if standby == entry.cell:
            standby = holding.home
        if role == FORMER or bucket.versioning != ENABLED:
            standby = ""
        if standby:
            ignores_ties = (holding.home_settings or {}).get("ignores_ties") or False
            fields = {"ignores_ties": ignores_ties, "behind_since": clock.now()}
            mirrors.start(bucket, standby, Mirror.Purpose.STANDBY, **fields)
        if former != standby:
            mirrors.start(bucket, former, Mirror.Purpose.WATCH)
        about: dict[str, Any] = {"tenant_id": bucket.tenant_id, "former_home": former}
        audit.record("system", "bucket.activate", bucket.name, **about)


def diverge(entry: NamespaceEntry) -> None:
    """Close a home that the directory has replaced, and send the new one what it lacks."""
    with locked(entry.id) as (bucket, role):
        if role in (INCOMING, STANDBY) or mirrors.epoch_of(bucket.id) >= entry.epoch:
            return
        own = Mirror.objects.filter(bucket_id=bucket.id)
        since = lag.lacks_since(bucket.id)
        unsent = [since.get(one.id) or clock.now() for one in own] or [bucket.created]
        others = own.exclude(cell=entry.cell)
        others.exclude(purpose=Mirror.Purpose.MOVE).delete()
        for abandoned_move in others:
            mirrors.drop_other_copy(abandoned_move)
        own.update(leased="", went_back=False)
        mirrors.start(
            bucket, entry.cell, Mirror.Purpose.MERGE, keeps_copy=False, behind_since=min(unsent)
        )
        Holding.objects.filter(pk=bucket.id).update(epoch=entry.epoch, home=entry.cell)
        set_role(bucket, DIVERGED)
        settings.suspend(bucket)
        audit.record("system", "bucket.diverge", bucket.name, tenant_id=bucket.tenant_id)


def orphan(bucket_id: UUID) -> None:
    """Close a home whose bucket was deleted or has moved away. An operator decides about it."""
    with locked(bucket_id) as (bucket, role):
        # A restore sets the role, and leaves the rest to this.
        if role in (HOME, FENCED, ORPHANED):
            Holding.objects.get_or_create(pk=bucket_id)
            Mirror.objects.filter(bucket_id=bucket_id).delete()
            set_role(bucket, ORPHANED)
            settings.suspend(bucket)
            audit.record("system", "bucket.orphan", bucket.name, tenant_id=bucket.tenant_id)


def remove_some(bucket_id: UUID, roles: tuple[str, ...]) -> bool:
    """Remove a part of a copy that has one of these roles. Returns whether it is gone."""
    with locked(bucket_id) as (bucket, role):
        assert role in roles, role
        if statements.one("SELECT mirror_remove_some(%s, %s)", bucket_id, REMOVE_AT_ONCE):
            return False
        audit.record("system", "bucket.remove_copy", bucket.name, tenant_id=bucket.tenant_id)
        bucket.delete()
        Holding.objects.filter(pk=bucket_id).delete()
        return True
