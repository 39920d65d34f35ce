"""The principals of bucket policies: checked when saved, and rewritten when their ARNs change."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.db.models import QuerySet
from django.dispatch import receiver

from buckets.configuration.access import BucketPolicy
from buckets.models import BucketDocument
from objstore_core.base.errors import MalformedPolicy
from objstore_core.tenants import audit
from objstore_core.tenants.iam import principals


def check(bucket_id: UUID, policy: BucketPolicy, *, may_be_unknown: bool = False) -> None:
    """Refuse a policy that adds a principal who does not exist. Call it before writing any row."""
    # The lock comes first, so that the stored policy is not rewritten after it is read.
    principals.hold_arns()
    if may_be_unknown:
        return
    stored = _policies().filter(bucket_id=bucket_id).first()
    if name := principals.find_unknown(policy.text, stored.body if stored else None):
        raise MalformedPolicy(f"Invalid principal in policy: {name!r} does not exist.")


@receiver(principals.arn_changed)
def _rewrite(change: principals.ArnChange | principals.ArnChanges, **_: Any) -> None:
    # This does not take the buckets' locks, which whoever saves a policy holds while waiting for
    # `hold_arns`. Only the changed principal is affected, and its commits check its own revision.
    for row in _policies().select_related("bucket").filter(change.candidates("body")):
        text = change.apply(row.body)
        if text != row.body and _policies().filter(pk=row.pk).update(body=text):
            name, tenant_id = row.bucket.name, row.bucket.tenant_id
            audit.record(
                principals.ACTOR, "bucket.document.put", name, tenant_id=tenant_id, kind=row.kind
            )


def _policies() -> QuerySet[BucketDocument]:
    return BucketDocument.objects.filter(kind=BucketPolicy.KIND)
