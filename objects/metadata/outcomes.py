"""What a commit's outcome means to the one who asked for it."""

from __future__ import annotations

from buckets import directory
from objects.metadata.commits import Outcome, Row
from objstore_core.base.errors import (
    AccessDenied,
    MethodNotAllowed,
    NoSuchKey,
    NoSuchUpload,
    PreconditionFailed,
    QuotaExceeded,
    SegmentClosed,
    SlowDown,
    StoreError,
)
from objstore_core.base.observability import metrics

LOCKED = "Access Denied because object protected by object lock."


def refusal(outcome: Outcome, row: Row) -> StoreError:
    """The error for an outcome that is not `done`."""
    match outcome.outcome:
        case "precondition":
            held = row.conditions or {}
            return PreconditionFailed(
                condition="If-None-Match" if "none_match" in held else "If-Match"
            )
        case "absent":
            return NoSuchKey(key=row.key)
        case "marker":
            return MethodNotAllowed(method="PUT", resource_type="DeleteMarker")
        case "locked":
            return AccessDenied(LOCKED)
        case "no_upload":
            return NoSuchUpload(upload_id=row.body["upload_id"].hex)
        case "closed":
            return SegmentClosed()
        case "busy":
            return SlowDown()
        case "no_lease":
            return directory.without_lease()
        case quota if quota.startswith("quota "):
            return quota_exceeded(quota)
    raise AssertionError(outcome.outcome)


def quota_exceeded(outcome: str) -> QuotaExceeded:
    """Counts the refusal. `outcome` is `quota SCOPE UNIT`, as in `quota bucket bytes`."""
    _, scope, unit = outcome.split()
    metrics.quota_refusals.add((scope,))
    return QuotaExceeded(
        f"The write would exceed the {scope}'s quota of {unit}. Delete data or raise the quota."
    )
