"""Brings this cell's buckets in line with the directory's entries.

It opens a copy that has become the home, closes a home that has been replaced, and finishes what
a crash has left between the directory and this cell.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection
from datetime import timedelta
from functools import partial
from uuid import UUID

from django.db.models import OuterRef, Subquery

from buckets.directory import CONFLICT, FENCED, ROLE
from buckets.models import BucketDocument, NamespaceEntry
from objstore_core.base import clock
from objstore_core.base.errors import StoreError
from objstore_core.django_helpers import statements
from objstore_features.namespace import membership
from objstore_features.namespace.directory import claims, propagation
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.mirror import roles, settings
from objstore_features.namespace.models import Holding
from objstore_features.namespace.transport.calls import operation

log = logging.getLogger("objstore_namespace.reconcile")

# A fence that is older belongs to a worker that has died or hangs.
_FENCE_EXPIRY = timedelta(seconds=4.5)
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
  AND (e.state <> 'active' OR e.standby = '' AND NOT EXISTS (SELECT FROM bucket WHERE id = e.id))
"""


def follow_homes(here: Membership, names: Collection[str] | None = None) -> None:
    """For the given buckets, or all: act on an entry with a newer epoch than this cell's copy."""
    held = Holding.objects.filter(pk=OuterRef("id")).values("epoch")
    entries = NamespaceEntry.objects.filter(id__in=Holding.objects.values("pk"))
    if names is not None:
        entries = entries.filter(name__in=names)
    for entry in entries.filter(epoch__gt=Subquery(held)):
        if entry.cell == here.cell:
            _attempt(entry.name, partial(roles.activate, entry))
        elif roles.role_of(entry.id) in (roles.HOME, FENCED):
            _attempt(entry.name, partial(roles.diverge, entry))


@operation
def announce_homes(names: list[str] | None) -> list[str]:
    """At the directory, after homes have changed. Returns the cells that do not know it yet."""
    follow_homes(membership.require(), names)
    return propagation.propagate()


def lift_expired_fences() -> None:
    fences = BucketDocument.objects.filter(kind=ROLE, body=FENCED)
    held = fences.filter(bucket_id__in=Holding.objects.values("pk"))
    for bucket_id, fence in held.filter(changed__lt=clock.now() - _FENCE_EXPIRY).values_list(
        "bucket_id", "revision"
    ):
        roles.lift_fence(bucket_id, fence)


def settle_names(here: Membership) -> None:
    """Needs the directory."""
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


def _register(name: str, bucket_id: UUID) -> None:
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
