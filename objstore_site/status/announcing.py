"""This host's outbox. As a program, it sends the runner's problems while no monitor runs."""

from __future__ import annotations

import hashlib
import os
import sys
from contextlib import suppress
from pathlib import Path

import msgspec

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_features.health import addresses
from objstore_features.health.outbox import Outbox
from objstore_features.health.problems import Problem
from objstore_features.health.sent_by_peers import SentByPeers
from objstore_features.health.tracker import Tracker
from objstore_site.failover.reports import read_view
from objstore_site.home import membership
from objstore_site.system import temporary
from objstore_site.system.complaint import Complaint


def shared_outbox() -> Outbox:
    """One that leaves out what another host has sent."""
    return Outbox(record_files(), lambda: SentByPeers(config().redis.url, is_speaker=_is_speaker()))


def _is_speaker() -> bool:
    """A cluster without a primary has no Redis either. Its first running host speaks for it."""
    view, name = read_view(config().home), membership.node_name(config().home, 1)
    return view is None or bool(view.primary) or name not in view.up or name == min(view.up)


def record_files() -> list[Path]:
    """A refused start may have no home to write to, and is often repeated every few seconds."""
    files = [config().home / "run" / "announced.json"]
    with suppress(OSError, Complaint):
        digest = hashlib.sha256(os.fsencode(config().home)).hexdigest()[:12]
        files.append(temporary.private("announced") / f"{digest}.json")
    return files


def main(document: str) -> None:
    tracker, outbox = Tracker(), Outbox(record_files(), SentByPeers)
    for problem in msgspec.json.decode(document, type=list[Problem]):
        tracker.adopt(problem, clock.monotonic())
    outbox.load(tracker)
    known = [*(one.open() for one in addresses.read_copy()), *addresses.of_settings()]
    outbox.flush([one for one in known if not one.is_heartbeat], tracker)
    if outbox.errors:
        reasons = (f"{name}: {error}" for name, error in outbox.errors.items())
        sys.exit(f"objstore: This was not delivered to {' '.join(reasons)}")


if __name__ == "__main__":
    main(sys.argv[1])
