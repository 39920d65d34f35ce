"""Brings this cell's buckets in line with the directory's entries.

It opens a copy that has become the home, closes a home that has been replaced, and finishes what
a crash has left between the directory and this cell.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection
from functools import partial
from uuid import UUID

from django.db.models import Exists, OuterRef, QuerySet, Subquery

from buckets.directory import CONFLICT, FENCED, ORPHANED, ROLE
from buckets.models import ENABLED, Bucket, BucketDocument, NamespaceEntry
from objstore_core.base.errors import StoreError
from objstore_core.django_helpers import statements
from objstore_features.namespace import membership
from objstore_features.namespace.directory import claims, propagation, terms
from objstore_features.namespace.failover import leases
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.mirror import roles, settings
from objstore_features.namespace.models import Holding, Mirror
from objstore_features.namespace.transport.calls import operation

log = logging.getLogger("objstore_namespace.reconcile")

# A worker of 0.3.0 records no deadline for its fence.
_EXPIRED_FENCES = """
SELECT d.bucket_id, d.revision FROM namespace_mirror m
JOIN bucket_document d ON d.bucket_id = m.bucket_id AND d.kind = 'cell_role' AND d.body = 'fenced'
GROUP BY d.id HAVING now() > CASE WHEN max(m.fenced_until) > d.changed THEN max(m.fenced_until)
                                  ELSE d.changed + interval '12 seconds' END
"""
# Homes here, with an entry that names another cell since.
_REPLACED = """
SELECT e.* FROM bucket b JOIN namespace_bucket e ON e.name = b.name AND e.id = b.id
LEFT JOIN bucket_document d ON d.bucket_id = b.id AND d.kind = 'cell_role'
LEFT JOIN namespace_holding h ON h.bucket_id = b.id
WHERE coalesce(d.body, '') IN ('', 'fenced') AND e.cell <> %(cell)s
  AND e.epoch > coalesce(h.epoch, 0)
  AND (%(names)s::text[] IS NULL OR b.name = ANY (%(names)s))
"""
# Buckets that this cell takes for its own, with an entry that is missing or says otherwise.
_UNREGISTERED = """
SELECT b.name, b.id FROM bucket b
LEFT JOIN bucket_document d ON d.bucket_id = b.id AND d.kind = 'cell_role'
LEFT JOIN namespace_holding h ON h.bucket_id = b.id
LEFT JOIN namespace_bucket e ON e.name = b.name
WHERE coalesce(d.body, '') IN ('', 'fenced', 'conflict')
  AND (e.id IS DISTINCT FROM b.id OR e.epoch < coalesce(h.epoch, 0))
"""
# Entries of this cell that no creation or deletion is still working on.
_UNSETTLED = """
SELECT e.name, e.id FROM namespace_bucket e WHERE e.cell = %s
  AND e.changed < now() - interval '10 seconds'
  AND (e.state <> 'active' OR e.standby = '' AND NOT EXISTS (SELECT FROM bucket WHERE id = e.id)
                           AND EXISTS (SELECT FROM namespace_tombstone WHERE id = e.id))
"""


def follow_homes(here: Membership, names: Collection[str] | None = None) -> None:
    """For the given buckets, or all: act on an entry with a newer epoch than this cell's copy."""
    if names is not None and not names:
        return
    close_replaced(here, names)
    for name, bucket_id in _deleted_elsewhere(names):
        _attempt(name, partial(_close_deleted, name, bucket_id))
    if (entries := list(unopened(here, names))) and terms.check_history(here):
        for entry in entries:
            _attempt(entry.name, partial(_open, here, entry))


def close_replaced(here: Membership, names: Collection[str] | None = None) -> None:
    for entry in _replaced(here, names):
        _attempt(entry.name, partial(_close, here, entry))


def unopened(here: Membership, names: Collection[str] | None = None) -> QuerySet[NamespaceEntry]:
    """The entries that have made a copy in this cell the home."""
    held = Holding.objects.filter(pk=OuterRef("id")).values("epoch")
    entries = NamespaceEntry.objects.filter(cell=here.cell, id__in=Holding.objects.values("pk"))
    if names is not None:
        entries = entries.filter(name__in=names)
    return entries.filter(epoch__gt=Subquery(held))


def is_in_step(here: Membership) -> bool:
    """Whether the directory's entries say of every home here that it is one."""
    return not _replaced(here, None) and not any(
        roles.role_of(bucket_id) != CONFLICT for _, bucket_id in statements.rows(_UNREGISTERED)
    )


@operation
def close_home(bucket_id: UUID, cell: str, epoch: int) -> bool:
    """That cell is about to open its copy. Returns whether this one accepts no more writes."""
    if (bucket := Bucket.objects.filter(pk=bucket_id).first()) is None:
        return True
    here = membership.require()
    if roles.role_of(bucket.id) in (roles.HOME, FENCED):
        _close(here, NamespaceEntry(id=bucket.id, cell=cell, epoch=epoch, failed_from=here.cell))
    return roles.role_of(bucket.id) not in (roles.HOME, FENCED)


@operation
def announce_homes(names: list[str] | None) -> list[str]:
    """At the directory, after homes have changed. Returns the cells that do not know it yet."""
    follow_homes(membership.require(), names)
    return propagation.propagate()


def lift_expired_fences() -> None:
    for bucket_id, fence in statements.rows(_EXPIRED_FENCES):
        roles.lift_fence(bucket_id, fence)


def settle_names(here: Membership) -> None:
    """Needs the directory."""
    if here.is_rejoining:
        return
    for name, bucket_id in statements.rows(_UNSETTLED, here.cell):
        claims.settle(name, bucket_id)
    for name, bucket_id in statements.rows(_UNREGISTERED):
        _attempt(name, partial(_register, name, bucket_id))


def resume_settings() -> None:
    """An operator may have added what a new home lacked for some of its settings."""
    waiting = Holding.objects.exclude(dormant={})
    copies = BucketDocument.objects.filter(kind=ROLE).values("bucket_id")
    for bucket_id in waiting.exclude(pk__in=copies).values_list("pk", flat=True):
        with roles.locked(bucket_id) as (bucket, role):
            if role == roles.HOME:
                settings.resume(bucket)


def _replaced(here: Membership, names: Collection[str] | None) -> list[NamespaceEntry]:
    wanted = {"cell": here.cell, "names": None if names is None else list(names)}
    return list(NamespaceEntry.objects.raw(_REPLACED, wanted))


def _deleted_elsewhere(names: Collection[str] | None) -> list[tuple[str, UUID]]:
    """Homes without an entry that had a standby: they failed over, and were deleted there."""
    mirrors = Mirror.objects.filter(purpose=Mirror.Purpose.STANDBY).exclude(peer_incarnation="")
    mirrors = mirrors if names is None else mirrors.filter(bucket_name__in=names)
    unlisted = mirrors.filter(~Exists(NamespaceEntry.objects.filter(id=OuterRef("bucket_id"))))
    return list(unlisted.values_list("bucket_name", "bucket_id"))


def _close_deleted(name: str, bucket_id: UUID) -> None:
    if not claims.is_listed(name, bucket_id):
        roles.orphan(bucket_id)


def _open(here: Membership, entry: NamespaceEntry) -> None:
    holding = Holding.objects.get(pk=entry.id)
    with leases.fence_held(holding.home):
        if holding.went_back or leases.may_open(here, holding, entry.epoch):
            roles.activate(entry)


def _close(here: Membership, entry: NamespaceEntry) -> None:
    """A merge is safe only if the home has a tombstone for whatever was deleted from this copy."""
    is_versioned = Bucket.objects.filter(pk=entry.id, versioning=ENABLED).exists()
    has_holding = Holding.objects.filter(pk=entry.id).exists()
    if has_holding and (is_versioned or entry.failed_from == here.cell):
        roles.diverge(entry)
    else:
        roles.orphan(entry.id)


def _register(name: str, bucket_id: UUID) -> None:
    if _deleted_elsewhere([name]):
        _close_deleted(name, bucket_id)
    if roles.role_of(bucket_id) == ORPHANED:
        return
    entry = claims.settle(name, None)
    is_taken = entry is not None and entry["id"] != str(bucket_id)
    with roles.locked(bucket_id) as (bucket, role):
        if is_taken and role == roles.HOME and bucket.name == name:
            log.error("Another cell holds the name of a bucket", extra={"bucket": name})
            roles.set_role(bucket, CONFLICT)
        elif entry is not None and not is_taken and role == CONFLICT:
            roles.set_role(bucket, roles.HOME)


def _attempt(name: str, work: Callable[[], None]) -> None:
    """One bucket's trouble must not hold up the others."""
    try:
        work()
    except StoreError as error:
        log.warning("Bucket is not reconciled yet", extra={"bucket": name, "why": str(error)})
