"""A bucket's rules as a list of actions, each with the time before which versions are due. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from typing import Literal

from buckets.configuration.lifecycle import LifecycleConfiguration, LifecycleRule, VersionRetention
from buckets.storage_classes import BUILT_IN, Classes
from objstore_core.base.config import config

Kind = Literal[
    "expire",
    "expire_noncurrent",
    "expire_marker",
    "abort_upload",
    "transition",
    "transition_noncurrent",
]

_REAL_DAY_S = 86_400
# Stands for `VersionRetention`. Only its id and its empty filter are used.
_RETENTION = LifecycleRule(id="versioning", noncurrent_days=1)


@dataclass(frozen=True)
class Action:
    """Applies to what matches the rule's filter and has been in its state since before `cutoff`."""

    kind: Kind
    rule: LifecycleRule
    cutoff: datetime
    keep_newer: int = 0
    # Of a transition: its class, and the warmer classes that it takes versions from.
    target: str | None = None
    sources: frozenset[str] = frozenset()


def plan(
    lifecycle: LifecycleConfiguration | None,
    retention: VersionRetention | None,
    now: datetime,
    classes: Classes = BUILT_IN,
) -> list[Action]:
    """The actions in a stable order; markers come after the versions that they hide.

    Transitions come last, the coldest first, so nothing is moved twice or just before it expires.
    """
    rules = lifecycle.rules if lifecycle else ()
    actions = [action for rule in rules if rule.enabled for action in _of_rule(rule, now)]
    if retention is not None:
        keep_newer = (retention.max_versions or 1) - 1
        actions.append(
            Action(
                "expire_noncurrent", _RETENTION, cutoff(now, retention.retention_days), keep_newer
            )
        )
    moves = [one for rule in rules if rule.enabled for one in _transitions(rule, now, classes)]
    moves.sort(key=lambda action: -len(action.sources))
    return sorted(actions, key=lambda action: action.kind == "expire_marker") + moves


def cutoff(now: datetime, days: int | None) -> datetime:
    """As in S3, an age is rounded up to the next midnight UTC; a shortened day is not rounded."""
    day_s = config().lifecycle.day_s
    if not days:
        return now
    if day_s == _REAL_DAY_S:
        now = _start_of(now.astimezone(UTC).date())
    return now - timedelta(seconds=min(days * day_s, now.timestamp()))


def _of_rule(rule: LifecycleRule, now: datetime) -> Iterator[Action]:
    expires = rule.expiration_days or (
        rule.expiration_date and _start_of(rule.expiration_date) <= now
    )
    if expires:
        yield Action("expire", rule, cutoff(now, rule.expiration_days))
    if rule.expire_delete_markers or (expires and rule.filters_by_prefix_only):
        yield Action("expire_marker", rule, cutoff(now, rule.expiration_days))
    if rule.noncurrent_days or rule.noncurrent_keep_newer:
        yield Action(
            "expire_noncurrent",
            rule,
            cutoff(now, rule.noncurrent_days),
            rule.noncurrent_keep_newer or 0,
        )
    if rule.abort_uploads_days:
        yield Action("abort_upload", rule, cutoff(now, rule.abort_uploads_days))


def _transitions(rule: LifecycleRule, now: datetime, classes: Classes) -> Iterator[Action]:
    kind: Kind
    for kind in ("transition", "transition_noncurrent"):
        for one in rule.transitions if kind == "transition" else rule.noncurrent_transitions:
            target = classes.get(one.storage_class)
            if target is None or (one.on_date and _start_of(one.on_date) > now):
                continue
            sources = frozenset(
                name for name, each in classes.items() if each.coldness < target.coldness
            )
            yield Action(
                kind, rule, cutoff(now, one.days), one.keep_newer or 0, one.storage_class, sources
            )


def _start_of(day: date) -> datetime:
    return datetime.combine(day, time(), UTC)
