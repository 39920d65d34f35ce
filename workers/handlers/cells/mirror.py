"""Moves a bucket to another cell, or keeps its standby up to date."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from objstore_core.base.errors import InvalidBucketState, NotOwner, StoreError
from objstore_core.jobs.catalogue import MIRROR
from objstore_core.jobs.step import NotYet, Step
from objstore_features.namespace.directory import own_address
from objstore_features.namespace.mirror import run
from objstore_features.namespace.models import Mirror
from workers.runtime.context import Context
from workers.runtime.registry import handles

# An outage or a refusal is for an operator to end, so it costs no attempt.
RETRY_AFTER_S, REFUSED_RETRY_AFTER_S = 2.0, 10.0
_TOO_SLOW = "The bucket was not switched yet, because its last changes took too long."


@handles(MIRROR)
def mirror(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """The mirror's row holds the position, so the cursor only counts steps and time-outs."""
    rows = Mirror.objects.filter(pk=subject)
    done, timeouts = cursor if isinstance(cursor, list) else (0, 0)
    if (row := rows.first()) is None:
        return
    try:
        own_address.require_owner()
        for _ in run.steps(row, timeouts):
            context.check()
            done += 1
            yield Step(done=done, cursor=[done, timeouts])
    except TimeoutError as error:
        context.check()
        rows.update(last_error=_TOO_SLOW)
        yield Step(done=done, cursor=[done, timeouts + 1])
        raise NotYet(_TOO_SLOW, after_s=RETRY_AFTER_S) from error
    except NotYet as error:
        rows.update(last_error=error.reason)
        raise
    except StoreError as error:
        context.check()
        rows.update(last_error=error.message)
        is_refusal = isinstance(error, InvalidBucketState | NotOwner)
        raise NotYet(
            error.message, after_s=REFUSED_RETRY_AFTER_S if is_refusal else RETRY_AFTER_S
        ) from error
    rows.exclude(last_error="").update(last_error="")
