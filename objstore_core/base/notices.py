"""What a start found that needs an operator, kept in the home for the status and the dashboard."""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from objstore_core.base.io.files import replace_durably

# Why the last start failed, why a recovery was refused, whether the keys are safe, and whether
# this is a copy.
START, RECOVERY, KEYS, COPY = "start", "recovery", "keys", "copy"
# What a cluster does about its damaged primary.
DAMAGE = "damage"
# For which other hosts a start waits.
WAITING = "waiting"
# Which processes keep dying, and which addresses take no messages.
CRASHES, DELIVERY = "crashes", "delivery"
# In the home: the saved addresses, for times without a database. It is empty if there are none.
ADDRESSES_FILE = "notification-addresses.json"
# In `run`. It tells the runner that this host refuses requests because its database is outdated.
OUTDATED_FILE = "outdated"
# In `run`. It tells the runner that a check has found damage in the database.
DAMAGE_FILE = "damage"
# In the home of a copy, with the original's path, until it takes ownership.
COPY_FILE = "copy-of"


@dataclass(frozen=True)
class Notice:
    """A cause, and what to do about it."""

    problem: str
    fix: str = ""
    is_critical: bool = False

    def __str__(self) -> str:
        return f"{self.problem} {self.fix}".strip()


def post(home: Path, topic: str, notice: Notice | None) -> None:
    """Replace or withdraw the notice. A home that is full or does not exist gets none."""
    file = home / "run" / f"{topic}.notice"
    with suppress(OSError):
        if notice is None:
            file.unlink()
        elif notice != read(home).get(topic):
            replace_durably(file, json.dumps(asdict(notice)) + "\n")


def signal_outdated(home: Path) -> None:
    """Leave `OUTDATED_FILE` for the runner, if this home has one."""
    with suppress(OSError):
        (home / "run" / OUTDATED_FILE).touch()


def signal_damage(home: Path) -> None:
    """Leave `DAMAGE_FILE` for the runner, if this home has one."""
    with suppress(OSError):
        (home / "run" / DAMAGE_FILE).touch()


def read(home: Path) -> dict[str, Notice]:
    """The current notices by topic."""
    found = {}
    for topic in (START, WAITING, RECOVERY, DAMAGE, KEYS, COPY, CRASHES, DELIVERY):
        with suppress(OSError, ValueError, TypeError):
            found[topic] = Notice(**json.loads((home / "run" / f"{topic}.notice").read_bytes()))
    return found
