"""A rate that no tenant may exceed in this process while the store is overloaded.

The store is overloaded when most small requests are slow or time out for several seconds. The
rate starts below that of the busiest tenant, so the lighter ones are not affected.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Hashable

from objstore_core.base.errors import (
    RequestStalled,
    ServiceUnavailable,
    SlowDown,
    StoreError,
    UnknownOutcome,
)
from objstore_core.base.observability import metrics

log = logging.getLogger(__name__)

WINDOW_S = 1.0
# A window with fewer samples proves nothing.
MIN_SAMPLES = 20
BAD_WINDOWS = 3
MIN_RATE = 50.0
DECREASE, INCREASE = 0.7, 1.5
# After so long without a verdict of overload, the limit is lifted.
LIFT_AFTER_S = 10.0
# Errors that less load can cure, unlike a lost drive, a full store or a missing key.
_OVERLOAD = (SlowDown, ServiceUnavailable, UnknownOutcome, RequestStalled)


class AdaptiveLimit:
    """`rate` is in requests per second, and None while there is no limit."""

    def __init__(self, slow_s: float, min_rate: float = MIN_RATE, max_rate: float = 0) -> None:
        self._min_rate, self._max_rate = min_rate, max_rate or math.inf
        self._slow_s = slow_s
        self.rate: float | None = None
        self._window_end = self._lift_at = 0.0
        self._admitted: dict[Hashable, int] = {}
        self._samples = self._bad_samples = self._bad_windows = 0
        self._busiest = 0.0  # the highest rate of a tenant since the last good window

    def count(self, tenant: Hashable) -> None:
        self._admitted[tenant] = self._admitted.get(tenant, 0) + 1

    def observe(self, duration_s: float, error: StoreError | None) -> None:
        """A small request's time in the store, without any time spent waiting for its client."""
        self._samples += 1
        if duration_s > self._slow_s or isinstance(error, _OVERLOAD):
            self._bad_samples += 1

    def advance(self, now: float) -> None:
        """Adjust the rate if a window has ended."""
        if now < self._window_end:
            return
        elapsed_s = now - self._window_end + WINDOW_S
        if elapsed_s > LIFT_AFTER_S:
            self._bad_windows, self._busiest = 0, 0.0
        elif self._slow_s:
            self._judge(max(self._admitted.values(), default=0) / elapsed_s, now)
        if self.rate is not None and now >= self._lift_at:
            log.info("The overload has ended; lifting the adaptive rate limit")
            self.rate = None
        metrics.adaptive_limited.set(int(self.rate is not None))
        self._window_end = now + WINDOW_S
        self._admitted = {}
        self._samples = self._bad_samples = 0

    def _judge(self, busiest: float, now: float) -> None:
        self._busiest = max(self._busiest, busiest)
        if 2 * self._bad_samples <= self._samples:
            if self._samples:
                self._bad_windows, self._busiest = 0, busiest
                self.rate = self.rate and min(self.rate * INCREASE, self._max_rate)
            return
        self._bad_windows += self._samples >= MIN_SAMPLES
        # If nobody sends much, load is not the cause, and refusing requests would not help.
        if self._bad_windows < BAD_WINDOWS or self._busiest <= self._min_rate:
            return
        if self.rate is None:
            log.warning("The store is overloaded; limiting the request rate of the busiest tenants")
        lowered = DECREASE * min(self._busiest, self.rate or self._busiest)
        self.rate = max(self._min_rate, min(lowered, self._max_rate))
        self._lift_at = now + LIFT_AFTER_S
