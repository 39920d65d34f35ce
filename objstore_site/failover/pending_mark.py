"""A history mark that this host still has to put on drives, for commits that the primary lacks.

One marked drive holds collection. With two, the cluster refuses requests until it has merged.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from uuid import uuid4

import msgspec

from objstore_core.base.io.files import replace_durably
from objstore_site.failover.reports import Report
from objstore_site.failover.site import Site
from storage_nodes.node.history_mark import UNREADABLE, Mark

ADVICE = "It is kept, and collection is held until `objstore reconcile` gives its last commits up."


class PendingMark(msgspec.Struct, frozen=True, kw_only=True):
    version: int = 1
    mark: Mark
    # Whether the commits are in the journal, and one drive already has the mark.
    is_journaled: bool = False
    # Whether they revoke access or lock an object.
    restricts: bool = False

    def is_due(self, primary: Report, reports: Mapping[str, Report]) -> bool:
        """The cluster stops for a merge once that can run, or sooner to keep access revoked."""
        if not self.is_journaled:
            return True
        # No node can register until the primary has a standby.
        can_commit = primary.roster.anchor or any(one.is_streaming for one in primary.standbys)
        can_merge = all(host.name in reports for host in primary.roster.hosts)
        return bool(can_commit) and (can_merge or self.restricts)


def unmergeable() -> PendingMark:
    """For commits that cannot be read. `objstore reconcile` quarantines unknown segments."""
    return PendingMark(mark=Mark(history=uuid4(), position=UNREADABLE))


def read(site: Site) -> PendingMark | None:
    try:
        return msgspec.json.decode(_file(site).read_bytes(), type=PendingMark)
    except FileNotFoundError:
        return None
    except msgspec.DecodeError:
        return unmergeable()


def write(site: Site, pending: PendingMark) -> None:
    """A journaled mark is not replaced by a weaker one, since it holds collection too."""
    earlier = read(site)
    if pending.is_journaled or not (earlier and earlier.is_journaled):
        replace_durably(_file(site), msgspec.json.encode(pending).decode() + "\n")


def clear(site: Site) -> None:
    _file(site).unlink(missing_ok=True)


def _file(site: Site) -> Path:
    return site.directory / "pending-mark.json"
