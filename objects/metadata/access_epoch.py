"""Which cached callers and buckets need no look-up while the database's access epoch is unchanged.

See docs/adr/0050-one-epoch-for-all-revisions.md.
"""

from __future__ import annotations

from time import monotonic

from objstore_core.base.db.pools import LOOKUP, Lanes

# After this time, the rows are read and compared with their digests again.
VALID_S = 10.0
# A period begins after so many full look-ups, so that a quiet or changing store wastes little.
AFTER_LOOKUPS = 16
_SETTLED = b"SELECT settled_access_epoch()"

# An access key and a bucket.
Names = tuple[str | None, str | None]


class Period:
    """`confirmed` has the revisions of the look-ups that were sent after the epoch had settled."""

    __slots__ = ("confirmed", "epoch", "until")

    def __init__(self, epoch: int | None = None) -> None:
        self.epoch = epoch
        self.until = 0.0 if epoch is None else monotonic() + VALID_S
        self.confirmed: dict[Names, tuple[object, ...]] = {}


class Epochs:
    """Belongs to one event loop."""

    __slots__ = ("_full_lookups", "_lanes", "period")

    def __init__(self, lanes: Lanes) -> None:
        self._lanes, self._full_lookups = lanes, 0
        self.period = Period()

    async def before_full_lookup(self) -> Period:
        """The period in which the answer may be confirmed."""
        if self.period.until <= monotonic():
            self._full_lookups += 1
            if self._full_lookups >= AFTER_LOOKUPS:
                self._full_lookups = 0
                [(epoch,)] = await self._lanes.call(LOOKUP, _SETTLED, ())
                self.period = Period(epoch)
        return self.period
