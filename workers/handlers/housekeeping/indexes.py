"""Builds the indexes that an upgrade added to a large store."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from objects.maintenance.indexes import build_concurrently, missing
from objstore_core.jobs.catalogue import INDEXES
from objstore_core.jobs.step import NotYet, Step
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(INDEXES)
def indexes(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    names = missing()
    for done, name in enumerate(names, start=1):
        if not build_concurrently(name):
            raise NotYet("another worker is building an index", after_s=60)
        yield Step(done=done, total=len(names))
