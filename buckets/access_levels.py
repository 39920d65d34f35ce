"""The access levels of INTELLIGENT_TIERING as plain values, and which one an object belongs in."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from objstore_core.base.errors import InvalidArgument

INTELLIGENT_TIERING = "INTELLIGENT_TIERING"
# From hot to cold.
LEVELS = ("frequent", "infrequent", "archive_instant", "archive", "deep_archive")
FREQUENT, INFREQUENT, ARCHIVE_INSTANT, ARCHIVE, DEEP_ARCHIVE = LEVELS
# The levels that need a restore, with S3's names for them. Buckets opt in and set their days.
ARCHIVE_TIERS = {ARCHIVE: "ARCHIVE_ACCESS", DEEP_ARCHIVE: "DEEP_ARCHIVE_ACCESS"}
DEFAULT_DAYS = {INFREQUENT: 30, ARCHIVE_INSTANT: 90}
# Smaller objects are not tracked, and stay in the frequent level.
MIN_SIZE_BYTES = 128 << 10
# The mapped levels as one value, for `levels_from`.
MAPPED = """ARRAY(
    SELECT json_build_array(name, days, storage_policy, drive_group, tier) FROM access_level)"""


class Level(NamedTuple):
    """Where the operator has put a level. At most one of the three places is set."""

    days: int | None = None
    storage_policy: str = ""
    drive_group: str = ""
    tier: str = ""

    @property
    def has_place(self) -> bool:
        return bool(self.storage_policy or self.drive_group or self.tier)


# Reads are tracked while there is at least one.
Levels = Mapping[str, Level]


def levels_from(rows: Iterable[Sequence[Any]]) -> Levels:
    return {name: Level(*rest) for name, *rest in rows}


def level_name(text: str) -> str:
    """A level's name from any spelling of it, including S3's `ARCHIVE_INSTANT_ACCESS`."""
    name = text.strip().lower().replace("-", "_").replace(" ", "_").removesuffix("_access")
    if name not in LEVELS:
        raise InvalidArgument(f"The levels are {', '.join(LEVELS)}.")
    return name


def is_colder(level: str, than: str) -> bool:
    return LEVELS.index(level) > LEVELS.index(than)


def due_level(levels: Levels, archive_days: Mapping[str, int], idle_days: int) -> str:
    """The coldest mapped level whose days have passed. `archive_days` are the bucket's."""
    for name in reversed(LEVELS):
        if name in levels:
            days = archive_days.get(name) if name in ARCHIVE_TIERS else levels[name].days
            if days is not None and idle_days >= days:
                return name
    return FREQUENT
