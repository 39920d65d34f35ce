"""The result of a recovery, for people and as JSON."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from datetime import datetime
from typing import Any

from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_features.backup.reconcile import Outcome
from objstore_site.recovery.merging import Merged
from objstore_site.recovery.procedure import Result
from objstore_site.recovery.protection import Protected
from storage_nodes.cluster.status_text import size_text

_MAX_PRINTED = 50
# A version's own time may be earlier than its commit: it is rounded, or that of its source.
_WRITTEN_SINCE = """
SELECT b.name, count(*), sum(v.size)::bigint FROM version v JOIN bucket b ON b.id = v.bucket_id
 WHERE NOT v.is_marker AND (v.last_modified > %(time)s OR v.id IN (
    SELECT (body ->> 'id')::uuid FROM change WHERE kind IN ('put', 'complete') AND at > %(time)s))
   AND NOT v.lock_hold AND retention_holds(v.lock_until) IS NOT TRUE
 GROUP BY 1 ORDER BY 1
"""


def to_dict(result: Result) -> dict[str, Any]:
    """The keys are an interface."""
    return {
        **(asdict(result.outcome) if result.outcome else {}),
        **asdict(result.protected or Protected()),
        "rolled_forward": result.merged and asdict(result.merged),
        "gaps": result.gaps,
        "closed": result.closed,
    }


def lines(result: Result) -> list[str]:
    """One sentence or list item each."""
    return [
        *(f"Accepted gap in the journal: {gap}." for gap in result.gaps),
        *(_merged(result.merged) if result.merged else ()),
        *(_protected(result.protected) if result.protected else ()),
        *(_reconciled(result.outcome) if result.outcome else ()),
        *result.closed,
    ]


def written_since(time: datetime) -> list[dict[str, Any]]:
    """What a restore to that time would lose, according to the running database."""
    return [
        {"bucket": bucket, "versions": count, "size_bytes": size}
        for bucket, count, size in statements.rows(_WRITTEN_SINCE, time=time)
    ]


def losses(lost: Sequence[dict[str, Any]]) -> list[str]:
    """A sentence about the versions that a restore gives up, if there are any."""
    if not lost:
        return []
    listed = [
        f"{counted(one['versions'], 'version')} ({size_text(one['size_bytes'])}) in {one['bucket']}"
        for one in lost[:_MAX_PRINTED]
    ]
    if more := len(lost) - len(listed):
        listed.append(f"others in {counted(more, 'more bucket')}")
    return [f"Lost, because written after that time: {', '.join(listed)}."]


def unreadable(outcome: Outcome) -> Iterator[str]:
    """The lines that name the versions whose data was not found."""
    if outcome.unreadable_count:
        yield f"Unreadable: {counted(outcome.unreadable_count, 'version')}."
        for one in outcome.unreadable:
            name = json.dumps(f"{one['bucket']}/{one['key']}", ensure_ascii=False)
            yield f"  {name} (version {one['version_id']})"
        if more := outcome.unreadable_count - len(outcome.unreadable):
            yield f"  and {more} more"


def _merged(merged: Merged) -> Iterator[str]:
    yield (
        f"Took in the journal up to {merged.reached}:"
        f" {counted(merged.versions_added, 'version')} added, {merged.versions_removed} removed."
    )
    yield from merged.conflicts
    yield from (f"Events that are not sent again, for {one}." for one in merged.events_lost)


def _protected(protected: Protected) -> Iterator[str]:
    yield from losses(protected.lost)
    if protected.kept:
        yield "Kept from after that time:"
        yield from (f"  {one}" for one in protected.kept[:_MAX_PRINTED])
    if protected.kept_count > _MAX_PRINTED:
        yield f"  and {protected.kept_count - _MAX_PRINTED} more; --json lists them"


def _reconciled(outcome: Outcome) -> Iterator[str]:
    yield (
        f"Shards: {outcome.shards_from_trash} taken back from the trash,"
        f" {outcome.shards_to_repair} missing"
        f"{' (repair is queued)' if outcome.shards_to_repair else ''}."
    )
    if outcome.files_quarantined:
        yield f"Kept {counted(outcome.files_quarantined, 'unknown file')} in quarantine."
    yield from (f"Missing drive {drive}" for drive in outcome.drives_missing)
    yield from outcome.notes
    for name, why in outcome.tiers_unreachable.items():
        yield f"Tier {name} was not checked. {why}"
    if outcome.broken_uploads:
        yield f"Parts of {counted(outcome.broken_uploads, 'unfinished upload')} are lost."
    yield from unreadable(outcome)
    if outcome.collection_paused:
        yield (
            "The jobs collect and collect_remote are paused. Restore to a later time or rebuild;"
            " or accept this, and run `objstore jobs resume --family TYPE` for both."
        )
    elif not outcome.is_incomplete:
        yield "The data of every object was found."
