"""Admits or refuses the requests of one process. Use it only on the store's event loop."""

from __future__ import annotations

from time import monotonic

from buckets.values import BucketView
from objects.rate_limits.adaptive import AdaptiveLimit
from objects.rate_limits.token_buckets import LocalBuckets, Refusal, SharedBuckets
from objstore_core.base.config import Config
from objstore_core.base.errors import RateLimited
from objstore_core.base.observability import metrics
from objstore_core.tenants.principal import Caller, RateLimit

SCOPE_HEADER = "x-objstore-rate-limit"
_MAX_BLOCKED = 10_000


class RateLimiter:
    def __init__(self, config: Config) -> None:
        limits = config.limits
        self.adaptive = AdaptiveLimit(
            limits.overload_latency_s, limits.overload_min_rate, limits.overload_max_rate
        )
        self._adaptive_buckets = LocalBuckets()
        self._shared = SharedBuckets(config.redis.url)
        # By credential and bucket name (None: any bucket): the scope that is empty, and until when.
        self._blocked: dict[tuple[str | None, str | None], tuple[str, float]] = {}

    def refuse_if_blocked(self, credential: str | None, bucket: str | None) -> None:
        """Repeat a refusal whose wait is not over. Takes no token, so it needs no signature."""
        if not self._blocked:
            return
        for key in ((credential, None), (credential, bucket)):
            if blocked := self._blocked.get(key):
                if monotonic() < blocked[1]:
                    raise _refused(blocked[0])
                del self._blocked[key]

    async def admit(self, caller: Caller | None, bucket: BucketView | None) -> None:
        """Count a request, or raise `RateLimited`.

        Pass `caller` only if it is authenticated, and `bucket` only if the request may use it.
        """
        credential = caller.key_id if caller else None
        if self._blocked:
            self.refuse_if_blocked(credential, bucket.name if bucket else None)
        # An anonymous request counts apart from the bucket's tenant.
        sender = caller.account_id if caller else bucket.name if bucket else None
        if sender is None:
            return
        now, adaptive, refusal = monotonic(), self.adaptive, None
        adaptive.advance(now)
        if adaptive.rate is not None:
            limit = RateLimit("adaptive", sender, adaptive.rate)
            refusal = self._adaptive_buckets.take([limit], now)
        limits = (caller.rate_limits if caller else ()) + _limits_of(bucket)
        if limits and refusal is None:
            refusal = await self._shared.take(limits)
        if refusal is not None:
            raise self._block(refusal, credential, bucket)
        adaptive.count(sender)

    async def admit_to_bucket(self, credential: str | None, bucket: BucketView) -> None:
        """Count a request against a bucket that was not known when it was admitted."""
        self.refuse_if_blocked(credential, bucket.name)
        if (limits := _limits_of(bucket)) and (refusal := await self._shared.take(limits)):
            raise self._block(refusal, credential, bucket)

    async def close(self) -> None:
        await self._shared.close()

    def _block(
        self, refusal: Refusal, credential: str | None, bucket: BucketView | None
    ) -> RateLimited:
        if len(self._blocked) >= _MAX_BLOCKED:
            self._blocked.clear()
        name = bucket.name if bucket and (refusal.scope == "bucket" or not credential) else None
        self._blocked[credential, name] = (refusal.scope, monotonic() + refusal.wait_s)
        return _refused(refusal.scope)


def _limits_of(bucket: BucketView | None) -> tuple[RateLimit, ...]:
    if bucket is None or bucket.rate_limit is None:
        return ()
    return (RateLimit("bucket", bucket.id.hex, bucket.rate_limit),)


def _refused(scope: str) -> RateLimited:
    metrics.rate_rejected.add()
    metrics.rate_refusals.add((scope,))
    return RateLimited(headers=((SCOPE_HEADER, scope),))
