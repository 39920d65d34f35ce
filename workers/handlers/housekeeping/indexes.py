"""Builds the indexes that an upgrade added to a large store."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from objects.maintenance.indexes import build_concurrently, can_build_concurrently, missing
from objstore_core.jobs.catalogue import INDEXES
from objstore_core.jobs.step import GiveUp, NotYet, Step
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(INDEXES)
def indexes(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    names = missing()
    if names and not can_build_concurrently():
        raise GiveUp(
            "PostgreSQL 14.0 to 14.3 can leave rows out of a new index. Update it, then run"
            " `objstore jobs run indexes`."
        )
    for done, name in enumerate(names, start=1):
        if not build_concurrently(name):
            raise NotYet("another worker is building an index", after_s=60)
        yield Step(done=done, total=len(names))
