"""Where the segments of a manifest may be, so that what its bucket demands holds for their bytes.

A bucket's quota, denials, MFA Delete and audit trail bind only itself and its segment containers.
"""

from __future__ import annotations

from collections.abc import Iterable

from buckets.configuration.audit import BucketAudit
from buckets.configuration.encryption import BucketEncryption
from buckets.configuration.mfa_delete import MfaDelete
from buckets.manifest_bucket import ManifestBucket
from buckets.values import BucketView
from objects.metadata.found import Question
from objects.services.large_objects import segments
from objects.store import Store
from objects.values.segment_containers import SEGMENTS_SUFFIXES
from objstore_core.base.errors import InvalidRequest, NoSuchBucket

# A denial of one of these would not hold for segments elsewhere.
_DATA_ACTIONS = (
    "s3:GetObject",
    "s3:GetObjectVersion",
    "s3:PutObject",
    "s3:DeleteObject",
    "s3:DeleteObjectVersion",
)


def is_bound_by(holder: BucketView, bucket: BucketView | ManifestBucket) -> bool:
    """Whether `holder` is that bucket or one of its segment containers."""
    parent = holder.manifest_bucket
    return holder.id == bucket.id or (parent is not None and parent.id == bucket.id)


def has_demands(bucket: BucketView) -> bool:
    """Whether `check` can refuse a manifest in this bucket."""
    return bool(_binding(bucket)) or bucket.configuration.get(BucketEncryption) is not None


async def check(store: Store, bucket: BucketView, containers: Iterable[str]) -> None:
    """Refuse a manifest in `bucket` whose segments would escape one of its demands."""
    if not has_demands(bucket):
        return
    for container in sorted(set(containers)):
        holder = await _holder(store, bucket, container)
        if holder is None and await _will_be_bound(store, bucket, container):
            continue
        for demanding, demand in _binding(bucket):
            if holder is None or not is_bound_by(holder, demanding):
                raise _refusal(demand, container)
        if bucket.configuration.get(BucketEncryption) and not (
            holder and holder.configuration.get(BucketEncryption)
        ):
            raise _refusal("default encryption", container)


def _binding(bucket: BucketView) -> list[tuple[BucketView | ManifestBucket, str]]:
    found: list[tuple[BucketView | ManifestBucket, str]] = []
    for one in (bucket, bucket.manifest_bucket):
        if one is None:
            continue
        if one.has_own_quota:
            found.append((one, "quota"))
        elif MfaDelete.KIND in one.documents:
            found.append((one, "MFA Delete"))
        elif BucketAudit.KIND in one.documents:
            found.append((one, "audit trail"))
        elif (policy := one.configuration.policy) and any(
            not statement.decision.allowed
            for action in _DATA_ACTIONS
            for statement in policy.statements_for(action)
        ):
            found.append((one, "policy"))
    return found


async def _holder(store: Store, bucket: BucketView, container: str) -> BucketView | None:
    try:
        name = await segments.bucket_of(store, bucket.tenant_id, container)
    except NoSuchBucket:
        return None
    return (await store.look(Question(None, name))).bucket


async def _will_be_bound(store: Store, bucket: BucketView, container: str) -> bool:
    """Clients may write a dynamic manifest before they create its segment container."""
    if bucket.manifest_bucket is not None or not container.endswith(SEGMENTS_SUFFIXES):
        return False
    parent = await _holder(store, bucket, container[: -len(SEGMENTS_SUFFIXES[0])])
    return parent is not None and parent.id == bucket.id


def _refusal(demand: str, container: str) -> InvalidRequest:
    return InvalidRequest(
        f"The container's {demand} would not apply to segments in {container}. Put them in the"
        " manifest's container, or in the one whose name adds _segments to it."
    )
