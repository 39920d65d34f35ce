"""Sends the backlog of one link."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from typing import Any

from objstore_core.jobs.catalogue import REPLICATE
from objstore_core.jobs.step import NotYet, Step
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.errors import Unavailable, reason_of
from objstore_features.replication.models import Link, Transfer
from objstore_features.replication.sending import admission, sender
from objstore_features.replication.targets.owner_tag import ReplicaPlace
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
    if total == done:
        return
    principal = Principal.of_link(link)
    place = ReplicaPlace(link.remote, link.target_bucket) if link.remote else None
    try:
        with (
            admission.admitted(link.remote_id, subject),
            sender.connect(link, principal) as target,
            closing(sender.Sender(link, target, principal).steps()) as steps,
        ):
            _require_owner(link, place)
            for sent, is_idle in steps:
                done += sent
                # Without a cursor the time slice does not end, which would cancel a piece.
                yield Step(done=done, total=max(done, total), cursor=done if is_idle else None)
                _require_owner(link, place)
    except Unavailable as error:
        links.update(last_error=reason_of(error))
        raise NotYet(reason_of(error), after_s=sender.OUTAGE_WAIT_S) from error


def _require_owner(link: Link, place: ReplicaPlace | None) -> None:
    deletes = link.transfer_set.filter(action=Transfer.Action.DELETE)
    if place and not place.require_owner() and deletes.exists():
        place.require_settled()
    if place and not place.has_record:
        place.refuse_if_fenced_elsewhere(link)
