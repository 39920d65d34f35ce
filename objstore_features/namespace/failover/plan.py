"""Decides which of a cell's buckets fail over, and names those whose other copy is incomplete."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple
from uuid import UUID

from django.db import transaction

from buckets.directory import DIVERGED, FORMER, INCOMING, ROLE, STANDBY
from buckets.models import BucketDocument, NamespaceEntry
from objstore_core.base import clock
from objstore_core.base.errors import CellUnavailable, NoSuchBucket, OperationNotImplemented
from objstore_core.base.wording import counted
from objstore_core.tenants import audit
from objstore_features.namespace import membership, notices
from objstore_features.namespace.directory import names, terms
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.models import AutoFailover, CellStatus, Holding, Mirror
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

LACKS_DRIVES = "its cell has lost too many drives"
_MAX_LISTED, _MAX_NAMED = 1000, 10
_TIMEOUT_S = 10.0
_REASONS = {
    INCOMING: "it is still being filled or compared",
    DIVERGED: "it has not been merged yet",
}


class Copy(NamedTuple):
    cell: str
    # Why it is incomplete; empty if it is not.
    reason: str
    # Its home stops writing when it loses its lease.
    is_leased: bool = False


@operation
def describe_copies(home: str) -> dict[str, tuple[str, bool]]:
    """This cell's copies of that cell's buckets, by id: the last two fields of `Copy`."""
    here = membership.require()
    terms.check_history(here)
    homed = NamespaceEntry.objects.filter(cell=home).values("id")
    roles = dict(BucketDocument.objects.filter(kind=ROLE).values_list("bucket_id", "body"))
    removing = set(Mirror.objects.filter(state="removing").values_list("bucket_id", flat=True))
    backed = set(homed.filter(standby=here.cell).values_list("id", flat=True))
    holdings = list(Holding.objects.filter(pk__in=homed).exclude(pk__in=removing))
    # Only automatic failover keeps `lacks_drives_since`.
    unusable = _without_drives() if holdings and not here.is_armed else set()
    found = {}
    for holding in holdings:
        if (role := roles.get(holding.pk, "")) in (STANDBY, FORMER, *_REASONS):
            reason = "its cell has gone back in time" if holding.went_back else holding.lacks
            if role == STANDBY and holding.pk not in backed:
                reason = "it is not the bucket's standby now, and may be out of date"
            if holding.pk in unusable or (here.is_armed and holding.lacks_drives_since):
                reason = LACKS_DRIVES
            is_leased = holding.home == home and holding.leased == here.lease_service != ""
            found[str(holding.pk)] = (reason or _REASONS.get(role, ""), is_leased)
    return found


@operation
def lacks_drives(bucket_id: str) -> bool:
    """Whether this cell has lost too many drives to serve its copy.

    It checks afresh, because the marks can be a minute old, and manual failover keeps none.
    """
    return UUID(bucket_id) in _without_drives()


def _without_drives() -> set[UUID]:
    from objstore_features.namespace.failover import drive_loss  # noqa: PLC0415 - rarely needed

    return drive_loss.Detector().affected()


@operation
def accept_copies(bucket_ids: list[str]) -> None:
    """An operator wants these copies opened although they may be incomplete."""
    Holding.objects.filter(pk__in=bucket_ids).update(went_back=False)


@operation
def fail_over_buckets(
    cell: str,
    actor: str,
    buckets: list[str] | None = None,
    include_incomplete: bool = False,
    dry_run: bool = False,
    automatic_to: str = "",
) -> dict[str, Any]:
    """At the directory. With `automatic_to`, only that cell's standbys within the limit open."""
    here = names.require_directory()
    homed = NamespaceEntry.objects.filter(cell=here.find(cell).name).order_by("name")
    homed = homed.filter(standby=automatic_to) if automatic_to else homed
    entries = list(homed if buckets is None else homed.filter(name__in=buckets))
    if unknown := set(buckets or ()) - {entry.name for entry in entries}:
        raise NoSuchBucket(f"{cell} is not the home of {min(unknown)[:64]}.")
    asked = [automatic_to] if automatic_to else [name for name in here.cells if name != cell]
    chosen, lags = _choose_copies(here, asked, cell, entries), _lags(cell)
    setting = None
    if automatic_to:
        setting = AutoFailover.objects.filter(is_armed=True).first()
        for name, entry in _named(entries, chosen):
            chosen[name] = _judge(setting, chosen[name], lags(entry))
    moving = {name: one for name, one in chosen.items() if include_incomplete or not one.reason}
    if not dry_run:
        switching = [(one, moving[name]) for name, one in _named(entries, moving)]
        _switch(here, switching, cell, actor, setting)
    left = [entry.name for entry in entries if entry.name not in moving]
    incomplete = [(name, one) for name, one in chosen.items() if one.reason]
    # The home's reports say nothing about an incomplete copy, or about a move's former home.
    behind = [
        lags(entry) if moving[name][:2] == (entry.standby, "") else None
        for name, entry in _named(entries, moving)
    ]
    known = [] if None in behind else [lag_s or 0.0 for lag_s in behind]
    return {
        "buckets": len(moving),
        "without_standby": len(left),
        "examples": left[:20],
        "incomplete": [
            {"bucket": name, "cell": one.cell, "reason": one.reason}
            for name, one in incomplete[:_MAX_LISTED]
        ],
        "max_lag_s": round(max(known), 1) if known else None,
    }


def report_incomplete(home: str, outcome: dict[str, Any], occasion: object) -> None:
    """Add a notice of the standbys that an automatic `fail_over_buckets` left closed."""
    if left := outcome["incomplete"]:
        listed = "; ".join(f"{one['bucket']} ({one['reason']})" for one in left[:_MAX_NAMED])
        text = (
            f"{counted(len(left), 'standby')} of {home} did not take over: {listed}. To accept"
            f" that, run `objstore namespace failover {home} --include-incomplete`."
        )
        notices.add(notices.Kind.FAILOVER, home, text, occasion)


def _named(entries: list[NamespaceEntry], wanted: dict[str, Copy]) -> list[tuple[str, Any]]:
    return [(entry.name, entry) for entry in entries if entry.name in wanted]


def _choose_copies(
    here: Membership, cells: list[str], home: str, entries: list[NamespaceEntry]
) -> dict[str, Copy]:
    """By the bucket's name: its standby, or else the most complete of its other copies."""
    answers = calls.ask_all(here, cells, describe_copies, timeout_s=_TIMEOUT_S, home=home)
    silent = {name: _without_answer(here, name) for name in {*cells} - answers.keys()}
    chosen = {}
    for entry in entries:
        key = str(entry.id)
        found = [Copy(name, *own[key]) for name, own in answers.items() if key in own]
        if entry.standby in silent:
            found.append(Copy(entry.standby, silent[entry.standby]))
        if found:
            chosen[entry.name] = min(found, key=lambda one: (one.cell != entry.standby, one.reason))
    return chosen


def _without_answer(here: Membership, cell: str) -> str:
    try:
        calls.call(here, cell, accept_copies.__name__, timeout_s=_TIMEOUT_S, bucket_ids=[])
    except OperationNotImplemented:
        return ""  # a cell of 0.3.0, whose standby was complete when the directory recorded it
    except CellUnavailable:
        pass
    return "its cell does not answer"


def _lags(home: str) -> Callable[[NamespaceEntry], float | None]:
    """A function that gives the most that a bucket's standby can be behind, if that is known."""
    status = CellStatus.objects.filter(name=home).first()

    def of_bucket(entry: NamespaceEntry) -> float | None:
        if status is None or "lags" not in status.report:
            return None
        reported = status.report["lags"].get(str(entry.id), status.report["other_lag_s"])
        return float(reported + max((clock.now() - status.seen).total_seconds(), 0))

    return of_bucket


def _judge(setting: AutoFailover | None, copy: Copy, lag_s: float | None) -> Copy:
    """What only an operator may override."""
    if copy.reason:
        return copy
    if setting is None or not copy.is_leased:
        return copy._replace(reason="its home may still be accepting writes")
    if lag_s is None:
        return copy._replace(reason="it is not known how far it is behind")
    if lag_s > setting.max_lag_s:
        return copy._replace(reason=f"it may be more than {setting.max_lag_s} s behind")
    return copy


def _switch(
    here: Membership,
    moving: list[tuple[NamespaceEntry, Copy]],
    home: str,
    actor: str,
    setting: AutoFailover | None,
) -> None:
    """An automatic failover commits only while its `setting` is in force."""
    for cell in {one.cell for _, one in moving if one.reason}:
        ids = [str(entry.id) for entry, one in moving if one.reason and one.cell == cell]
        calls.ask_all(here, [cell], accept_copies, bucket_ids=ids)
    with transaction.atomic():
        names.require_directory()
        if setting and not AutoFailover.objects.select_for_update().filter(pk=setting.pk):
            raise CellUnavailable("Automatic failover has just been turned off.")
        for entry, one in moving:
            same = {name: getattr(entry, name) for name in ("name", "cell", "standby", "epoch")}
            if not NamespaceEntry.objects.filter(**same).update(
                cell=one.cell,
                region=here.cells[one.cell].region,
                standby="",
                failed_from=home,
                epoch=entry.epoch + 1,
                state=NamespaceEntry.State.ACTIVE,
            ):
                raise CellUnavailable(f"The bucket {entry.name} has just changed. Try again.")
        incomplete = [entry.name for entry, one in moving if one.reason][:_MAX_LISTED]
        if moving or actor != "system":
            audit.record(
                actor, "namespace.failover", home, buckets=len(moving), incomplete=incomplete
            )
