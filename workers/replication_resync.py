"""Brings a bucket's backlog in line with its rules, after they changed or the feed had a gap."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any
from uuid import UUID

from jobs.catalogue import REPLICATION_RESYNC, REPLICATION_VERIFY
from jobs.enqueue import enqueue
from jobs.step import Step
from replication.compare import clear_abandoned
from replication.models import Link
from workers.context import Context
from workers.registry import handles


@handles(REPLICATION_RESYNC)
def replication_resync(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    if cursor is None:
        # A job for each link, so that one that is down delays no other.
        for link in Link.objects.filter(bucket_id=UUID(subject)):
            enqueue(REPLICATION_VERIFY, f"{link.id}:resync")
    done, after = cursor or (0, "")
    for key in clear_abandoned(UUID(subject), after):
        done += 1
        yield Step(done=done, cursor=[done, key])
