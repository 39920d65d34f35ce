"""Creating and ending the rows that say what this cell owes another."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.db import transaction

from buckets.models import Bucket
from objstore_core.jobs.catalogue import MIRROR
from objstore_core.jobs.enqueue import enqueue
from objstore_features.namespace.mirror import tracking
from objstore_features.namespace.models import Holding, Mirror

Purpose, State = Mirror.Purpose, Mirror.State


@transaction.atomic
def start(bucket: Bucket, cell: str, purpose: str, **fields: Any) -> Mirror:
    """A mirror to that cell which exists already keeps what it has recorded."""
    tracking.start()
    Holding.objects.get_or_create(bucket_id=bucket.id)
    fields |= {"purpose": purpose, "last_error": ""}
    new: dict[str, Any] = {"bucket_name": bucket.name, "scan": tracking.FROM_THE_START}
    new |= {"behind_since": bucket.created, "uses": {}} | fields
    mirror, _ = Mirror.objects.update_or_create(
        bucket_id=bucket.id,
        cell=cell,
        defaults={"state": State.COPYING} | fields,
        create_defaults=new,
    )
    enqueue(MIRROR, mirror.id)
    return mirror


def drop_other_copy(mirror: Mirror) -> None:
    Mirror.objects.filter(pk=mirror.pk).update(purpose=Purpose.DROP, keeps_copy=False)
    enqueue(MIRROR, mirror.id)


def standby_of(bucket_id: UUID) -> Mirror | None:
    """The mirror to the bucket's standby, also while the bucket is moving there."""
    own = Mirror.objects.filter(bucket_id=bucket_id)
    return own.filter(purpose=Purpose.STANDBY).first() or own.filter(keeps_copy=True).first()


def epoch_of(bucket_id: UUID) -> int:
    return Holding.objects.filter(pk=bucket_id).values_list("epoch", flat=True).first() or 0
