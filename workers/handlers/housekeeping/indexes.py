"""Builds the indexes that an upgrade added to a large store."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from jobs.catalogue import INDEXES
from jobs.step import NotYet, Step
from objects.maintenance.indexes import build_concurrently, missing
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(INDEXES)
def indexes(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    names = missing()
    for done, name in enumerate(names, start=1):
        if not build_concurrently(name):
            raise NotYet("another worker is building an index", after_s=60)
        yield Step(done=done, total=len(names))
