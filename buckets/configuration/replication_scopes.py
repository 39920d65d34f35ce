"""When each replication filter applied.

A version has one replication status for all destinations. A bucket's new cell needs these periods
to tell which destinations that status is about (`adopt_version` in replication's backlog.sql).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

# A commit may parse the whole document.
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
    scopes = [*ended[-MAX_ENDED:], *current.values()]
    # The present filters stand in for those that are forgotten.
    for scope in ended[:-MAX_ENDED]:
        scopes = with_older_versions(scopes, scope.destination, scope.since)
    return scopes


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
