"""Opening a registered remote tier by name."""

from __future__ import annotations

from django.db import transaction

from buckets.models import StorageClass
from objects.store import Store
from objects.tiers import remote
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import TierUnavailable
from objstore_core.tenants import audit

_TIER = "SELECT backend, options, host_key FROM storage_class WHERE name = %s AND backend <> ''"


async def open_tier(store: Store, name: str) -> remote.RemoteTier:
    """The tier as it is configured now.

    An SFTP tier that was registered before host keys were checked has its server's key pinned here.
    """
    row = await store.lanes.fetch_one(MISC, _TIER, (name,))
    if row is None:
        raise TierUnavailable(f"{name} is not a remote tier.")
    backend, options, host_key = row
    tier = remote.connect(name, backend, bytes(options), host_key)
    if host_key is not None:
        return tier
    await store.control(_pin, name, await tier.offered_host_key())
    return await open_tier(store, name)


async def checked_tier(store: Store, name: str) -> remote.RemoteTier:
    """The same, after making sure that it answers and is the registered location."""
    tier = await open_tier(store, name)
    await tier.check()
    return tier


def remote_names() -> list[str]:
    """The names of all remote tiers."""
    tiers = StorageClass.objects.exclude(backend="").order_by("name")
    return list(tiers.values_list("name", flat=True))


@transaction.atomic
def _pin(name: str, host_key: str) -> None:
    if StorageClass.objects.filter(name=name, host_key=None).update(host_key=host_key) and host_key:
        audit.record("system", "storage_class.pin_host_key", name, host_key=host_key)
