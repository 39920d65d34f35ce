"""What a cell does to its copy of a bucket as a whole, when the bucket's home asks."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Any
from uuid import UUID, uuid4

from django.db import IntegrityError, transaction
from django.db.models import Max

from buckets import control
from buckets.directory import COPIES, DIVERGED, INCOMING, ORPHANED, STANDBY
from buckets.models import Bucket, NamespaceEntry
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import InvalidBucketState, OperationAborted, StoreError
from objstore_core.base.version import (
    REPLICATION_HANDOVER,
    announcement,
)
from objstore_core.django_helpers import statements
from objstore_core.kms.models import KmsKey
from objstore_features.namespace import membership
from objstore_features.namespace.mirror import items, mirrors, roles, settings, tracking
from objstore_features.namespace.mirror.settings import Settings
from objstore_features.namespace.models import Holding, Mirror, PendingItem
from objstore_features.namespace.transport.calls import operation
from objstore_features.replication.configuration import handover
from storage_nodes.cluster import upgrades

# Cells that state none have the first version of docs/formats/namespace.md.
PROTOCOL = 2
_FOLLOWERS = (INCOMING, STANDBY)


@operation
def check_settings(bucket_settings: Settings) -> list[str]:
    """What this cell lacks to be the bucket's home."""
    tenant_id = UUID(bucket_settings["bucket"]["tenant_id"])
    found = settings.missing(tenant_id, bucket_settings["documents"] | bucket_settings["dormant"])
    try:
        control.storage_columns(tenant_id, bucket_settings["storage_policy"])
    except StoreError:
        found.append(f"the drives for the storage policy {bucket_settings['storage_policy']}")
    unusable = KmsKey.objects.filter(
        name__in=bucket_settings.get("enabled_keys", ()), enabled=False
    )
    found += [
        f"an enabled KMS key {key} (it is disabled there)" for key in unusable.order_by("name")
    ]
    return found + _enabled_keys(bucket_settings)


@operation
def begin_mirroring(
    home: str, epoch: int, standby: str, bucket_settings: Settings
) -> dict[str, Any]:
    """Create or update the copy, and issue the ticket without which nothing writes to it.

    An earlier run of the mirror, whose requests may still be under way, loses its own.
    """
    name, bucket_id = (bucket_settings["bucket"][field] for field in ("name", "id"))
    if not NamespaceEntry.objects.filter(name=name, id=bucket_id, cell=home, epoch=epoch).exists():
        raise OperationAborted(f"The directory does not name {home} as the home of {name} yet.")
    with transaction.atomic():
        if not Bucket.objects.filter(pk=bucket_id).exists():
            _create(bucket_settings)
        with roles.locked(bucket_id) as (bucket, role):
            holding, ticket = Holding.objects.filter(pk=bucket_id, epoch__lte=epoch), uuid4()
            if role not in _FOLLOWERS or not holding.exists():
                raise OperationAborted(f"The earlier copy of {name} there is not merged yet.")
            holding.exclude(epoch=epoch, home=home).update(leased="")
            holding.update(epoch=epoch, ticket=ticket, home=home, home_standby=standby)
            settings.apply(bucket, bucket_settings)
            incarnation, missing = _incarnation(bucket_id), check_settings(bucket_settings)
            holding.update(lacks=describe_lacks(missing, bucket_settings.get("ties", ())))
            if bucket_settings.get("compared") == incarnation:
                holding.update(went_back=False)
            # It must not serve what its home refuses.
            if (is_withheld := bool(_enabled_keys(bucket_settings))) and role == STANDBY:
                roles.set_role(bucket, INCOMING)
    announced = announcement()
    # Another host of this cell may get the versions.
    if bucket_settings.get("replication_links") and not upgrades.is_on_all_hosts(
        REPLICATION_HANDOVER
    ):
        announced["features"].remove(REPLICATION_HANDOVER)
    return {
        **announced,
        "ticket": ticket,
        "incarnation": incarnation,
        "missing": missing,
        "is_withheld": is_withheld,
        "is_standby": role == STANDBY and not is_withheld,
    }


def describe_lacks(missing: Sequence[str], ties: Sequence[str]) -> str:
    """Why a copy would not behave like its home; empty if it would."""
    return "; ".join([*([f"its cell lacks {', '.join(missing)}"] if missing else []), *ties])


@operation
def begin_merging(bucket_id: str) -> dict[str, Any]:
    """At the present home. Afterwards its record of deleted versions is up to date."""
    if not Bucket.objects.filter(pk=bucket_id).exists() or roles.role_of(UUID(bucket_id)) in COPIES:
        raise OperationAborted("The bucket's new home is not open yet.")
    Holding.objects.get_or_create(pk=bucket_id)
    tracking.record_changes()
    incarnation = _incarnation(bucket_id)
    return {**announcement(), "ticket": None, "incarnation": incarnation, "missing": []}


@operation
def end_merging(bucket_id: UUID, cell: str) -> None:
    """At the home: the copy in that cell is removed, unless it is wanted."""
    with roles.locked(bucket_id) as (bucket, role):
        mirror = Mirror.objects.filter(bucket_id=bucket_id, cell=cell).first()
        if role == roles.HOME and (mirror is None or mirror.purpose == Mirror.Purpose.WATCH):
            mirrors.start(bucket, cell, Mirror.Purpose.DROP)


@operation
def send_back(bucket_id: UUID, home: str, epoch: int) -> None:
    """The home has gone back in time, so this copy merges into it before it follows it again."""
    if not Bucket.objects.filter(pk=bucket_id).exists():
        return
    with roles.locked(bucket_id) as (bucket, role):
        holding = Holding.objects.filter(pk=bucket_id, epoch=epoch, home=home)
        if role in _FOLLOWERS and holding.update(ticket=None, sent_settings=None):
            Mirror.objects.filter(bucket_id=bucket_id, cell=home).delete()
            mirrors.start(bucket, home, Mirror.Purpose.MERGE, behind_since=clock.now())
            roles.set_role(bucket, DIVERGED)


@operation
def compare_versions(
    bucket_id: str,
    after: items.Row,
    last: items.Row | None,
    fingerprints: dict[str, str],
    limit: int,
    with_dates: bool = False,
    with_destinations: bool = False,
) -> dict[str, Any]:
    """Which versions of a range differ, and which only this copy has."""
    rows = items.version_range(bucket_id, after, last, limit)
    if with_destinations:
        handover.add_destinations(rows)
    own = {row["id"]: items.fingerprint(row, with_date=with_dates) for row in rows}
    return {
        "different": [id_ for id_, theirs in fingerprints.items() if own.get(id_) != theirs],
        "extra": [(row["id"], row["key"]) for row in rows if row["id"] not in fingerprints],
        # Where the comparison must go on, if this copy has more in the range.
        "stopped_at": {name: rows[-1][name] for name in ("key", "rank")}
        if len(rows) == limit
        else None,
    }


@operation
def list_uploads(bucket_id: str, after: str, limit: int) -> list[tuple[str, str]]:
    return items.upload_ids(bucket_id, after, limit)


@operation
def complete_standby(bucket_id: UUID, ticket: str, leased: str = "") -> None:
    """The copy has everything, and may answer reads while its home is unreachable.

    `leased` names the lease service without which its home accepts no writes.
    """
    with roles.locked(bucket_id) as (bucket, role):
        holding = Holding.objects.filter(pk=bucket_id, ticket=ticket)
        if not holding.update(went_back=False, leased=leased):
            raise OperationAborted("Another run has taken over the mirror.")
        if role == INCOMING:
            roles.set_role(bucket, STANDBY)


@operation
def remove_copy(bucket_id: UUID, epoch: int | None) -> bool:
    """Remove a part of the copy; true when none is left for the caller to remove."""
    if not Bucket.objects.filter(pk=bucket_id).exists():
        return True
    with roles.locked(bucket_id) as (bucket, role):
        entry = NamespaceEntry.objects.filter(id=bucket_id).first()
        holding = Holding.objects.filter(pk=bucket_id).first()
        if holding is None or role == ORPHANED or (entry is None and role not in COPIES):
            return True
        if entry is not None and entry.cell == membership.require().cell:
            return True  # it is the home, or about to become that
        if epoch is not None and holding.epoch > epoch:
            return True  # it follows a later home by now
        if role not in _FOLLOWERS:
            raise OperationAborted(f"The copy of {bucket.name} there is not merged yet.")
        if entry is not None and entry.epoch > (holding.epoch if epoch is None else epoch):
            return True  # it is about to become the home
        if entry is not None and entry.standby == membership.require().cell:
            raise OperationAborted(f"The directory still counts on that copy of {bucket.name}.")
        Holding.objects.filter(pk=bucket_id).update(ticket=None, incarnation=uuid4())
        roles.set_role(bucket, INCOMING)
        return roles.remove_some(bucket.id, _FOLLOWERS)


@operation
def end_watching(bucket_id: str, cell: str) -> None:
    Mirror.objects.filter(bucket_id=bucket_id, cell=cell, purpose=Mirror.Purpose.WATCH).delete()


@operation
def has_copy(bucket_id: str) -> bool:
    return Bucket.objects.filter(pk=bucket_id).exists()


def changed_here(bucket_id: str, rows: list[items.Row]) -> set[str]:
    """At a new home: the ids of those rows which a client has deleted or replaced since."""
    mirrors = Mirror.objects.filter(bucket_id=bucket_id).values("id")
    pending = PendingItem.objects.filter(mirror__in=mirrors)
    by_id = pending.filter(item_id__in=[row["id"] for row in rows]).values_list(
        "item_id", flat=True
    )
    null_rows = [row for row in rows if row.get("is_null")]
    written = pending.filter(kind=PendingItem.VERSION, key__in=[row["key"] for row in null_rows])
    changed = dict(written.values_list("key").annotate(Max("since"))) if null_rows else {}
    if changed and Bucket.objects.filter(pk=bucket_id, versioning="Enabled").exists():
        changed = {}  # nothing replaces a null version there
    replaced = [row for row in null_rows if _is_older(row, changed.get(row["key"]))]
    return {str(id_) for id_ in by_id} | {row["id"] for row in replaced}


def _is_older(row: items.Row, change: datetime | None) -> bool:
    """A change here does not replace what the other cell wrote after it."""
    written = row.get("last_modified")
    return change is not None and (written is None or datetime.fromisoformat(written) <= change)


def _incarnation(bucket_id: str) -> str:
    own = Holding.objects.get(pk=bucket_id).incarnation
    return f"{statements.one('SELECT namespace_incarnation()')} {own}"


def _enabled_keys(bucket_settings: Settings) -> list[str]:
    keys = KmsKey.objects.filter(name__in=bucket_settings.get("disabled_keys", ()), enabled=True)
    return [f"a disabled KMS key {key} (it is enabled there)" for key in keys.order_by("name")]


def _create(bucket_settings: Settings) -> None:
    columns = bucket_settings["bucket"]
    storage = control.storage_columns(columns["tenant_id"], bucket_settings["storage_policy"])
    try:
        with transaction.atomic():
            bucket = Bucket.objects.create(**columns, **storage, region=config().s3.region)
    except IntegrityError:
        raise InvalidBucketState(
            f"That cell still has another bucket or container named {columns['name']}."
        ) from None
    # An earlier copy of the same bucket may have left changes of its usage behind.
    statements.changed("DELETE FROM usage_delta WHERE bucket_id = %s", bucket.id)
    statements.changed("DELETE FROM usage WHERE bucket_id = %s", bucket.id)
    Holding.objects.create(bucket_id=bucket.id)
    roles.set_role(bucket, INCOMING)
