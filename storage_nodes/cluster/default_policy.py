"""The storage policy of new buckets: the configured one, else the one chosen for a small store."""

from __future__ import annotations

from core.config import config
from storage_nodes.models import DefaultPolicy
from tenants import audit

# By number of drives. Nine or more fit the setting's own default.
_POLICIES = {
    1: "rep-1",
    2: "rep-2",
    3: "rep-3",
    4: "ec-2-2",
    5: "ec-3-2",
    6: "ec-4-2",
    7: "ec-4-3",
    8: "ec-5-3",
}
_ACTION = "store.default_policy"
_SUBJECT = "store"


def current() -> str:
    """The name of the policy that a bucket created now gets."""
    configured = config().coding.default_policy
    if "OBJSTORE_CODING_DEFAULT_POLICY" in config().explicit:
        return configured
    return DefaultPolicy.objects.values_list("policy", flat=True).first() or configured


def choose(drive_count: int, *, actor: str) -> None:
    """Record the policy that fits a new store. Call it in the transaction that adds the drives."""
    if name := _POLICIES.get(drive_count):
        DefaultPolicy.objects.update_or_create(pk=1, defaults={"policy": name})
        audit.record(actor, _ACTION, _SUBJECT, policy=name, drives=drive_count)
