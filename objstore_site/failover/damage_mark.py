"""The record that this host's copy of the database is damaged.

It lies outside the data directory, where a rewind would delete it and a clone would copy it.
"""

from __future__ import annotations

import msgspec

from objstore_core.base.io.files import replace_durably
from objstore_site.failover.site import Site

_FILE = "damaged.json"


class Mark(msgspec.Struct, frozen=True, kw_only=True):
    """`is_deposed` is set once another host has been the primary, and forbids a promotion."""

    version: int = 1
    damage: str
    epoch: int
    found_at: float
    is_deposed: bool = False


def read(site: Site, epoch: int) -> Mark | None:
    """None if this epoch's copy is not known to be damaged."""
    try:
        mark = msgspec.json.decode((site.directory / _FILE).read_bytes(), type=Mark)
    except OSError, msgspec.DecodeError:
        return None  # the next check would find the damage again
    return mark if mark.epoch == epoch else None


def is_deposed(site: Site, epoch: int) -> bool:
    """Whether this host's copy must not be promoted."""
    mark = read(site, epoch)
    return mark is not None and mark.is_deposed


def write(site: Site, mark: Mark) -> None:
    """Record it durably."""
    replace_durably(site.directory / _FILE, msgspec.json.encode(mark))


def clear(site: Site) -> None:
    """The copy was replaced, or has passed a later check."""
    (site.directory / _FILE).unlink(missing_ok=True)
