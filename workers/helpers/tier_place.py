"""The owner record of a remote tier."""

from __future__ import annotations

from buckets.models import StorageClass
from objects.store import Store
from objects.tiers.backends import owner_file
from objects.tiers.registered import checked_tier, open_tier
from objstore_core.base.errors import TierUnavailable
from storage_nodes.ownership.places import CannotRecord, Place
from storage_nodes.ownership.record import record_name
from workers.helpers import lanes


class TierPlace(Place):
    """Raises `TierUnavailable` if the tier is down."""

    def __init__(self, tier_name: str) -> None:
        super().__init__(f"the tier {tier_name}")
        self._tier_name = tier_name
        self._is_immutable = StorageClass.objects.filter(name=tier_name, immutable=True).exists()
        self.follows_database = not self._is_immutable

    def read(self) -> str:
        return lanes.call(self._read)

    def write(self, text: str, *, is_takeover: bool = False) -> None:
        try:
            lanes.call(self._write, text, is_takeover)
        except TierUnavailable as error:
            is_refused = self._is_immutable and owner_file.is_forbidden(error.__cause__)
            if not (is_refused or isinstance(error.__cause__, owner_file.WriteOnce)):
                raise
            lanes.call(checked_tier, self._tier_name)
            raise CannotRecord(error.message) from error

    async def _read(self, store: Store) -> str:
        return await (await open_tier(store, self._tier_name)).read_owner(record_name())

    async def _write(self, store: Store, text: str, is_takeover: bool) -> None:
        tier = await open_tier(store, self._tier_name)
        await tier.write_owner(record_name(), text, is_takeover=is_takeover)
