"""The former checks of a start, expressed through its facts and its plan."""

from collections.abc import Sequence
from enum import StrEnum, auto
from pathlib import Path

from objstore_core.base.config import Config
from objstore_core.base.db import damage
from objstore_site.home.contents import KEYS_FILE as KEYS_FILE
from objstore_site.home.directory import Home
from objstore_site.processes import job_runtime
from objstore_site.startup import database_files
from objstore_site.startup.execution import require_plan
from objstore_site.startup.facts import Invocation, LiveCopy
from objstore_site.startup.gathering import gather
from storage_nodes.volumes.mounts import FSTAB as FSTAB

NEEDS_RECOVERY = 75


class Stage(StrEnum):
    """What `Step` has replaced."""

    COMPARE = auto()
    RECOVER = auto()
    PREPARE = auto()
    REFRESH = auto()


def check(config: Config, drives: Sequence[Path]) -> None:
    """Raises `Complaint` if a start on these drives would be refused."""
    require_plan(gather(config, Invocation(drives=tuple(drives))))


def refuse_unsafe_start(config: Config, given: Sequence[Path]) -> None:
    """The same as `check`."""
    check(config, given)


def prefers_threads(config: Config) -> bool:
    """Whether the runner would run all jobs in one process."""
    return job_runtime.choose(config) is job_runtime.JobRuntime.THREADS


def shows_damage(message: str) -> bool:
    """Whether an error of PostgreSQL without a SQLSTATE means damage."""
    return damage.is_damage("", message)


def note_if_copied(home: Home) -> bool:
    """Whether the database was copied while it ran. The answer is recorded."""
    database_files.mark(home, state := database_files.live_copy(home))
    return state is not LiveCopy.NO
