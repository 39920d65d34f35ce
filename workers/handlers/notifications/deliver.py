"""Sends the queued events of one target."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from contextlib import closing
from importlib import import_module
from typing import Any

from buckets.configuration.notifications import BROKER_KINDS
from objstore_core.jobs import instance
from objstore_core.jobs.catalogue import DELIVER
from objstore_core.jobs.step import NotYet, Step
from objstore_features.events import dispatch, targets
from objstore_features.events.models import EventTarget
from objstore_features.events.senders import SendFailed
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(DELIVER)
def deliver(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    target = EventTarget.objects.filter(name=subject).first()
    if target is None:
        return
    instance.refuse_in_copy()
    done = cursor or 0
    try:
        with closing(_send_due(target)) as batches:
            for sent in batches:
                done += sent
                yield Step(done=done, cursor=done)
    except SendFailed as error:
        raise NotYet(
            f"the target is unavailable: {error}", after_s=dispatch.OUTAGE_WAIT_S
        ) from error


def _send_due(target: EventTarget) -> Generator[int, None, None]:
    if target.kind in BROKER_KINDS:
        yield from import_module("objstore_features.events.brokers.batches").send_due(target)
    else:
        with targets.connect(target) as send:
            yield from dispatch.send_due(target, send)
