"""The last step of a cell that went back in time, once it has the newest copy of the directory."""

from __future__ import annotations

from django.db import transaction
from django.db.models import Q

from buckets import directory
from buckets.models import ENABLED, Bucket, NamespaceEntry
from objstore_core.tenants import audit
from objstore_features.namespace import membership, reconcile
from objstore_features.namespace.mirror import mirrors, roles
from objstore_features.namespace.models import Holding, Mirror, SyncState


@transaction.atomic
def finish() -> None:
    """A bucket that the directory no longer lists was deleted, and does not come back by itself."""
    unlisted = Bucket.objects.exclude(id__in=NamespaceEntry.objects.values("id"))
    for bucket_id in unlisted.values_list("id", flat=True):
        roles.orphan(bucket_id)
    reconcile.close_replaced(here := membership.require())
    cell = here.cell
    own = NamespaceEntry.objects.filter(cell=cell, id__in=directory.at_home().values("id"))
    for entry in own.filter(~Q(standby="") | Q(epoch__gt=0)):
        _follow(entry)
    SyncState.objects.update(is_rejoining=False)
    audit.record("system", "namespace.rejoin", cell)


def _follow(entry: NamespaceEntry) -> None:
    """A home may have forgotten its standby, or that it has been away and back since."""
    own = Mirror.objects.filter(bucket_id=entry.id)
    is_standby_known = not entry.standby or own.filter(cell=entry.standby).exists()
    if is_standby_known and mirrors.epoch_of(entry.id) >= entry.epoch:
        return
    with roles.locked(entry.id) as (bucket, _):
        Holding.objects.get_or_create(pk=entry.id)
        Holding.objects.filter(pk=entry.id, epoch__lt=entry.epoch).update(epoch=entry.epoch)
        for outdated in own.exclude(cell=entry.standby):
            mirrors.drop_other_copy(outdated)
        if entry.standby:
            Bucket.objects.filter(pk=entry.id).update(versioning=ENABLED)
            mirrors.start(
                bucket, entry.standby, Mirror.Purpose.STANDBY, keeps_copy=False, went_back=True
            )
