"""Token buckets in Redis, and in this process. Each holds one second of its rate.

A request takes a token from all of its buckets, or from none.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import OrderedDict
from collections.abc import Sequence
from time import monotonic
from typing import Any, NamedTuple

import orjson
from redis.exceptions import RedisError

from objstore_core.base.db.coalesce import Coalescer
from objstore_core.base.observability import metrics
from objstore_core.base.settings.redis_url import RedisAddress
from objstore_core.tenants.principal import RateLimit

log = logging.getLogger(__name__)

REDIS_TIMEOUT_S = 0.5
REDIS_RETRY_S = 5.0
_MAX_LOCAL_BUCKETS = 10_000
_MAX_BATCH = 256

# ARGV[1]: for each request, its limits as [index into KEYS, rate]. Returns for each request the
# position of the limit that refuses it (0 for none) and the microseconds until that has a token.
# The time is Redis's own, so the gateways' clocks do not matter. A missing bucket is full.
_TAKE = """
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
local tokens, answers = {}, {}
for n, limits in ipairs(cjson.decode(ARGV[1])) do
    local refusing, wait = 0, 0
    for position, limit in ipairs(limits) do
        local key, rate = KEYS[limit[1]], limit[2]
        if not tokens[key] then
            local kept = redis.call('HMGET', key, 'tokens', 'at')
            tokens[key] = kept[1]
                and math.min(rate, kept[1] + math.max(0, now - kept[2]) * rate / 1000000) or rate
        end
        local needed = math.ceil((1 - tokens[key]) * 1000000 / rate)
        if needed > wait then refusing, wait = position, needed end
    end
    if refusing == 0 then
        for _, limit in ipairs(limits) do tokens[KEYS[limit[1]]] = tokens[KEYS[limit[1]]] - 1 end
    end
    answers[n] = {refusing, wait}
end
for key, left in pairs(tokens) do
    redis.call('HSET', key, 'tokens', left, 'at', string.format('%.0f', now))
    redis.call('PEXPIRE', key, 2000)
end
return answers
"""


class Refusal(NamedTuple):
    scope: str
    wait_s: float


class LocalBuckets:
    def __init__(self) -> None:
        # Tokens, and when they were counted.
        self._levels: OrderedDict[tuple[str, str], tuple[float, float]] = OrderedDict()

    def take(self, limits: Sequence[RateLimit], now: float) -> Refusal | None:
        levels = []
        for scope, name, rate in limits:
            tokens, at = self._levels.get((scope, name), (rate, now))
            tokens = min(rate, tokens + (now - at) * rate)
            if tokens < 1:
                return Refusal(scope, (1 - tokens) / rate)
            levels.append(((scope, name), tokens))
        for key, tokens in levels:
            self._levels[key] = (tokens - 1, now)
            self._levels.move_to_end(key)
        while len(self._levels) > _MAX_LOCAL_BUCKETS:
            self._levels.popitem(last=False)
        return None


class SharedBuckets:
    """Concurrent requests share a round trip. Without Redis, each process counts by itself."""

    def __init__(self, redis_url: str) -> None:
        self._url = redis_url
        self._script: Any = None
        self._retry_at = 0.0
        self._local = LocalBuckets()
        self._batches: Coalescer[Sequence[RateLimit], Refusal | None] = Coalescer(
            self._send, max_batch=_MAX_BATCH, lanes=1
        )

    async def take(self, limits: Sequence[RateLimit]) -> Refusal | None:
        return await self._batches.ask(limits)

    async def close(self) -> None:
        await self._batches.drain()
        if self._script is not None:
            with contextlib.suppress(RedisError, OSError):
                await self._script.registered_client.aclose()

    async def _send(self, requests: list[Sequence[RateLimit]]) -> list[Refusal | None]:
        if self._url and monotonic() >= self._retry_at:
            try:
                async with asyncio.timeout(REDIS_TIMEOUT_S):
                    return await self._take_in_redis(requests)
            except (RedisError, OSError, TimeoutError) as error:
                self._retry_at = monotonic() + REDIS_RETRY_S
                log.warning("Redis failed; rate limits apply per process for now: %r", error)
        metrics.rate_fallbacks.add(by=len(requests))
        return [self._local.take(limits, monotonic()) for limits in requests]

    async def _take_in_redis(self, requests: list[Sequence[RateLimit]]) -> list[Refusal | None]:
        if self._script is None:
            client = RedisAddress.parse(self._url).async_client(timeout_s=REDIS_TIMEOUT_S)
            self._script = client.register_script(_TAKE)
        keys: dict[str, int] = {}
        asked = [
            [
                (keys.setdefault(f"objstore:rate:{scope}:{name}", len(keys) + 1), rate)
                for scope, name, rate in limits
            ]
            for limits in requests
        ]
        answers = await self._script(keys=list(keys), args=[orjson.dumps(asked)])
        return [
            Refusal(limits[position - 1].scope, wait_us / 1e6) if position else None
            for limits, (position, wait_us) in zip(requests, answers, strict=True)
        ]
