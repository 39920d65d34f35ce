"""The source's KMS keys become keys of the same names here, with new key material."""

from __future__ import annotations

from contextlib import suppress
from uuid import UUID

from objstore_core.base.errors import KMSUnavailableException, StoreError
from objstore_core.kms import control
from objstore_core.kms.models import KmsKey
from objstore_core.kms.names import DEFAULT_KEY, name_of
from objstore_core.tenants.models import Tenant


def key_for(key_id: str, tenant_id: UUID, *, is_dry: bool = False) -> str:
    """`key_id`, whose key is created if need be, or the default key if the tenant cannot have it.

    Raises `KMSUnavailableException` while the provider is down.
    """
    name = name_of(key_id)
    if name and name != DEFAULT_KEY and not KmsKey.objects.filter(name=name).exists():
        if is_dry:
            return key_id
        try:
            control.create(name, tenant=Tenant.objects.get(pk=tenant_id).name, actor="import")
        except KMSUnavailableException:
            raise
        except StoreError:
            pass  # another task may have created it, which the check below finds
    with suppress(StoreError):
        control.require_usable(key_id, tenant_id)
        return key_id
    return DEFAULT_KEY
