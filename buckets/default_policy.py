"""Changing the store's default storage policy, and the buckets that follow it.

The default is chosen automatically until an operator chooses one. A bucket follows it unless the
bucket was given a policy of its own. The `default_policy` job moves those buckets along.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, OuterRef

from buckets import control, extra_drives
from buckets.models import Bucket
from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.errors import InvalidArgument, InvalidRequest
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import DEFAULT_POLICY
from objstore_core.jobs.enqueue import enqueue
from objstore_core.tenants import audit
from objstore_core.tenants.models import Audit
from storage_nodes.cluster import default_policy as stored
from storage_nodes.cluster import groups, policy_record
from storage_nodes.cluster.inventory import DriveView
from storage_nodes.cluster.placement import in_group
from storage_nodes.cluster.policy_choice import best_for, protection
from storage_nodes.models import DefaultPolicy, Drive
from storage_nodes.node.one_drive import EXTRA_WEIGHT
from storage_nodes.policy import DEFAULT_GROUP, StoragePolicy, policy

AUTO = "auto"
# The audit trail's name for changes that nobody asked for.
AUTOMATIC_ACTOR = "default policy job"
# What a store without a row had: release 0.1.0 knew no other, and later ones with nine drives.
_ORIGINAL = "ec-6-3"

Source = DefaultPolicy.Source


def describe() -> dict[str, Any]:
    """The policy, who chose it, and what it survives; the keys are an interface."""
    name, row = stored.current(), DefaultPolicy.objects.first()
    source = Source.SETTING if stored.is_configured() else row.source if row else Source.AUTOMATIC
    return {
        "policy": name,
        "source": str(source),
        "survives": protection(policy_record.drives_in_service(), policy(name))._asdict(),
        "following_buckets": Bucket.objects.filter(follows_default=True).count(),
    }


def change(text: str, *, actor: str) -> None:
    """Set the default to this policy, or with `auto` let the store choose it again."""
    name = text.strip().lower()
    with _changing() as row:
        _refuse_if_configured(row)
        if name == AUTO:
            drives = _candidates(row)
            chosen, source = _best_for(drives, row), Source.AUTOMATIC
        else:
            drives, chosen, source = [], policy(name), Source.OPERATOR
            groups.require_open_to(groups.existing(chosen.group), None)
        count = _writable_count(chosen)
        if not extra_drives.request(chosen) and count < chosen.copies_fast:
            raise InvalidArgument(
                f"{chosen.name} needs {counted(chosen.copies_fast, 'drive')} for a write, but only"
                f" {count} can take one. Add drives first."
            )
        policy_record.record(chosen.name, source, drives, actor=actor)
        enqueue(DEFAULT_POLICY, detail={"full": True})


def start_over(name: str, *, actor: str) -> None:
    """Record an automatic choice as if the store had begun with it, even one that protects less."""
    with _changing() as row:
        _refuse_if_configured(row)
        policy_record.record(name, Source.AUTOMATIC, _candidates(row), actor=actor)
        DefaultPolicy.objects.update(first_policy=name)


def choose_while_unused(*, actor: str) -> None:
    """Choose for all registered drives as if the store had begun with them, unless it is in use."""
    with _changing() as row:
        if row.source == Source.AUTOMATIC and not Bucket.objects.exists():
            policy_record.choose(actor=actor)
            DefaultPolicy.objects.update(first_policy="")


def _refuse_if_configured(row: DefaultPolicy) -> None:
    if stored.is_configured() or row.source == Source.SETTING:
        raise InvalidRequest(
            f"{stored.SETTING} or --default-policy sets the default policy. Remove it on every"
            " host and restart first."
        )


def apply_setting(*, actor: str) -> None:
    """At a start: record the setting as the operator's choice, which outlasts its removal."""
    with _changing() as row:
        if stored.is_configured():
            name = policy(config().coding.default_policy).name
            policy_record.record(name, Source.SETTING, [], actor=actor)
        elif row.source == Source.SETTING:
            policy_record.record(row.policy, Source.OPERATOR, [], actor=actor)


def review() -> None:
    """Choose again if the choice is automatic, and drives have come or a drain leaves too few.

    Drives that fail or are removed change nothing: their replacements are expected.
    """
    with _changing() as row:
        if row.source != Source.AUTOMATIC or stored.is_configured():
            return
        drives = _candidates(row)
        now, before = set(policy_record.topology(drives)), set(row.topology)
        chosen = policy(row.policy)
        is_too_wide = chosen.width > len(drives) and is_draining()
        if now - before or (is_too_wide and stored.narrows_to(len(drives))):
            chosen = _best_for(drives, row)
        is_new = now != before or chosen.name != row.policy
        if drives and is_new and _writable_count(chosen) >= chosen.copies_fast:
            policy_record.record(chosen.name, Source.AUTOMATIC, drives, actor=AUTOMATIC_ACTOR)


def will_gain_redundancy() -> bool:
    """Whether the store chose one copy itself, and has since been given drives for more."""
    drives = [one for one in policy_record.drives_in_service() if one.group == DEFAULT_GROUP]
    is_one_copy = DefaultPolicy.objects.filter(policy="rep-1", source=Source.AUTOMATIC).exists()
    return is_one_copy and sum(one.weight > EXTRA_WEIGHT for one in drives) > 1


def is_draining() -> bool:
    """Whether an operator is taking drives out of service."""
    return Drive.objects.filter(draining=True).exclude(state=Drive.State.REMOVED).exists()


def lagging_buckets() -> list[UUID]:
    """The buckets that follow the default and have another policy."""
    following = Bucket.objects.filter(follows_default=True).order_by("name")
    return list(following.exclude(storage_policy=stored.current()).values_list("pk", flat=True))


def follow(bucket_id: UUID, drives: Sequence[DriveView]) -> bool:
    """Give one of those buckets the default for its new objects; False if it keeps its policy.

    It keeps it if an operator's default protects less. So it does if its tenant is pinned to a
    drive group, unless the default protects more there: the default was made for other drives.
    """
    with control.locked(bucket_id, in_any_role=True) as bucket:
        new = policy(stored.current())
        if not (bucket.follows_default and _may_follow(bucket, new, drives)):
            return False
        bucket.storage_policy, bucket.policy_changed = new.name, clock.now()
        bucket.save(update_fields=["storage_policy", "policy_changed"])
        audit.record(
            AUTOMATIC_ACTOR,
            "bucket.durability",
            bucket.name,
            tenant_id=bucket.tenant_id,
            storage_policy=new.name,
        )
    return True


def _may_follow(bucket: Bucket, new: StoragePolicy, drives: Sequence[DriveView]) -> bool:
    old, group = policy(bucket.storage_policy), bucket.tenant.drive_group
    if group and group != new.group:
        after, before = (protection(drives, one.in_group(group)) for one in (new, old))
        return after.exceeds(before)
    if DefaultPolicy.objects.filter(policy=new.name, source=Source.AUTOMATIC).exists():
        return new != old
    return new != old and not protection(drives, old).exceeds(protection(drives, new))


@contextmanager
def _changing() -> Iterator[DefaultPolicy]:
    """The row, unsaved if there is none, with all other changes of it locked out."""
    with transaction.atomic():
        statements.rows("SELECT pg_advisory_xact_lock(hashtext('objstore default policy'))")
        row = DefaultPolicy.objects.first() or DefaultPolicy(
            policy=_ORIGINAL, source=Source.AUTOMATIC, first_policy="", topology=[]
        )
        _classify_older_buckets({row.policy, stored.current()})
        yield row


def _classify_older_buckets(defaults: set[str]) -> None:
    """Earlier releases did not record who follows: those with the default that nobody has set."""
    unknown = Bucket.objects.filter(follows_default=None)
    was_set = Audit.objects.filter(
        action="bucket.durability",
        subject=OuterRef("name"),
        at__gte=OuterRef("created"),
        detail__has_key="storage_policy",
    )
    if unknown.exists():
        unknown.filter(~Exists(was_set), storage_policy__in=defaults).update(follows_default=True)
        unknown.update(follows_default=False)


def _best_for(drives: Sequence[DriveView], row: DefaultPolicy) -> StoragePolicy:
    """A store that took writes with one drive must not stop them whenever its second is away."""
    best = best_for(drives)
    needed_one = policy(row.first_policy or row.policy).copies_fast == 1
    return policy("rep-2-1-2") if best.name == "rep-2" and needed_one else best


def _candidates(row: DefaultPolicy) -> list[DriveView]:
    """The drives to choose for. A node that is only registered could not take its share yet."""
    unseen = set(Drive.objects.filter(node__last_seen=None).values_list("pk", flat=True))
    drives = [one for one in policy_record.drives_in_service() if one.group == DEFAULT_GROUP]
    return [
        drive
        for drive, entry in zip(drives, policy_record.topology(drives), strict=True)
        if drive.weight > EXTRA_WEIGHT and (drive.id not in unseen or entry in row.topology)
    ]


def _writable_count(chosen: StoragePolicy) -> int:
    return sum(drive.can_take(0) for drive in in_group(policy_record.drives_in_service(), chosen))
