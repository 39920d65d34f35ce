"""Where MinIO's drives are, and what a process without a database knows of the switch."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from enum import StrEnum
from pathlib import Path

from objstore_core.base import clock
from objstore_core.base.complaint import Complaint
from objstore_core.base.io.files import replace_durably

# No bucket can have this name, so MinIO ignores it.
HIDDEN = ".objstore"
MINIO_SYSTEM = ".minio.sys"
# An idle MinIO tests its drives every 15 seconds, and saves its usage every minute.
IDLE_WRITES_S, ALL_WRITES_S = 17.0, 65.0
_STATE_FILE, _VARIABLES_FILE = "minio-state", "minio-variables.json"


class State(StrEnum):
    """The last two exist only in the home: they record why a start was refused."""

    READING = "reading"
    SERVING = "serving"
    CONVERTING = "converting"
    CONVERTED = "converted"
    OUTDATED = "outdated"
    OUTDATED_UNUSED = "outdated-unused"


def minio_drives(own_paths: Iterable[Path]) -> list[Path]:
    """The drives of MinIO in whose hidden folders these paths lie."""
    roots = {
        one.parent for path in own_paths for one in (path, *path.parents) if one.name == HIDDEN
    }
    return sorted(root for root in roots if os.path.lexists(root / MINIO_SYSTEM))


def state_in(home: Path) -> State | None:
    """The home's copy of the state, which every start renews from the database."""
    with suppress(OSError, ValueError):
        return State((home / _STATE_FILE).read_text().strip())
    return None


def record_state(home: Path, state: str) -> None:
    if state_in(home) != state:
        replace_durably(home / _STATE_FILE, f"{state}\n")


def variables_in(home: Path) -> dict[str, str] | None:
    """The home's copy of MinIO's stored settings, under the names of its variables."""
    with suppress(OSError, ValueError, AttributeError):
        saved = json.loads((home / _VARIABLES_FILE).read_bytes())
        return {name: value.strip() for name, value in saved.items()}
    return None


def record_variables(home: Path, variables: dict[str, str]) -> None:
    if variables_in(home) != variables:
        replace_durably(home / _VARIABLES_FILE, json.dumps(variables))


def activity(drives: Iterable[str | Path]) -> list[int]:
    """For each drive, the second at which MinIO last used its scratch directory."""
    found = []
    for scratch in (Path(drive, MINIO_SYSTEM, "tmp") for drive in drives):
        times = []
        with suppress(OSError):
            times.append(scratch.stat().st_mtime)
            for entry in scratch.iterdir():
                with suppress(OSError):
                    times.append(entry.lstat().st_mtime)
        if times:
            found.append(int(max(times)))
    return found


def has_run(drives: Iterable[str | Path], known: Sequence[int]) -> bool:
    """Whether MinIO has used the drives since `activity` gave `known`."""
    return not set(activity(drives)) <= set(known)


def require_stopped(
    drives: Sequence[Path], known: Sequence[int], say: Callable[[str], None]
) -> None:
    """Wait until a running MinIO would have shown itself. It takes no lock that could be tested."""
    wait_s = min(max(known, default=0) + IDLE_WRITES_S - clock.timestamp(), IDLE_WRITES_S)
    if wait_s > 1:
        say(f"Waiting {wait_s:.0f} s to see that MinIO has stopped.")
    until = clock.monotonic() + wait_s
    while not has_run(drives, known):
        if clock.monotonic() >= until:
            return
        time.sleep(0.2)
    raise Complaint(f"MinIO is still running on {drives[0]}. Stop it, and start again.")
