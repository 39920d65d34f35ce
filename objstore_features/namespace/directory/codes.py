"""MFA codes are used up at the directory, which alone can change identities."""

from __future__ import annotations

from objstore_core.tenants.iam import mfa
from objstore_features.namespace.transport.calls import operation


@operation
def use_mfa_code(user_id: str, serial: str, code: str) -> int:
    return mfa.use_code(user_id, serial, code)
