"""Renews the owner records outside the store, and so notices copies and takeovers."""

from __future__ import annotations

from collections.abc import Iterator
from importlib import import_module
from typing import Any

from objstore_core.base.io import deadline
from objstore_core.jobs.catalogue import OWNERSHIP
from objstore_core.jobs.models import OutsidePlace
from objstore_core.jobs.step import NotYet, Step
from storage_nodes.ownership.places import is_history_journaled
from workers.helpers import lanes
from workers.runtime import stopping
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(OWNERSHIP)
def ownership(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """An outage does not fail it: it must not back off, and the place's own jobs report that."""
    outside = import_module("workers.helpers.outside")
    if subject:
        if not is_history_journaled():
            raise NotYet("waiting for the journal", after_s=1)
        with deadline.cut_short_when(stopping.is_requested):
            for done, _ in enumerate(outside.renew(subject), 1):
                yield Step(done=done)
        return
    systems = outside.systems()
    yield from lanes.coordinate(OWNERSHIP, systems, cursor, context)
    names = [place.name for system in systems for place in outside.places(system)]
    OutsidePlace.objects.exclude(name__in=names).delete()
