"""Sends the purges that are due to one edge server or provider."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from objstore_core.jobs import instance
from objstore_core.jobs.catalogue import CDN_PURGE, LONGEST_WAIT_S
from objstore_core.jobs.step import NotYet, Step
from objstore_features.cdn import purges
from objstore_features.cdn.clients.http import PurgeFailed
from objstore_features.cdn.models import Cdn
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(CDN_PURGE)
def cdn_purge(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    name, _, number = subject.partition("/")
    index, done = int(number), cursor or 0
    # The CDN is read for each batch, since an operator may change it.
    while (cdn := Cdn.objects.filter(name=name).first()) and index < len(cdn.urls):
        instance.refuse_in_copy()
        try:
            sent = purges.send_batch(cdn, index)
        except PurgeFailed as error:
            raise NotYet(str(error), after_s=min(error.retry_after_s, LONGEST_WAIT_S)) from error
        if not sent:
            return
        done += sent
        yield Step(done=done, cursor=done)
