"""What operators do: map the access levels to storage policies, drive groups or remote tiers."""

from __future__ import annotations

from typing import Any

from django.db import transaction

from buckets import extra_drives
from buckets.access_levels import (
    ARCHIVE_INSTANT,
    DEFAULT_DAYS,
    FREQUENT,
    INFREQUENT,
    INTELLIGENT_TIERING,
    LEVELS,
    MAPPED,
    Level,
    Levels,
    level_name,
    levels_from,
)
from buckets.models import AccessLevel, StorageClass
from objects.services.tiers.control import invalidate_buckets
from objects.tiers.registered import remote_names
from objstore_core.base.errors import InvalidArgument, InvalidRequest, NoSuchEntity
from objstore_core.base.version import ACCESS_LEVELS
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import ACCESS_SCAN
from objstore_core.jobs.enqueue import enqueue
from objstore_core.tenants import audit
from storage_nodes.cluster import default_policy, groups, upgrades
from storage_nodes.policy import StoragePolicy, policy

MAX_DAYS = 3650
_PLACES = ("storage_policy", "drive_group", "tier")


def mapped() -> Levels:
    return levels_from(statements.one(f"SELECT {MAPPED}"))


def listing() -> list[dict[str, Any]]:
    """All levels from hot to cold, mapped or not."""
    levels = mapped()
    return [describe(name, levels) for name in LEVELS]


def describe(name: str, levels: Levels) -> dict[str, Any]:
    level = levels.get(name) or Level(DEFAULT_DAYS.get(name))
    places = {place: getattr(level, place) or None for place in _PLACES}
    return {"level": name, "mapped": name in levels, "days": level.days, **places}


def changed(
    levels: Levels,
    name: str,
    *,
    days: int | None = None,
    storage_policy: str | None = None,
    drive_group: str | None = None,
    tier: str | None = None,
) -> Levels:
    """The levels after a change, which is validated and not saved. What is not given stays.

    A place replaces the present one, and an empty one removes it.
    """
    name = level_name(name)
    level = levels.get(name) or Level(DEFAULT_DAYS.get(name))
    places = (storage_policy, drive_group, tier)
    if any(place is not None for place in places):
        if sum(map(bool, places)) > 1:
            raise InvalidArgument("Give only one of a storage policy, a drive group and a tier.")
        level = _placed(level.days, storage_policy, drive_group, tier)
    if name == FREQUENT and level.tier:
        raise InvalidArgument("The frequent level takes new objects, so it must be on the drives.")
    if name != FREQUENT and not level.has_place:
        raise InvalidArgument("Give a storage policy, a drive group or a remote tier.")
    if days is not None:
        if name not in DEFAULT_DAYS:
            raise InvalidArgument(
                "Only infrequent and archive_instant have days. Each bucket sets those of the"
                " archive levels."
            )
        if not 1 <= days <= MAX_DAYS:
            raise InvalidArgument(f"The days must be between 1 and {MAX_DAYS}.")
        level = level._replace(days=days)
    result = {**levels, name: level}
    first, second = (result.get(one, Level()).days for one in (INFREQUENT, ARCHIVE_INSTANT))
    if first and second and first >= second:
        raise InvalidArgument(
            f"infrequent ({first} days) must have fewer days than archive_instant ({second})."
        )
    return result


def put(name: str, *, actor: str, **given: Any) -> dict[str, Any]:
    """Map a level or change it. The first one starts the tracking of reads."""
    name = level_name(name)
    upgrades.require_on_all_hosts(ACCESS_LEVELS, "cannot read objects that have a level")
    return _save(name, given, actor)


@transaction.atomic
def _save(name: str, given: dict[str, Any], actor: str) -> dict[str, Any]:
    invalidate_buckets()
    if StorageClass.objects.filter(name=INTELLIGENT_TIERING).exclude(backend="").exists():
        raise InvalidRequest(
            f"{INTELLIGENT_TIERING} is registered as a remote tier. Move its objects to another"
            " class and remove the tier first."
        )
    before = mapped()
    after = changed(before, name, **given)
    if not before:
        # Records from an earlier period of tracking lack the reads since then.
        statements.changed("TRUNCATE object_access")
    AccessLevel.objects.update_or_create(name=name, defaults=after[name]._asdict())
    audit.record(actor, "access_level.put", name, **after[name]._asdict())
    enqueue(ACCESS_SCAN)
    return describe(name, after)


@transaction.atomic
def remove(name: str, *, actor: str) -> None:
    """Nothing more moves to the level. Its objects stay until they are read or grow colder."""
    name = level_name(name)
    invalidate_buckets()
    if not AccessLevel.objects.filter(name=name).delete()[0]:
        raise NoSuchEntity(f"The level {name} is not mapped.")
    if not mapped():
        # Tracking ends, so usage and previews must not take these records for unread days.
        statements.changed("TRUNCATE object_access")
    audit.record(actor, "access_level.remove", name)
    enqueue(ACCESS_SCAN)


def _placed(
    days: int | None, storage_policy: str | None, drive_group: str | None, tier: str | None
) -> Level:
    if storage_policy:
        chosen = policy(storage_policy.strip().lower())
        _require_drives(chosen)
        return Level(days, storage_policy=chosen.name)
    if drive_group:
        chosen = policy(default_policy.current()).in_group(groups.existing(drive_group))
        _require_drives(chosen)
        return Level(days, drive_group=chosen.group)
    if not tier:
        return Level(days)
    name, known = tier.strip().upper(), remote_names()
    if name not in known:
        raise InvalidArgument(
            f"There is no such remote tier. Remote tiers: {', '.join(known) or 'none'}."
        )
    return Level(days, tier=name)


def _require_drives(chosen: StoragePolicy) -> None:
    """A level that cannot be written would fail every upload of the class, or every move."""
    count = groups.size(groups.existing(chosen.group))
    if not extra_drives.request(chosen) and 0 < count < chosen.copies_fast:
        raise InvalidArgument(
            f"{chosen.name} needs {counted(chosen.copies_fast, 'drive')} for a write, but the group"
            f" {chosen.group} has only {count}. Add drives first."
        )
