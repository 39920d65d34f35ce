"""Configuring a bucket's audit trail. Only its own tenant may, whatever a policy says."""

from __future__ import annotations

from dataclasses import replace

from buckets.configuration.audit import BucketAudit
from buckets.values import BucketView
from objects.access import authorization
from objects.access.requester import Requester
from objects.access.screening import is_member
from objects.engine import bucket_changes
from objects.metadata.found import Found
from objects.services.access_logs import targets
from objects.services.large_objects import existing
from objects.store import Store
from objstore_core.base.errors import AccessDenied, InvalidTargetBucketForLogging
from objstore_core.tenants.principal import SYSTEM
from objstore_features.audit import delivery, target_bucket
from objstore_features.audit.models import Trail


async def configure(
    store: Store,
    who: Requester,
    name: str,
    settings: BucketAudit | None,
    precondition: bucket_changes.Precondition | None = None,
) -> BucketView:
    """Replace or remove the setting. Waiting records still go to their own destination."""
    found = await _authorize(store, who, "PutBucketLogging", name)
    if settings is not None and found.bucket is not None:
        await existing.require_covered(store, found.bucket, BucketAudit.KIND)

    def apply(source: BucketView) -> None:
        if settings is None:
            bucket_changes.unconfigure(found, BucketAudit)
        else:
            bucket_changes.configure(found, checked(source, settings))

    return await bucket_changes.change(store, found, apply, precondition)


async def trails(store: Store, who: Requester, name: str) -> list[Trail]:
    """One for each destination that the bucket has had."""
    bucket = (await _authorize(store, who, "GetBucketLogging", name)).bucket
    assert bucket is not None
    return await store.ask(lambda: list(Trail.objects.filter(source_id=bucket.id).order_by("id")))


def checked(source: BucketView, settings: BucketAudit) -> BucketAudit:
    """The settings to store, if their destination can take the records."""
    if settings.event_target:
        delivery.require_storing(
            delivery.find_event_target(settings.event_target, source.tenant_id)
        )
        return settings
    target = targets.find_target(settings.target_bucket)
    if target.id == source.id:
        raise InvalidTargetBucketForLogging("A bucket cannot hold its own audit trail.")
    if target.tenant_id == source.tenant_id:
        # First, so that nobody extends the policy in vain. Strangers must not learn of it.
        target_bucket.require_locked(target)
    targets.require_accepted(source, target, settings.target_prefix)
    target_bucket.require_locked(target)
    return replace(settings, target_account=target.account_id)


async def _authorize(store: Store, who: Requester, operation: str, name: str) -> Found:
    found = await authorization.authorize(store, who, operation, name)
    if found.caller is not SYSTEM and not is_member(found):
        raise AccessDenied("Only the bucket's tenant can manage its audit trail.")
    return found
