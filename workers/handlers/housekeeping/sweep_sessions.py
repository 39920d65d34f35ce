"""Deletes temporary credentials some time after they have expired."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from typing import Any

from objstore_core.jobs import trusted_clock
from objstore_core.jobs.catalogue import SWEEP_SESSIONS
from objstore_core.jobs.step import Step
from objstore_core.tenants.iam.models import IamSession
from objstore_features.namespace import membership
from workers.runtime.context import Context
from workers.runtime.registry import handles

BATCH = 500
# Until then clients get ExpiredToken, which tells them to renew, instead of InvalidToken.
KEPT = timedelta(days=1)


@handles(SWEEP_SESSIONS)
def sweep_sessions(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    if (here := membership.load()) is not None and not here.is_directory:
        return
    expired = IamSession.objects.filter(expires_at__lt=trusted_clock.now() - KEPT)
    deleted = cursor or 0
    while batch := list(expired.values_list("pk", flat=True)[:BATCH]):
        deleted += IamSession.objects.filter(pk__in=batch).delete()[0]
        yield Step(done=deleted, cursor=deleted)
