"""The dry run: what rules would do to the objects that a bucket holds now."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import UTC, datetime

from buckets.configuration.lifecycle import LifecycleConfiguration, VersionRetention
from buckets.values import BucketView
from objects.access.listings import authorize_listing
from objects.access.requester import Requester
from objects.services.lifecycle.actions import plan
from objects.services.lifecycle.selection import pages, unguarded
from objects.store import Store
from objstore_core.base import clock
from objstore_core.base.errors import InvalidArgument
from objstore_core.django_helpers import statements

TIME_LIMIT_S = 10.0
MAX_OBJECTS = 1_000_000
SAMPLE_KEYS = 100
_DISTANT_FUTURE = datetime(8999, 1, 1, tzinfo=UTC)


@dataclass
class ActionPreview:
    """One action of one rule, with its first keys."""

    rule: str
    action: str
    storage_class: str | None = None
    objects: int = 0
    bytes: int = 0
    keys: list[str] = field(default_factory=list)


@dataclass
class Preview:
    """The totals count a version once. Unless `complete`, all numbers are lower bounds."""

    at: datetime
    objects: int = 0
    bytes: int = 0
    complete: bool = True
    actions: list[ActionPreview] = field(default_factory=list)


async def authorized_bucket(store: Store, who: Requester, bucket: str) -> BucketView:
    """The bucket for `preview`, which blocks for too long to run on one of the store's threads."""
    return (await authorize_listing(store, who, "PreviewLifecycle", bucket))[1]


def preview(
    bucket: BucketView,
    lifecycle: LifecycleConfiguration | None,
    retention: VersionRetention | None = None,
    at: datetime | None = None,
    *,
    eventually: bool = False,
) -> Preview:
    """What a pass at `at` (or now) would touch. Without rules or limits: by the saved ones.

    With `eventually`, every age and date has been reached, every lock has ended and replication
    has caught up. Each transition counts the objects that would pass through it.
    """
    if eventually and at is not None:
        raise InvalidArgument("Give either at or eventually.")
    at = _DISTANT_FUTURE if eventually else at
    if at is not None and not 1970 < at.year < 9000:
        raise InvalidArgument("The time of a dry run must be between the years 1971 and 8999.")
    if lifecycle is None and retention is None:
        lifecycle = bucket.configuration.get(LifecycleConfiguration)
        retention = bucket.configuration.get(VersionRetention)
    elif lifecycle is not None:
        bucket.configuration.check(lifecycle)
    result = Preview(at or statements.one("SELECT clock_timestamp()"))
    deadline = clock.monotonic() + TIME_LIMIT_S
    seen: set[str] = set()
    for action in plan(lifecycle, retention, result.at, bucket.storage_classes):
        line = ActionPreview(action.rule.id, action.kind, action.target)
        result.actions.append(line)
        for selected, _ in pages(bucket.id, action, with_protected=eventually):
            page = unguarded(bucket, action, selected)
            due = [one for one in page if eventually or not action.target or one.id not in seen]
            line.objects += len(due)
            line.bytes += sum(one.size for one in due)
            line.keys += [one.key for one in due[: SAMPLE_KEYS - len(line.keys)]]
            result.bytes += sum(one.size for one in due if one.id not in seen)
            seen.update(one.id for one in due)
            result.objects = len(seen)
            if clock.monotonic() > deadline or len(seen) > MAX_OBJECTS:
                result.complete = False
                return result
    return result
