"""MFA codes are used up at the directory, which alone can change identities."""

from __future__ import annotations

from objstore_core.tenants.iam import mfa
from objstore_core.tenants.models import SecondFactor
from objstore_features.namespace.transport.calls import operation


@operation
def use_mfa_code(user_id: str, serial: str, code: str) -> int:
    return mfa.use_code(user_id, serial, code)


@operation
def use_mfa_step(device_id: int, step: int) -> bool:
    """For a code that another cell has checked. False if it has been used."""
    unused = SecondFactor.objects.filter(pk=device_id, last_step__lt=step)
    return bool(unused.update(last_step=step))
