"""The storage policy of new buckets: the configured one, else the one in the database.

`buckets.default_policy` changes it, because the buckets that follow it change with it.
"""

from __future__ import annotations

from objstore_core.base.config import config
from storage_nodes.models import DefaultPolicy
from storage_nodes.policy import policy

SETTING = "OBJSTORE_CODING_DEFAULT_POLICY"


def current() -> str:
    """The name of the policy that a bucket created now gets."""
    configured = config().coding.default_policy
    if is_configured():
        return configured
    return DefaultPolicy.objects.values_list("policy", flat=True).first() or configured


def is_configured() -> bool:
    """Whether this process has the setting, which overrides the database."""
    return SETTING in config().explicit


def narrows_to(drive_count: int) -> bool:
    """Whether the automatic choice would go back to a policy for so few drives.

    It widened by itself, so it must not keep an operator from draining the drives that a new one
    replaces. It never goes below the policy that the store began with.
    """
    row = DefaultPolicy.objects.filter(source=DefaultPolicy.Source.AUTOMATIC).first()
    if row is None or not row.first_policy or is_configured():
        return False
    return drive_count >= policy(row.first_policy).width
