"""When each replication filter applied.

A version has one replication status for all destinations. A bucket's new cell needs these periods
to tell which destinations that status is about (`adopt_version` in replication's backlog.sql).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from itertools import takewhile

# A commit may parse the whole document, so older scopes are merged into one for each destination.
MAX_ENDED = 100


@dataclass(frozen=True)
class Scope:
    """A destination's filter, and the period in which it selected new versions, in Unix seconds."""

    destination: str
    prefix: str
    tags: dict[str, str]
    # None if it has also selected the versions that existed before it.
    since: int | None = None
    # None while an enabled rule has this filter.
    until: int | None = None

    @property
    def filter(self) -> tuple[str, str, tuple[tuple[str, str], ...]]:
        return self.destination, self.prefix, tuple(sorted(self.tags.items()))


def after_edit(earlier: Iterable[Scope], wanted: Sequence[Scope], now: int) -> list[Scope]:
    """`wanted` has a scope for each enabled rule."""
    current = {one.filter: one for one in wanted}
    current |= {one.filter: one for one in wanted if one.since is None}
    ended = []
    for scope in earlier:
        if scope.until is not None:
            ended.append(scope)
        elif scope.filter not in current:
            ended.append(replace(scope, until=now))
        elif current[scope.filter].since is not None:
            current[scope.filter] = scope
    oldest: dict[str, Scope] = {}
    for scope in ended[:-MAX_ENDED]:
        oldest[scope.destination] = _covering(oldest.get(scope.destination, scope), scope)
    return [*oldest.values(), *ended[-MAX_ENDED:], *current.values()]


def _covering(one: Scope, other: Scope) -> Scope:
    """One scope for two of a destination that have ended."""
    characters = zip(one.prefix, other.prefix, strict=False)
    return Scope(
        one.destination,
        "".join(ours for ours, _ in takewhile(lambda pair: pair[0] == pair[1], characters)),
        dict(sorted(one.tags.items() & other.tags.items())),
        min(one.since, other.since) if one.since and other.since else None,
        max(one.until or 0, other.until or 0),
    )


def with_older_versions(
    scopes: Iterable[Scope], destination: str, since: int | None = None
) -> list[Scope]:
    """For a destination that is sent existing versions: all, or those written since a time."""
    return [
        replace(one, since=since)
        if (one.destination, one.until) == (destination, None) and (since or 0) < (one.since or 0)
        else one
        for one in scopes
    ]
