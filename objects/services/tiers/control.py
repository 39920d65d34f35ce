"""What operators do: register storage classes, pin tenants and re-encode buckets."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any

from django.db import transaction
from django.db.models import F, Max

from buckets import control as buckets
from buckets import extra_drives
from buckets.access_levels import INTELLIGENT_TIERING
from buckets.configuration.lifecycle import LifecycleConfiguration
from buckets.models import AccessLevel, BucketDocument, StorageClass
from buckets.storage_classes import BUILT_IN, CLASS_NAME, STANDARD
from objects.maintenance.indexes import BY_AGE, MOVING, STATE
from objects.models import RemoteCopy
from objects.services.tiers import relocation
from objects.tiers import options as backend_options
from objects.tiers import remote
from objstore_core.base.errors import (
    DeleteConflict,
    EntityAlreadyExists,
    InvalidArgument,
    NoSuchEntity,
    OperationAborted,
    TierUnavailable,
)
from objstore_core.base.io import bridge
from objstore_core.base.names import check_bucket_name
from objstore_core.django_helpers import statements
from objstore_core.django_helpers.dependents import Dependent
from objstore_core.jobs.catalogue import REENCODE, SCRUB_REMOTE
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_core.tenants import audit
from objstore_core.tenants.models import Tenant
from storage_nodes.cluster import groups, holds
from storage_nodes.policy import policy

MAX_CLASSES = 50
MAX_COLDNESS = 10_000
MAX_OPTIONS_BYTES = backend_options.MAX_OPTIONS_BYTES
# How often a new location is checked again for data that has arrived during the last check.
_CATCH_UPS = 10
_LABELS_IN_USE = f"""
    SELECT EXISTS (SELECT FROM bucket b, LATERAL (
               SELECT FROM version WHERE bucket_id = b.id AND {STATE} IN ('c', 'n')
                  AND storage_class = %(name)s AND {BY_AGE} LIMIT 1) v)
        OR EXISTS (SELECT FROM version WHERE {MOVING} AND tiering ->> 'target' = %(name)s)
        OR EXISTS (SELECT FROM upload WHERE state = 'open' AND storage_class = %(name)s)
"""
_HAS_ARCHIVED = """
    SELECT EXISTS (SELECT FROM version
                    WHERE tiering ? 'copy' AND coalesce(tiering ->> 'tier', storage_class) = %s)
"""
_LEVELS_IN_USE = f"""
    SELECT EXISTS (SELECT FROM access_level) OR EXISTS (SELECT FROM bucket b, LATERAL (
               SELECT FROM version WHERE bucket_id = b.id AND {STATE} IN ('c', 'n') AND {BY_AGE}
                  AND storage_class = '{INTELLIGENT_TIERING}'
                  AND tiering ?| ARRAY['level', 'next_level'] LIMIT 1) v)
"""


def listing() -> list[StorageClass]:
    """All classes from hot to cold. Built-in ones that are not registered are unsaved rows."""
    rows = {name: StorageClass(name=name, coldness=one.coldness) for name, one in BUILT_IN.items()}
    rows |= StorageClass.objects.in_bulk()
    return sorted(rows.values(), key=lambda row: (row.coldness, row.name))


def add(
    name: str,
    *,
    storage_policy: str = "",
    backend: str = "",
    options: Mapping[str, Any] | None = None,
    read_through: bool = False,
    coldness: int | None = None,
    immutable: bool = False,
    actor: str,
) -> StorageClass:
    """Map a class to a storage policy or to a remote, which is tested first."""
    name = _normalized(name)
    if name == STANDARD:
        raise InvalidArgument("STANDARD always uses the bucket's storage policy.")
    if bool(storage_policy) == bool(backend):
        raise InvalidArgument("Give either a storage policy or a backend.")
    if coldness is not None and not 1 <= coldness <= MAX_COLDNESS:
        raise InvalidArgument(f"The coldness must be between 1 and {MAX_COLDNESS}.")
    if name == INTELLIGENT_TIERING and backend and statements.one(_LEVELS_IN_USE):
        raise InvalidArgument(f"{name} has access levels in use, so it cannot be a remote tier.")
    _check_vacant(name)
    row = StorageClass(name=name, backend=backend.strip(), host_key="")
    row.coldness = coldness or _default_coldness(row)
    options = (options or {}) if backend else options
    _configure(row, storage_policy, options, read_through, immutable)
    if options is not None:
        _prepare(row, remote.RemoteTier(name, row.backend, options))
    with transaction.atomic():
        _publish(actor, "add", row, **{"immutable": True} if immutable else {})
        _check_vacant(name)
        row.save(force_insert=True)
    return row


def update(
    name: str,
    *,
    storage_policy: str = "",
    options: Mapping[str, Any] | None = None,
    read_through: bool | None = None,
    immutable: bool | None = None,
    accept_missing: bool = False,
    actor: str,
) -> StorageClass:
    """Change what is given. Options are replaced as a whole, and must lead to the tier's data.

    `accept_missing` takes a location that lacks data, and has `scrub_remote` find out what.
    """
    row = find(name)
    if accept_missing and options is None:
        raise InvalidArgument("Accepting missing data needs the options of a location.")
    is_remote = bool(row.backend)
    moves_away = is_remote and options is not None and not relocation.is_same_location(row, options)
    if not (changed := _configure(row, storage_policy, options, read_through, immutable)):
        raise InvalidArgument("Give a storage policy, options, read-through or immutability.")
    if moves_away and not accept_missing and (doubt := _unknown_copies(row)):
        raise InvalidArgument(doubt)
    detail: dict[str, Any] = {"fields": changed}
    detail |= {} if immutable is None else {"immutable": immutable}
    detail |= {"accept_missing": True} if accept_missing else {}

    @transaction.atomic
    def save(proof: relocation.Proof | None = None) -> None:
        _publish(actor, "update", find(name), **detail)
        if moves_away or accept_missing:
            relocation.switch(row.name, proof)
        row.save(update_fields=changed if options is None else [*changed, "host_key"])
        if accept_missing or immutable:
            enqueue(SCRUB_REMOTE, row.name, detail={"full": True} if accept_missing else None)

    if options is None:
        save()
        return row
    row.host_key = row.host_key or ""
    tier = remote.RemoteTier(row.name, row.backend, options, row.host_key)
    if accept_missing:
        _prepare(row, tier)
        save()
        return row
    with _as_refusal("The options must lead to the tier's existing data. "):
        proof = relocation.prove(tier, every_blob=moves_away)
        _prepare(row, tier)
        for _ in range(_CATCH_UPS):
            with suppress(OperationAborted):
                save(proof)
                return row
            relocation.catch_up(tier, proof)
    save(proof)
    return row


@transaction.atomic
def remove(name: str, *, actor: str) -> None:
    """Remove an unused class. A built-in one becomes a plain label again."""
    row = find(name)
    if dependent := next((one for one in dependents(row) if one.blocks), None):
        raise DeleteConflict(dependent.effect)
    _publish(actor, "remove", row)
    row.delete()


def dependents(row: StorageClass) -> Iterator[Dependent]:
    """What uses a class."""
    for level in AccessLevel.objects.filter(tier=row.name):
        yield Dependent(f"The access level {level.name} is mapped to {row.name}.", blocks=True)
    if RemoteCopy.objects.filter(tier=row).exists():
        yield Dependent(
            f"{row.name} still holds remote copies. Those of deleted or moved objects stay for the"
            " trash period, which `objstore cluster reclaim` ends.",
            blocks=True,
        )
    elif statements.one(_HAS_ARCHIVED, row.name):
        yield Dependent(
            f"Objects are archived on {row.name}, but the records of their copies are missing."
            " Run `objstore cluster verify`.",
            blocks=True,
        )
    elif row.backend and (doubt := _unknown_copies(row)):
        yield Dependent(doubt, blocks=True)
    if row.name not in BUILT_IN and statements.one(_LABELS_IN_USE, name=row.name):
        yield Dependent(f"Objects or uploads still have the class {row.name}.", blocks=True)
    rules = BucketDocument.objects.filter(
        kind=LifecycleConfiguration.KIND, body__contains=f'"storage_class": "{row.name}"'
    )
    for bucket in rules.values_list("bucket__name", flat=True):
        effect = f"A lifecycle rule of {bucket} names {row.name}."
        if row.name in BUILT_IN:
            effect += " It will only label objects, and no longer move them."
        yield Dependent(effect, bucket, blocks=row.name not in BUILT_IN)


@transaction.atomic
def pin(tenant: Tenant, group: str | None, *, actor: str) -> None:
    """Write the tenant's new data to one drive group, whatever its policies say. None unpins."""
    tenant.drive_group = "" if group is None else groups.existing(group)
    groups.require_open_to(tenant.drive_group, tenant.id)
    tenant.save(update_fields=["drive_group"])
    audit.record(
        actor, "tenant.pin", tenant.name, tenant_id=tenant.id, drive_group=tenant.drive_group
    )


@transaction.atomic
def reencode(bucket_name: str, storage_policy: str | None = None, *, actor: str) -> Job:
    """Queue the rewriting of a bucket's versions, after setting its policy if one is given."""
    check_bucket_name(bucket_name)
    bucket = buckets.get(bucket_name)
    if storage_policy:
        buckets.set_durability(bucket.id, storage_policy=storage_policy, actor=actor)
    enqueue(REENCODE, bucket.name)
    audit.record(actor, "bucket.reencode", bucket.name, tenant_id=bucket.tenant_id)
    return Job.objects.get(family=REENCODE.name, key=bucket.name)


def _unknown_copies(row: StorageClass) -> str:
    """Why the database may not list all that the tier holds; empty if it does."""
    hold = holds.current()
    risk = f"{row.name} may hold copies that the database does not list yet."
    return f"{risk} {hold.problem} {hold.fix}" if hold else ""


def _configure(
    row: StorageClass,
    storage_policy: str,
    options: Mapping[str, Any] | None,
    read_through: bool | None,
    immutable: bool | None,
) -> list[str]:
    """Validate and set what is given; return the fields' names."""
    if row.backend and storage_policy:
        raise InvalidArgument("A remote tier has no storage policy.")
    if not row.backend and (options is not None or read_through or immutable):
        raise InvalidArgument("Only a remote tier has options, read-through and immutability.")
    changed = []
    if storage_policy:
        groups.existing(policy(storage_policy).group)
        extra_drives.request(policy(storage_policy))
        row.storage_policy = policy(storage_policy).name
        changed.append("storage_policy")
    if read_through is not None:
        row.read_through = read_through
        changed.append("read_through")
    if immutable is not None:
        row.immutable = immutable
        changed.append("immutable")
    if options is not None:
        row.options = remote.seal_options(row.name, options)
        if len(row.options) > MAX_OPTIONS_BYTES:
            raise InvalidArgument("The options may take at most 64 KiB.")
        changed.append("options")
    return changed


def _prepare(row: StorageClass, tier: remote.RemoteTier) -> None:
    with _as_refusal(""):
        bridge.run(tier.prepare(is_immutable=row.immutable))


@contextmanager
def _as_refusal(hint: str) -> Iterator[None]:
    try:
        yield
    except TierUnavailable as error:
        raise InvalidArgument(hint + error.message) from error


def invalidate_buckets() -> None:
    """Gateways cache classes, levels and reservations with a bucket until its tenant changes."""
    statements.changed("LOCK TABLE tenant IN SHARE ROW EXCLUSIVE MODE")
    Tenant.objects.update(revision=F("revision"))


def _publish(actor: str, verb: str, row: StorageClass, **detail: Any) -> None:
    invalidate_buckets()
    audit.record(actor, f"storage_class.{verb}", row.name, **detail)


def _default_coldness(row: StorageClass) -> int:
    """After the classes added earlier: local ones follow STANDARD_IA, remote ones GLACIER."""
    if row.name in BUILT_IN:
        return BUILT_IN[row.name].coldness
    base = BUILT_IN["GLACIER" if row.backend else "STANDARD_IA"].coldness
    peers = StorageClass.objects.filter(coldness__range=(base, base + MAX_CLASSES))
    return int(peers.aggregate(top=Max("coldness", default=base))["top"]) + 1


def _check_vacant(name: str) -> None:
    if StorageClass.objects.filter(name=name).exists():
        raise EntityAlreadyExists(f"The storage class {name} is already registered.")
    if StorageClass.objects.count() >= MAX_CLASSES:
        raise InvalidArgument(f"At most {MAX_CLASSES} storage classes can be registered.")


def find(name: str) -> StorageClass:
    """The registered class. Raises `NoSuchEntity`."""
    row = StorageClass.objects.filter(name=_normalized(name)).first()
    if row is None:
        raise NoSuchEntity(f"The storage class {name} is not registered.")
    return row


def _normalized(text: str) -> str:
    name = text.strip().upper()
    if not CLASS_NAME.fullmatch(name):
        raise InvalidArgument(
            "A class name has up to 64 letters, digits, hyphens or underscores, a letter first."
        )
    return name
