"""Deletes the objects whose `X-Delete-At` has passed."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from objects.maintenance import indexes
from objects.services.lifecycle.delete_at import START, expire_page
from objstore_core.jobs.catalogue import DELETE_AT
from objstore_core.jobs.step import NotYet, Step
from workers.helpers.holding import wait_if_held
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(DELETE_AT)
def delete_at(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One pass. A step deletes one page of objects."""
    wait_if_held()
    if "version_expiring" in indexes.missing():
        raise NotYet("waiting for the indexes job", after_s=60)
    done, position = cursor or (0, START)
    while position is not None:
        count, position = expire_page(position)
        done += count
        if position is not None:
            yield Step(done=done, cursor=[done, position])
