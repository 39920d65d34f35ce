"""A tenant's usage and its buckets' quotas, for MinIO's admin API. These block."""

from __future__ import annotations

from buckets import control, directory
from buckets.models import Bucket
from objects.services.reports.usage import Totals, of_buckets
from objstore_core.base.errors import NoSuchBucket
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.minio import rights


def usage(actor: Actor, action: str) -> dict[str, Totals]:
    """What the tenant's buckets in this cell hold, by name. It needs the action `admin:ACTION`."""
    rights.require(actor, action)
    names = dict(directory.at_home().filter(tenant=actor.tenant).values_list("id", "name"))
    return {names[bucket_id]: totals for bucket_id, totals in of_buckets(names).items()}


def quota(actor: Actor, bucket: str) -> int | None:
    """The bucket's own quota in bytes."""
    rights.require(actor, "GetBucketQuota")
    return _own(actor, bucket).quota_bytes


def set_quota(actor: Actor, bucket: str, size_bytes: int | None) -> None:
    """Set or remove the bucket's own quota. The tenant's quota, which operators set, stays."""
    rights.require(actor, "SetBucketQuota")
    control.set_limits(_own(actor, bucket).id, {"quota_bytes": size_bytes}, actor=actor.name)


def _own(actor: Actor, name: str) -> Bucket:
    bucket = Bucket.objects.filter(name=name, tenant=actor.tenant).first()
    if bucket is None:
        raise NoSuchBucket(bucket_name=name)
    return bucket
