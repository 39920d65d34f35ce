"""Distinguished names, in the spelling in which policies compare them too."""

from objstore_core.tenants.policy.dn import MAX_LENGTH, is_within, normalize

__all__ = ["MAX_LENGTH", "is_within", "normalize"]
