"""Sends the backlog of one link."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from jobs.catalogue import REPLICATE
from jobs.step import NotYet, Step
from replication import sender
from replication.models import Link
from replication.targets.base import Unavailable
from workers.context import Context
from workers.registry import handles


@handles(REPLICATE)
def replicate(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    links = Link.objects.filter(id=subject)
    link = links.first()
    if link is None:
        return
    done = cursor or 0
    total = done + link.transfer_set.count()
    try:
        with sender.connect(link) as target:
            while (sent := sender.send_batch(link, target)) is not None:
                done += sent
                yield Step(done=done, total=max(done, total), cursor=done)
    except Unavailable as error:
        links.update(last_error=str(error))
        raise NotYet(str(error), after_s=sender.OUTAGE_WAIT_S) from error
