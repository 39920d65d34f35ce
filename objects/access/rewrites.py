"""The access rule for a new version that changes only an object's metadata."""

from __future__ import annotations

from buckets.configuration.object_lock import DefaultRetention
from buckets.values import BucketView
from objects.access.parameters import Parameters
from objects.values.draft import Draft
from objects.values.lock_state import Lock
from objstore_core.base import clock


def parameters_of(bucket: BucketView | None, draft: Draft) -> Parameters:
    """Keeping a retention needs no right if any upload would get at least as much by default."""
    parameters, (mode, until, hold) = Parameters.of_draft(draft), draft.lock
    default = bucket.configuration.get(DefaultRetention) if bucket else None
    if default and until and mode == default.mode and until <= default.until(clock.now()):
        parameters.lock = Lock(hold=hold)
    return parameters
