"""Reserving a drive group for one tenant. `BucketView.policy_for` keeps the others out of it."""

from __future__ import annotations

from django.db import transaction

from buckets.models import Bucket
from objects.services.tiers.control import invalidate_buckets
from objstore_core.base.errors import InvalidArgument, NoSuchEntity, OperationAborted
from objstore_core.base.version import GROUP_RESERVATIONS
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from objstore_core.tenants.models import Tenant
from storage_nodes.cluster import default_policy, groups, upgrades
from storage_nodes.models import GroupReservation
from storage_nodes.policy import DEFAULT_GROUP, group_name, policy

# Segments of the group's policies, and others that rebalancing has yet to move off its drives.
_FOREIGN_DATA = """
    WITH used AS (
        SELECT e.version_id, e.part_id FROM segment s JOIN extent e ON e.segment_id = s.id
         WHERE s.state <> 'dead' AND (split_part(s.storage_policy, '@', 2) = %(group)s
            OR s.drives && ARRAY(SELECT id FROM drive WHERE group_name = %(group)s))
    )
    SELECT name FROM bucket WHERE tenant_id <> %(tenant)s AND (
        id IN (SELECT bucket_id FROM used JOIN version v ON v.id = used.version_id
               UNION SELECT u.bucket_id FROM used JOIN part p ON p.id = used.part_id
                       JOIN upload u ON u.id = p.upload_id
               UNION SELECT bucket_id FROM upload
                      WHERE state = 'open' AND split_part(storage_policy, '@', 2) = %(group)s)
        OR name IN (SELECT t.bucket FROM used JOIN tier_transfer t ON t.id = used.version_id))
     ORDER BY name LIMIT 5
"""


def listing() -> list[dict[str, str]]:
    rows = GroupReservation.objects.select_related("tenant").order_by("group")
    return [{"drive_group": row.group, "tenant": row.tenant.name} for row in rows]


def reserve(text: str, tenant: Tenant, *, actor: str) -> dict[str, str]:
    """Refused while other tenants have data in the group, or settings that name it."""
    group = groups.existing(text)
    if group in (DEFAULT_GROUP, policy(default_policy.current()).group):
        raise InvalidArgument(f"The group {group} holds every tenant's data by default.")
    groups.require_open_to(group, tenant.id)
    upgrades.require_on_all_hosts(GROUP_RESERVATIONS, "writes any tenant's data to the group")
    _require_unused(group, tenant)
    with transaction.atomic():
        invalidate_buckets()
        groups.require_open_to(group, tenant.id)
        _, is_new = GroupReservation.objects.update_or_create(
            group=group, defaults={"tenant": tenant}
        )
        audit.record(actor, "drive_group.reserve", group, tenant_id=tenant.id)
    try:
        # A write may have committed between the first check and the reservation.
        _require_unused(group, tenant)
    except OperationAborted:
        if is_new:
            release(group, actor=actor)
        raise
    return {"drive_group": group, "tenant": tenant.name}


@transaction.atomic
def release(text: str, *, actor: str) -> None:
    group = group_name(text)
    invalidate_buckets()
    if not GroupReservation.objects.filter(group=group).delete()[0]:
        raise NoSuchEntity(f"The group {group} is not reserved.")
    audit.record(actor, "drive_group.release", group)


def _require_unused(group: str, tenant: Tenant) -> None:
    if pinned := Tenant.objects.filter(drive_group=group).exclude(pk=tenant.pk).first():
        raise OperationAborted(f"The tenant {pinned.name} is pinned to {group}. Unpin it first.")
    named = Bucket.objects.filter(storage_policy__endswith=f"@{group}").exclude(tenant=tenant)
    if bucket := named.first():
        raise OperationAborted(
            f"The storage policy of the bucket {bucket.name} names {group}. Re-encode it first."
        )
    if names := [name for (name,) in statements.rows(_FOREIGN_DATA, group=group, tenant=tenant.pk)]:
        raise OperationAborted(
            f"Other tenants have data or open uploads in {group}, in the buckets"
            f" {', '.join(names)}. Re-encode them to another group first."
        )
