"""The names of backup files. Listing them gives most of the catalog (docs/formats/backup.md)."""

from __future__ import annotations

import re
import secrets
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

_ID = r"[0-9]{8}t[0-9]{6}z[0-9a-f]{6}"
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND = timedelta(milliseconds=1)

# Group 1 is the backup's id, or the chain's.
OF_BACKUP = re.compile(rf"(?:base|info|pass|fail)-({_ID})(?:-[0-9]+)?\.bak")
INFO = re.compile(rf"info-({_ID})\.bak")
TEST = re.compile(rf"(?:pass|fail)-({_ID})-([0-9]+)\.bak")
HISTORY = re.compile(rf"history-({_ID})-([0-9a-f]{{8}})\.bak")
_WAL = re.compile(
    rf"wal-({_ID})-([0-9a-f]{{8}})-([0-9a-f]{{16}})-([0-9a-f]{{16}})-([0-9]+)-([cp])\.bak"
)


def new_id(now: datetime) -> str:
    """An id for a backup or a chain. Ids sort by time."""
    return id_prefix(now) + secrets.token_hex(3)


def id_prefix(at: datetime) -> str:
    """Sorts after the ids of earlier seconds, and before all others."""
    return at.astimezone(UTC).strftime("%Y%m%dt%H%M%Sz")


def part(backup_id: str, index: int) -> str:
    return f"base-{backup_id}-{index:06d}.bak"


def info(backup_id: str) -> str:
    return f"info-{backup_id}.bak"


def test_result(backup_id: str, at: datetime, *, passed: bool) -> str:
    return f"{'pass' if passed else 'fail'}-{backup_id}-{to_ms(at)}.bak"


def history(chain: str, timeline: int) -> str:
    return f"history-{chain}-{timeline:08x}.bak"


def to_ms(at: datetime) -> int:
    return (at - _EPOCH) // _MILLISECOND


def floor_ms(at: datetime) -> datetime:
    """The time as a name keeps it."""
    return _EPOCH + to_ms(at) * _MILLISECOND


def from_ms(text: str) -> datetime:
    return _EPOCH + int(text) * _MILLISECOND


@dataclass(frozen=True, slots=True)
class WalRange:
    """The bytes [start, end) of one timeline's WAL, archived at the time `at`.

    `is_current`: the WAL up to `end` has every commit before `at`, and one after it.
    """

    chain: str
    timeline: int
    start: int
    end: int
    at: datetime
    is_current: bool

    @property
    def name(self) -> str:
        place = f"{self.chain}-{self.timeline:08x}-{self.start:016x}-{self.end:016x}"
        return f"wal-{place}-{to_ms(self.at)}-{'c' if self.is_current else 'p'}.bak"

    @classmethod
    def parse(cls, name: str) -> WalRange | None:
        """None for any other kind of file."""
        match = _WAL.fullmatch(name)
        if match is None:
            return None
        timeline, start, end = (int(match[group], 16) for group in (2, 3, 4))
        return cls(match[1], timeline, start, end, from_ms(match[5]), match[6] == "c")
