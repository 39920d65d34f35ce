"""What the load balancer asks: does this process answer, and could it serve?

`/health` says only that the process runs. `/ready` checks the database, the master key and the
drives; its answer is remembered for a second, so asking often costs nothing. Requests work without
Redis, so its loss is only a warning.
"""

from __future__ import annotations

import asyncio
import contextlib
from time import monotonic

import psycopg
from redis.exceptions import RedisError

from objects.store import Store
from objstore_core.base import namespace
from objstore_core.base.errors import ConfigurationError, OutdatedDatabase, StoreError
from objstore_core.base.readiness_codes import NotReady, ReadinessCode
from objstore_core.base.settings.redis_url import RedisAddress
from objstore_core.base.wording import counted
from objstore_core.tenants.keyring import keyring
from storage_nodes.cluster import default_policy
from storage_nodes.cluster.inventory import count_active
from storage_nodes.policy import policy

_REMEMBER_S = 1.0
# Until the first good answer, which a starting store waits for.
_REMEMBER_AT_START_S = 0.1
_ANSWER_WITHIN_S = 5.0
# Well within a load balancer's timeout. A slower ping counts for a later answer.
_REDIS_WAIT_S = 0.25


class Readiness:
    """The answer to `/ready`, asked at most once a second."""

    def __init__(
        self, store: Store, redis_url: str, *, answer_within_s: float = _ANSWER_WITHIN_S
    ) -> None:
        self._answer_within_s = answer_within_s
        self._store = store
        address = RedisAddress.parse(redis_url) if redis_url else None
        self._redis = address.async_client(timeout_s=answer_within_s) if address else None
        self._not_ready: NotReady | None = None
        self._asked_at = float("-inf")
        self._remember_s = min(_REMEMBER_S, _REMEMBER_AT_START_S)
        self._lock = asyncio.Lock()
        self._ping: asyncio.Task[None] | None = None
        self.warning = ""
        self.is_being_replaced = False

    async def problems(self) -> list[str]:
        """Why this gateway cannot serve; empty when it can."""
        found = await self.check()
        return [found.text] if found else []

    async def check(self) -> NotReady | None:
        """Why this gateway cannot serve, with a code; None when it can."""
        if self.is_being_replaced:
            text = "writes keep failing in this worker; it is being replaced"
            return NotReady(ReadinessCode.BEING_REPLACED, text)
        if namespace.shared is not None and namespace.shared.is_isolated:
            return NotReady(ReadinessCode.ISOLATED, namespace.ISOLATED)
        async with self._lock:
            if monotonic() - self._asked_at >= self._remember_s:
                if self._ping is None or self._ping.done():
                    self._ping = asyncio.create_task(self._check_redis())
                    await asyncio.wait([self._ping], timeout=_REDIS_WAIT_S)
                self._not_ready = await self._check_storage()
                self._asked_at = monotonic()
                if self._not_ready is None:
                    self._remember_s = _REMEMBER_S
        if namespace.shared is not None and namespace.shared.is_catching_up:
            return self._not_ready or NotReady(ReadinessCode.CATCHING_UP, namespace.CATCHING_UP)
        return self._not_ready

    async def close(self) -> None:
        if self._ping is not None:
            self._ping.cancel()
        if self._redis is not None:
            with contextlib.suppress(RedisError, OSError):
                await self._redis.aclose()

    async def storage_problem(self) -> str:
        """What keeps this process from the database, the secrets or enough drives; or nothing."""
        found = await self._check_storage()
        return found.text if found else ""

    async def _check_storage(self) -> NotReady | None:
        if self._store.segments.is_database_outdated:
            return NotReady(ReadinessCode.DATABASE_OUTDATED, OutdatedDatabase().message)
        try:
            async with asyncio.timeout(self._answer_within_s):
                default = policy(await self._store.ask(default_policy.current))
                drives = await count_active(self._store.lanes, default.group)
                await self._store.ask(keyring().verify)
                needed = default.copies_fast
        except ConfigurationError:
            return NotReady(ReadinessCode.MASTER_KEY, "the master key is missing or wrong")
        except StoreError, psycopg.Error, TimeoutError:
            return NotReady(ReadinessCode.DATABASE_UNREACHABLE, "the database is unreachable")
        if drives < needed:
            text = f"{counted(drives, 'drive')} active, {needed} needed"
            return self._lacks_drives(default.group, text)
        reachable = await self._store.segments.count_reachable(needed, default.group)
        if reachable < needed:
            text = f"{counted(reachable, 'drive')} reachable from this gateway, {needed} needed"
            return self._lacks_drives(default.group, text)
        return None

    def _lacks_drives(self, group: str, text: str) -> NotReady:
        if self._store.segments.has_fenced_drive(group):
            return NotReady(ReadinessCode.WRITE_TEST_FAILED, text)
        return NotReady(ReadinessCode.TOO_FEW_DRIVES, text)

    async def _check_redis(self) -> None:
        if self._redis is None:
            return
        try:
            async with asyncio.timeout(self._answer_within_s):
                await self._redis.ping()
        except RedisError, OSError, TimeoutError:
            self.warning = "Redis is unreachable"
        else:
            self.warning = ""
