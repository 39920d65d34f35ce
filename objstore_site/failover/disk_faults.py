"""What other members' watchdogs have reported."""

from __future__ import annotations

import logging
from time import monotonic

log = logging.getLogger("objstore_site.ha.guards")

_FRESH_S = 10.0


class DiskFaults:
    def __init__(self) -> None:
        self._heard: dict[str, tuple[str, float]] = {}

    def record(self, name: str, fault: str) -> None:
        if self.fresh().get(name) != fault:
            log.warning("The disk of the home or the database on %s %s", name, fault)
        self._heard[name] = fault, monotonic()

    def fresh(self) -> dict[str, str]:
        """The faults that still last, by host."""
        oldest = monotonic() - _FRESH_S
        return {name: fault for name, (fault, at) in self._heard.items() if at > oldest}
