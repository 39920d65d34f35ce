"""Sends the backlog of one link."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from typing import Any

from jobs.catalogue import REPLICATE
from jobs.step import NotYet, Step
from replication import admission, sender
from replication.errors import Unavailable, reason_of
from replication.models import Link
from replication.principal import Principal
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(REPLICATE)
def replicate(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    links = Link.objects.filter(id=subject)
    link = links.first()
    if link is None:
        return
    done = cursor or 0
    total = done + link.transfer_set.count()
    principal = Principal.of_link(link)
    try:
        with (
            admission.admitted(link.remote_id, subject),
            sender.connect(link, principal) as target,
            closing(sender.Sender(link, target, principal).steps()) as steps,
        ):
            for sent, is_idle in steps:
                done += sent
                # Without a cursor the time slice does not end, which would cancel a piece.
                yield Step(done=done, total=max(done, total), cursor=done if is_idle else None)
    except Unavailable as error:
        links.update(last_error=reason_of(error))
        raise NotYet(reason_of(error), after_s=sender.OUTAGE_WAIT_S) from error
