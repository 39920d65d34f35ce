"""Whether this instance of the store may change other systems, and which work waits if not.

`storage_nodes.ownership` gathers the evidence. ADR 0045 gives the reasons.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime

from django.db import transaction
from django.db.models.functions import Now

from objstore_core.base import notices
from objstore_core.base.config import config
from objstore_core.base.errors import NotOwner
from objstore_core.base.io import strict_paths
from objstore_core.django_helpers import interfaces, statements, trail
from objstore_core.jobs.models import READY, Job, JobFamily, OutsidePlace, StoreInstance

log = logging.getLogger(__name__)

COMMAND = "objstore cluster take-ownership"
FIX = f"If this store replaces all other instances of it, run `{COMMAND}`."

# Each kind of work, the condition under which a store has it, and its job types.
_WORK = {
    "writes and deletes on remote tiers": (
        "EXISTS (SELECT FROM storage_class WHERE backend <> '')",
        ("transition", "collect_remote"),
    ),
    "replication to remotes": ("EXISTS (SELECT FROM remote)", ("replicate",)),
    "deliveries to event targets": ("EXISTS (SELECT FROM event_target)", ("deliver", "audit")),
    "CDN purges": ("EXISTS (SELECT FROM cdn)", ("cdn_purge",)),
    "database backups": (
        "%s <> 'drives' OR EXISTS (SELECT FROM backup_settings WHERE destination <> '')",
        ("backup", "backup_wal"),
    ),
}
_HAD_PLACES = """
SELECT EXISTS (SELECT FROM outside_place)
    OR EXISTS (SELECT FROM backup_state WHERE destination NOT IN ('', 'drives'))
"""
# Release 0.5.0 paused these in a copy.
_ONCE_PAUSED = (
    *(name for _, names in _WORK.values() for name in names),
    *("scrub_remote", "replication_verify", "replication_catch_up"),
)


@dataclass(frozen=True)
class OwnershipHold:
    """The work that waits for `COMMAND`, and why. It is false if none does."""

    reason: str
    waiting: list[str]

    def __bool__(self) -> bool:
        return bool(self.waiting)

    @property
    def problem(self) -> str:
        """The cause and its effect."""
        return f"{self.reason} This work waits: {', '.join(self.waiting)}."


def current() -> StoreInstance:
    """The row, or an unsaved one with the defaults."""
    return StoreInstance.objects.first() or StoreInstance(id=1)


def locked() -> StoreInstance:
    """The row, locked until the caller's transaction ends."""
    return StoreInstance.objects.select_for_update().get_or_create(id=1)[0]


def is_copy() -> bool:
    """Whether this instance is known to be a copy, or to have been replaced."""
    return bool(current().copy_reason)


def refuse_in_copy() -> None:
    """Raises `NotOwner` if `is_copy`."""
    if reason := current().copy_reason:
        raise NotOwner(f"{reason} {FIX}")


def hold() -> OwnershipHold:
    """What waits now. It contacts no other system."""
    row = current()
    if row.copy_reason:
        return OwnershipHold(row.copy_reason, _configured_work())
    held = OutsidePlace.objects.filter(state__in=OutsidePlace.HELD, generation=row.generation)
    places = list(held.order_by("name")[:10])
    reason = " ".join(one.reason for one in places)
    return OwnershipHold(reason, [f"changes to {one.name}" for one in places])


@transaction.atomic
def mark_copy(reason: str, generation: int, actor: str = "system") -> None:
    """Stop all changes outside, unless ownership was taken since `generation` was read."""
    row = locked()
    if not row.copy_reason and row.generation == generation:
        StoreInstance.objects.update(copy_reason=reason)
        trail.tell(actor, "ownership.lose", "store", reason=reason)
        log.warning("This store no longer changes other systems", extra={"why": reason})


@transaction.atomic
def take_ownership(actor: str, places: Iterable[str] = ()) -> None:
    """Become the owner. The next contact overwrites the record at each known or named place."""
    generation, home = locked().generation + 1, config().home
    StoreInstance.objects.update(copy_reason="", generation=generation, resumed=[])
    state = OutsidePlace.State
    named = [OutsidePlace(name=one, generation=generation - 1, state=state.OWNED) for one in places]
    OutsidePlace.objects.bulk_create(named, ignore_conflicts=True)
    long_ago = datetime.fromtimestamp(0, UTC)  # so that they are tried again now
    OutsidePlace.objects.filter(state=state.UNRECORDED).update(checked=long_ago)
    Job.objects.filter(state=READY, last_error__contains=COMMAND).update(
        run_at=Now(), last_error=""
    )
    trail.tell(actor, "ownership.take", "store")
    if strict_paths.exists(marker := home / notices.COPY_FILE):
        JobFamily.objects.filter(name__in=_ONCE_PAUSED).update(paused=False)
        marker.unlink()
    notices.post(home, notices.COPY, None)


@transaction.atomic
def forget_harmless_copy(*, answers_as_cell: bool = False) -> None:
    """A copy that shares no outside system with its original owns those that it is given later."""
    if not is_copy() or _configured_work() or statements.one(_HAD_PLACES):
        return
    if answers_as_cell or not statements.one("SELECT EXISTS (SELECT FROM namespace)"):
        StoreInstance.objects.update(copy_reason="")


def waiting_job_types() -> set[str]:
    """The job types that have work which a copy does not do."""
    return {name for work in _configured_work() for name in _WORK[work][1]} if is_copy() else set()


@transaction.atomic
def note_resumed(job_type: str, actor: str) -> None:
    """In a copy beside its original, resuming all waiting types takes ownership, as in 0.5.0."""
    if strict_paths.exists(config().home / notices.COPY_FILE) and job_type in (
        types := waiting_job_types()
    ):
        resumed = {*locked().resumed, job_type}
        StoreInstance.objects.update(resumed=sorted(resumed))
        if resumed >= types:
            places, _ = interfaces.OUTSIDE_PLACES.load()()
            take_ownership(actor, places)


def _configured_work() -> list[str]:
    conditions = ", ".join(condition for condition, _ in _WORK.values())
    [answers] = statements.rows(f"SELECT {conditions}", config().backup.destination)
    return [work for work, is_configured in zip(_WORK, answers, strict=True) if is_configured]
