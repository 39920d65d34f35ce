"""The principal that a link's or an import's job acts as."""

from __future__ import annotations

from buckets.values import BucketView
from objects.access.authorization import check_now_and_at_commit
from objects.metadata.found import Found, Question
from objects.store import Store
from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, NoSuchBucket
from objstore_core.tenants.delegation import Delegation
from objstore_core.tenants.iam import delegating
from objstore_core.tenants.principal import Caller
from objstore_features.replication.models import Link
from objstore_features.replication.transfers.links import delegation_of

# A running job notices a change of its principal's policies after so long.
MAX_AGE_S = 1.0


def is_author(delegation: Delegation, caller: Caller | None) -> bool:
    """Whether rules run as a user or session that saved them, not as a passed role or the tenant.

    An author must not write through its rules what it is denied to write itself.
    """
    return delegation.passed_for is None and not (caller and caller.is_root)


class Principal:
    """The job's thread loads it, and the transfers in flight use what was loaded last."""

    def __init__(self, delegation: Delegation) -> None:
        self._load(delegation)

    @classmethod
    def of_link(cls, link: Link) -> Principal:
        return cls(delegation_of(BucketView.of(link.bucket)))

    def refresh(self, delegation: Delegation | None = None) -> None:
        """Switch to another delegation, or reload the policies if they are old. Blocks."""
        delegation = delegation or self._delegation
        if delegation != self._delegation or clock.monotonic() - self._loaded_at > MAX_AGE_S:
            self._load(delegation)

    @property
    def caller(self) -> Caller | None:
        """Raises `AccessDenied` if nobody can act as this principal any more."""
        loaded = self._loaded
        if isinstance(loaded, str):
            raise AccessDenied(f"{loaded} Save the replication rules again to resume.")
        return loaded

    @property
    def is_author(self) -> bool:
        return is_author(self._delegation, self.caller)

    async def look_up(
        self, store: Store, bucket: BucketView, key: str | None = None, version: str | None = None
    ) -> Found:
        """As `authorization.look_up`. `NoSuchBucket` if this very bucket is gone."""
        found = await store.look(Question(None, bucket.name, key, version, key is not None))
        if found.bucket is None or found.bucket.id != bucket.id:
            raise NoSuchBucket(bucket_name=bucket.name)
        check_now_and_at_commit(found, self._identify)
        return found

    def _identify(self, found: Found) -> None:
        found.caller = self.caller

    def _load(self, delegation: Delegation) -> None:
        self._loaded: Caller | str | None
        try:
            self._loaded = delegating.load(delegation)
        except AccessDenied as error:
            self._loaded = error.message
        self._delegation, self._loaded_at = delegation, clock.monotonic()
