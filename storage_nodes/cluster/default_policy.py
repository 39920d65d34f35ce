"""The storage policy of new buckets: the configured one, else the one in the database.

`buckets.default_policy` changes it, because the buckets that follow it change with it.
"""

from __future__ import annotations

from core.config import config
from storage_nodes.models import DefaultPolicy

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
