"""The figures that take a scan of all segments, fresh or from the last `survey` job."""

import json
from typing import Any

from jobs import control
from jobs.catalogue import SURVEY
from storage_nodes.cluster import exposure, space
from storage_nodes.maintenance import checks


def measure() -> dict[str, Any]:
    """Redundancy of stored data, space and scrub coverage."""
    return {"stored": exposure.of_store(), "space": space.usage(), "scrub": checks.coverage()}


def latest() -> dict[str, Any] | None:
    """The same without the scan, a few minutes old; None before the first survey."""
    saved = control.last_cursor(SURVEY)
    return json.loads(saved) if saved else None
