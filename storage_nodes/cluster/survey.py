"""The figures that take a scan of all segments, fresh or from the last `survey` job."""

import json
from dataclasses import asdict
from typing import Any

from objstore_core.django_helpers import statements
from objstore_core.jobs import control
from objstore_core.jobs.catalogue import SURVEY
from storage_nodes.cluster import baseline, exposure, lost_data, space
from storage_nodes.cluster.redundancy import Redundancy, redundancy
from storage_nodes.maintenance import checks

# Up to this many segments a scan is cheap, so status does not use the survey.
SMALL_STORE_SEGMENTS = 2000

_SEGMENTS = """
    SELECT state, count(*), coalesce(sum(size), 0)::bigint FROM segment
     GROUP BY state ORDER BY state
"""


def measure() -> dict[str, Any]:
    """Redundancy of stored data, space and scrub coverage."""
    states = _states()
    settled = baseline.measure() if _is_large(states) else None
    return {
        "stored": settled.current()[0] if settled else exposure.of_store(),
        "space": space.usage(),
        "scrub": checks.coverage(),
        "states": states,
        "baseline": asdict(settled) if settled else None,
    }


def latest() -> dict[str, Any] | None:
    """The same without the scan, a few minutes old; None before the first survey."""
    saved = control.last_cursor(SURVEY)
    return json.loads(saved) if saved else None


def current(*, scan: bool = False, may_scan: bool = True) -> dict[str, Any]:
    """The figures for status. It scans if asked to, or if the last survey has no valid baseline.

    Otherwise redundancy is brought up to date, and the other totals are as of `surveyed_at`.
    Without `may_scan`, a large store without a valid baseline gets the last survey as it is.
    """
    saved = None if scan else latest()
    settled = baseline.Baseline(**saved["baseline"]) if saved and saved.get("baseline") else None
    if saved and settled and settled.is_valid():
        stored, counts = settled.current()
        return {
            "segments": {"states": saved["states"], **asdict(counts)},
            "stored": stored,
            "space": saved["space"],
            "scrub": saved["scrub"],
            "surveyed_at": settled.at,
        }
    if saved and not may_scan and _is_large(saved.get("states", {})):
        return _as_surveyed(saved)
    return {
        "segments": {"states": _states(), **asdict(redundancy())},
        "stored": exposure.of_store(),
        "space": space.usage(),
        "scrub": checks.coverage(),
        "surveyed_at": None,
    }


def _as_surveyed(saved: dict[str, Any]) -> dict[str, Any]:
    levels = saved["stored"]["levels"]
    unreadable = sum(one["segments"] for one in levels if one["drives"] < 0)
    counts = Redundancy(
        degraded=sum(one["segments"] for one in levels if one["degraded"]),
        out_of_reach=0,
        unreadable=max(0, unreadable - lost_data.counts()["segments"]),
        spare_drives=min((one["drives"] for one in levels if one["segments"]), default=None),
    )
    return {
        "segments": {"states": saved["states"], **asdict(counts)},
        "stored": saved["stored"] | {"journal": exposure.of_journal()},
        "space": saved["space"],
        "scrub": saved["scrub"],
        "surveyed_at": None,
    }


def _is_large(states: dict[str, dict[str, int]]) -> bool:
    return sum(one["count"] for one in states.values()) > SMALL_STORE_SEGMENTS


def _states() -> dict[str, dict[str, int]]:
    rows = statements.rows(_SEGMENTS)
    return {state: {"count": count, "bytes": size} for state, count, size in rows}
