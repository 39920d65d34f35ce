"""How long to wait before a retry: exponential backoff with jitter."""

from __future__ import annotations

import math
import random

# The largest share by which a delay is shortened.
JITTER = 0.25
# A larger exponent would overflow in the end.
_MAX_DOUBLINGS = 30


def delay_s(
    failures: int, first_s: float, max_s: float = math.inf, *, seed: float | None = None
) -> float:
    """The delay after `failures` failures in a row: `first_s`, then doubled up to `max_s`.

    Jitter only shortens a delay, and never below `first_s`, so both bounds hold. A caller that
    computes the same delay repeatedly, instead of storing it, passes a `seed` to get one answer.
    """
    longest_s = min(first_s * 2.0 ** min(failures - 1, _MAX_DOUBLINGS), max_s)
    spread_s = max(0.0, min(longest_s * JITTER, longest_s - first_s))
    share = random.random() if seed is None else random.Random(seed).random()
    return longest_s - share * spread_s
