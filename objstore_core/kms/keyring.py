"""Wrapping and unwrapping data keys on the data path.

Data keys of external providers are never cached, so one that revokes access stops the next request.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import NamedTuple, TypeVar
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.db.pools import MISC, Lanes
from objstore_core.base.errors import (
    KMSDisabledException,
    KMSNotFoundException,
    KMSUnavailableException,
)
from objstore_core.base.io import deadline
from objstore_core.base.observability import metrics
from objstore_core.kms.providers.base import (
    LOCAL,
    SECRET,
    Provider,
    ProviderError,
    destination,
    provider,
)

log = logging.getLogger("kms.keyring")

T = TypeVar("T")

# How long a process may miss that a key was rotated or disabled.
CACHE_S = 2.0
_MAX_CACHED = 10_000
_KEY = """
SELECT name, tenant_id, enabled, versions FROM kms_key k
 WHERE same(name, %s) AND verified('kms_key', k)
"""


class Key(NamedTuple):
    name: str
    tenant_id: UUID | None
    enabled: bool
    versions: list[list[str]]

    @property
    def version(self) -> int:
        return len(self.versions)


def not_found(key_id: str) -> KMSNotFoundException:
    return KMSNotFoundException(f"There is no KMS key {key_id[:200]!a} for this bucket's tenant.")


class Keyring:
    """One for each process."""

    def __init__(self, lanes: Lanes, timeout_s: float) -> None:
        self._lanes = lanes
        self._timeout_s = timeout_s
        self._cached: dict[str, tuple[float, Key]] = {}

    async def key(self, name: str, *, version: int = 1, tenant_id: UUID | None = None) -> Key:
        """An enabled key that has `version`. Given a tenant, one that the tenant may use."""
        expires, key = self._cached.get(name, (0.0, None))
        now = clock.monotonic()
        if key is None or expires <= now or key.version < version or not key.enabled:
            row = await self._lanes.fetch_one(MISC, _KEY, (name,))
            key = None if row is None else Key(*row)
            if key is None or key.version < version:
                raise not_found(name)
            if len(self._cached) >= _MAX_CACHED:
                self._cached.clear()
            self._cached[name] = (now + CACHE_S, key)
        if tenant_id is not None and key.tenant_id not in (None, tenant_id):
            raise not_found(name)
        if not key.enabled:
            raise KMSDisabledException(f"The KMS key {name} is disabled.")
        return key

    async def wrap(self, key: Key, data_key: bytes) -> str:
        """Wrap under the key's newest version."""
        kind, reference = key.versions[-1]
        return await self._call(key, kind, "wrap", lambda one: one.wrap(reference, data_key))

    async def unwrap(self, name: str, version: int, wrapped: str) -> bytes:
        key = await self.key(name, version=version)
        kind, reference = key.versions[version - 1]
        return await self._call(key, kind, "unwrap", lambda one: one.unwrap(reference, wrapped))

    async def _call(self, key: Key, kind: str, operation: str, use: Callable[[Provider], T]) -> T:
        try:
            if kind in (LOCAL, SECRET):
                result = use(provider(kind))
            else:
                result = await deadline.acall(
                    destination(kind), lambda: use(provider(kind)), timeout_s=self._timeout_s
                )
        except (ProviderError, TimeoutError) as error:
            metrics.kms_operations.add((kind, operation, "failed"))
            about = {"key": key.name, "provider": kind, "why": str(error) or "timed out"}
            log.warning("Key provider failed", extra=about)
            raise KMSUnavailableException(
                f"The {kind} provider of the KMS key {key.name} is unreachable or refused the"
                " request. Try again later."
            ) from error
        metrics.kms_operations.add((kind, operation, "done"))
        return result
