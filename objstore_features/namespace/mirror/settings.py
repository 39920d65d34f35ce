"""A bucket's settings on their way to another cell.

A copy enforces the settings that decide about access. Those that make the store act, such as
lifecycle rules, stay dormant until the copy becomes the home.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models.functions import Now

from buckets import control, directory
from buckets.configuration.access import BucketPolicy
from buckets.configuration.audit import BucketAudit
from buckets.configuration.encryption import BucketEncryption
from buckets.configuration.lifecycle import LifecycleConfiguration
from buckets.configuration.notifications import Notifications
from buckets.configuration.replication import ReplicationConfiguration, parse_destination
from buckets.containers import open_key, seal_key
from buckets.models import Bucket, BucketDocument, TempUrlKey
from buckets.storage_classes import REGISTERED, check_transitions, with_built_in
from objstore_core.base.errors import StoreError
from objstore_core.django_helpers import statements
from objstore_core.kms import control as kms
from objstore_core.tenants.iam import principals
from objstore_features.events.models import EventTarget
from objstore_features.inventory.models import InventoryReport
from objstore_features.namespace.directory import arns
from objstore_features.namespace.models import Holding
from objstore_features.replication.configuration import handover
from objstore_features.replication.models import Remote
from objstore_features.replication.transfers import backlog

Settings = dict[str, Any]

_COLUMNS = (
    "id", "name", "tenant_id", "container_name", "versioning", "ack", "object_lock", "legacy_acls",
    "quota_bytes", "quota_objects", "rate_limit", "created",
)  # fmt: skip
DORMANT_KINDS = frozenset(
    {"lifecycle", "version_retention", "notification", "replication", "logging",
     "intelligent_tiering"}
)  # fmt: skip
_POLICY = BucketPolicy.KIND
INVENTORY = "inventory_reports"
# With more of replication's deletes waiting, a standby counts as incomplete.
MAX_DELETES = 1000
_REPORT_COLUMNS = ("id", "name", "settings", "destination_tenant_id", "last_started")
_KEY_COLUMNS = ("id", "tenant_id", "slot", "access_key_id", "user_id")


@transaction.atomic
def export(bucket: Bucket) -> Settings:
    principals.hold_arns()
    documents = dict(bucket.documents.exclude(kind=directory.ROLE).values_list("kind", "body"))
    keys = TempUrlKey.objects.filter(bucket=bucket).values(*_KEY_COLUMNS, "secret")
    holding = Holding.objects.filter(pk=bucket.id).first() or Holding()
    dormant = holding.dormant | _active(bucket)
    return {
        "revision": bucket.revision,
        "at": statements.one("SELECT clock_timestamp()").timestamp(),
        "changed": {row.kind: row.changed.timestamp() for row in bucket.documents.defer("body")},
        **_replication(bucket, holding, dormant),
        "bucket": {name: getattr(bucket, name) for name in _COLUMNS},
        "storage_policy": control.FOLLOW_DEFAULT
        if bucket.follows_default
        else bucket.storage_policy,
        "documents": {kind: body for kind, body in documents.items() if kind not in DORMANT_KINDS},
        "principals": arns.bindings_of(policy) if (policy := documents.get(_POLICY)) else None,
        "dormant": dormant,
        "temp_url_keys": [
            key | {"secret": open_key(key["id"], key["secret"]).hex()} for key in keys
        ],
    }


def apply(bucket: Bucket, settings: Settings) -> None:
    """Make a copy's settings those of its home. The caller holds the bucket's lock."""
    principals.hold_arns()
    documents = dict(settings["documents"])
    if settings.get("principals"):
        documents[_POLICY] = arns.translate(documents[_POLICY], settings["principals"])
    wanted = settings["bucket"] | control.storage_columns(
        bucket.tenant_id, settings["storage_policy"]
    )
    same = Bucket.objects.filter(**wanted)
    if not same.exists():
        Bucket.objects.filter(pk=bucket.pk).update(**wanted)
    present = dict(bucket.documents.exclude(kind=directory.ROLE).values_list("kind", "body"))
    bucket.documents.filter(kind__in=present.keys() - documents.keys()).delete()
    for kind, body in documents.items():
        if present.get(kind) != body:
            put_document(bucket, kind, body)
    keys = TempUrlKey.objects.filter(bucket=bucket)
    keys.exclude(id__in=[key["id"] for key in settings["temp_url_keys"]]).delete()
    for key in settings["temp_url_keys"]:
        sealed = seal_key(key["id"], bytes.fromhex(key["secret"]))
        keys.get_or_create(id=key["id"], defaults=key | {"secret": sealed, "bucket": bucket})
    received = {name: settings.get(name) for name in ("revision", "at", "changed", "ignores_ties")}
    earlier = Holding.objects.get(pk=bucket.id).home_settings or {}
    if earlier.get("revision") == received["revision"]:
        received["at"] = earlier.get("at")  # or else every run would write to the journal
    Holding.objects.filter(pk=bucket.id).update(
        dormant=settings["dormant"],
        home_settings=received,
        **_replication_columns(settings),
    )


def suspend(bucket: Bucket) -> None:
    """At a home that stops being one."""
    backlog.lock()
    holding = Holding.objects.get(pk=bucket.id)
    dormant = holding.dormant | _active(bucket)
    Holding.objects.filter(pk=bucket.id).update(
        dormant=dormant,
        **_replication_columns(_replication(bucket, holding, dormant)),
    )
    Bucket.objects.filter(pk=bucket.pk, needs_lease=True).update(needs_lease=None)
    bucket.documents.filter(kind__in=DORMANT_KINDS).delete()
    InventoryReport.objects.filter(bucket=bucket).delete()
    handover.remove_links(bucket)


def resume(bucket: Bucket) -> None:
    """At a new home. A setting that needs something which this cell lacks stays dormant."""
    holding, waiting = Holding.objects.get(pk=bucket.id), {}
    for kind, body in holding.dormant.items():
        if kind == INVENTORY:
            for report in body:
                named = {"bucket": bucket, "name": report.pop("name")}
                InventoryReport.objects.get_or_create(**named, defaults=report)
        elif bucket.documents.filter(kind=kind).exists():
            continue  # its owner has set it again since
        elif any(_missing_for(bucket.tenant_id, kind, body)):
            waiting[kind] = body
        else:
            try:
                _wake(bucket, kind, body, holding)
            except StoreError:  # another tenant of this cell replicates to that destination
                waiting[kind] = body
    holdings = Holding.objects.filter(pk=bucket.id)
    holdings.update(dormant=waiting)
    if ReplicationConfiguration.KIND in waiting:
        rules = ReplicationConfiguration.loads(waiting[ReplicationConfiguration.KIND])
        now = int(statements.one("SELECT now()").timestamp())
        paused = dict.fromkeys(rules.destinations, now) | (holding.replication_paused or {})
        holdings.update(replication_paused=paused)
    else:
        queue_deletes(bucket, holding.replication_deletes or [], holding.deleted_copies)
        holdings.update(replication_deletes=None)
        handover.settle_without_rules(bucket)


def queue_deletes(
    bucket: Bucket, deletes: list[list[Any]], copies: handover.Copies | None = None
) -> None:
    """Those that a former home's replication had not sent. The rest follows from the versions."""
    handover.queue_deletes(bucket.id, deletes, copies or {})


def missing(tenant_id: UUID, documents: dict[str, Any]) -> list[str]:
    """What this cell would need for these settings, in words."""
    return [
        text for kind, body in documents.items() for text in _missing_for(tenant_id, kind, body)
    ]


def _missing_for(tenant_id: UUID, kind: str, body: Any) -> Iterator[str]:
    owners = (tenant_id, None)
    if kind == Notifications.KIND:
        usable = EventTarget.objects.values_list("name", "tenant_id")
        names = {name for name, owner in usable if owner in owners}
        wanted = {rule.target for rule in Notifications.loads(body).rules}
        yield from (f"the event target {name}" for name in sorted(wanted - names))
    elif kind == BucketAudit.KIND and (target := BucketAudit.loads(body, "").event_target):
        if not any(one.tenant_id in owners for one in EventTarget.objects.filter(name=target)):
            yield f"the event target {target}"
    elif kind == ReplicationConfiguration.KIND:
        remotes = Remote.objects.values_list("name", "tenant_id")
        names = {name for name, owner in remotes if owner in owners}
        arns_used = ReplicationConfiguration.loads(body).destinations
        used = {remote for arn in arns_used if (remote := parse_destination(arn)[0])}
        yield from (f"the remote {name}" for name in sorted(used - names))
    elif kind == BucketEncryption.KIND and (key_id := BucketEncryption.from_row(body, "").key_id):
        try:
            kms.require_usable(key_id, tenant_id)
        except StoreError:
            yield f"the KMS key {key_id}"
    elif kind == LifecycleConfiguration.KIND:
        classes = with_built_in(statements.one(f"SELECT {REGISTERED}"))
        try:
            check_transitions(LifecycleConfiguration.from_row(body, ""), classes)
        except StoreError as error:
            yield f"a storage class of the lifecycle rules ({error.message})"


def _replication(bucket: Bucket, holding: Holding, dormant: dict[str, Any]) -> Settings:
    """What the next home's replication needs besides the rules and the versions' handovers."""
    deletes, copies = handover.waiting_deletes(bucket, MAX_DELETES)
    if holding.replication_deletes:
        deletes = holding.replication_deletes + deletes
        copies |= holding.deleted_copies or {}
    has_rules = ReplicationConfiguration.KIND in dormant
    ids = (handover.link_ids(bucket.id) or holding.replication_links) if has_rules else {}
    return {
        "replication_deletes": deletes,
        "deleted_copies": copies,
        "replication_links": ids,
        "replication_paused": holding.replication_paused,
    }


def _replication_columns(settings: Settings) -> dict[str, Any]:
    return {
        "replication_deletes": settings.get("replication_deletes") or None,
        "deleted_copies": settings.get("deleted_copies") or None,
        # Null if they come from release 0.5.0 or an earlier one.
        "replication_links": settings.get("replication_links"),
        "replication_paused": settings.get("replication_paused"),
    }


def _active(bucket: Bucket) -> dict[str, Any]:
    found: dict[str, Any] = dict(
        bucket.documents.filter(kind__in=DORMANT_KINDS).values_list("kind", "body")
    )
    reports = [
        {name: value if name == "settings" else value and str(value) for name, value in row.items()}
        for row in InventoryReport.objects.filter(bucket=bucket).values(*_REPORT_COLUMNS)
    ]
    return found | ({INVENTORY: reports} if reports else {})


def put_document(bucket: Bucket, kind: str, body: str) -> None:
    BucketDocument.objects.update_or_create(
        bucket=bucket, kind=kind, defaults={"body": body, "changed": Now()}
    )


@transaction.atomic
def _wake(bucket: Bucket, kind: str, body: str, holding: Holding) -> None:
    put_document(bucket, kind, body)
    if kind == ReplicationConfiguration.KIND:
        # `adopt_version` needs the time of the owner's last edit.
        if edited := ((holding.home_settings or {}).get("changed") or {}).get(kind):
            bucket.documents.filter(kind=kind).update(changed=datetime.fromtimestamp(edited, UTC))
        rules = ReplicationConfiguration.loads(body)
        handover.create_links(bucket, rules, holding.replication_links or {})
