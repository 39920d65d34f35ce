"""Deleting a bucket together with everything in it."""

from __future__ import annotations

from time import monotonic

from buckets.configuration.replication import ReplicationConfiguration
from buckets.values import BucketView
from objects.access import authorization
from objects.access.parameters import DEFAULT_LIMIT
from objects.access.requester import Requester
from objects.engine.paging import versions_of
from objects.services import buckets
from objects.services.versions import delete
from objects.store import Store
from objstore_core.base.errors import InvalidBucketState, SlowDown, StoreError

# Clients give up on a silent request after a minute, and repeat one that gets a 503.
MAX_DURATION_S = 45


async def delete_with_contents(store: Store, who: Requester, name: str) -> None:
    """Each version is authorized like a DeleteObject, and the first refusal ends the work.

    `SlowDown` if the bucket is not empty after `MAX_DURATION_S`; another call continues.
    """
    until = monotonic() + MAX_DURATION_S
    bucket = await _authorize(store, who, name)
    # Without the request's own look-up, each page is authorized afresh.
    confined = Requester(who.credential, who.client, confined_to=bucket.id)
    while rows := (await versions_of(store, bucket, "", None, "", None, DEFAULT_LIMIT)).entries:
        if monotonic() > until:
            raise SlowDown("The bucket is partly emptied. Repeat the request to continue.")
        entries = [
            delete.Entry(key=key, version_id=version_id if bucket.versioning else None)
            for key, version_id, *_ in rows
        ]
        for outcome in await delete.delete_many(store, confined, name, entries):
            if isinstance(outcome, StoreError):
                raise outcome
        bucket = await _authorize(store, confined, name)
    await buckets.delete(store, confined, name)


async def _authorize(store: Store, who: Requester, name: str) -> BucketView:
    bucket = (await authorization.authorize(store, who, "ForceDeleteBucket", name)).bucket
    assert bucket is not None
    if bucket.plan.is_warehouse:
        raise InvalidBucketState("Turn off the bucket's Iceberg catalog first.", bucket_name=name)
    if bucket.plan.has_mfa_delete:
        raise InvalidBucketState("Turn off the bucket's MFA Delete first.", bucket_name=name)
    if bucket.object_lock or ReplicationConfiguration.KIND in bucket.documents:
        raise InvalidBucketState(
            "A bucket with object lock or replication rules cannot be deleted by force.",
            bucket_name=name,
        )
    return bucket
