"""Records the default storage policy, with the drives that it was chosen for."""

from __future__ import annotations

from collections.abc import Sequence

from django.db.models import Exists, OuterRef, Q

from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from storage_nodes.cluster.inventory import DRIVES, DriveView, drive_views
from storage_nodes.cluster.policy_choice import best_for
from storage_nodes.models import DefaultPolicy, Drive
from storage_nodes.policy import DEFAULT_GROUP

_ACTION = "store.default_policy"
_SUBJECT = "store"


def drives_in_service() -> list[DriveView]:
    """The drives that data is meant to be on, of all groups.

    A failed one counts until it is removed, or another drive has its path.
    """
    same_path = Drive.objects.filter(node=OuterRef("node"), path=OuterRef("path"))
    others = same_path.exclude(state=Drive.State.REMOVED)
    successors = others.filter(~Q(state=Drive.State.GONE) | Q(pk__gt=OuterRef("pk")))
    is_replaced = Q(Exists(successors), state=Drive.State.GONE)
    leaving = set(Drive.objects.filter(Q(draining=True) | is_replaced).values_list("pk", flat=True))
    views = drive_views(statements.rows(DRIVES))
    return [view for view in views if view.weight > 0 and view.id not in leaving]


def topology(drives: Sequence[DriveView]) -> list[str]:
    """What an automatic choice depends on, one entry for each drive."""
    return [f"{drive.id} {drive.node} {drive.zone}" for drive in drives]


def choose(*, actor: str) -> None:
    """Record the policy that fits a new store. Call it in the transaction that adds the drives."""
    drives = [one for one in drives_in_service() if one.group == DEFAULT_GROUP]
    record(best_for(drives).name, DefaultPolicy.Source.AUTOMATIC, drives, actor=actor)


def record(name: str, source: str, drives: Sequence[DriveView], *, actor: str) -> None:
    """Store the policy, who chose it and for which drives. A new policy or source is audited."""
    old = DefaultPolicy.objects.first()
    is_same = old is not None and (old.policy, old.source) == (name, source)
    row = {"policy": name, "source": source, "topology": topology(drives)}
    if old is not None and old.policy != name:
        row["first_policy"] = old.first_policy or old.policy
    DefaultPolicy.objects.update_or_create(pk=1, defaults=row)
    if not is_same:
        audit.record(actor, _ACTION, _SUBJECT, policy=name, source=source, drives=len(drives))
