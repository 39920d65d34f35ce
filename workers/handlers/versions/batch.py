"""Runs a prefix operation as the principal that requested it, authorizing every key afresh."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict
from http import HTTPStatus
from typing import Any

from core.errors import StoreError
from core.request_context import RequestContext, acting_as
from jobs.catalogue import BATCH
from jobs.step import GiveUp, Step
from objects import blocking
from objects.services.batches import batch_prefix
from objects.services.batches.batch_jobs import Tally, parse_detail
from workers.runtime.context import Context
from workers.runtime.registry import handles

PAGE_KEYS = 200


@handles(BATCH)
def batch(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One page per step. A server error retries the page; other errors are reported per key."""
    tally = Tally(**cursor or {})
    while True:
        page = _run_page(context, tally.after)
        for result in page.results:
            if result.error is not None and _is_transient(result.error):
                raise result.error
            tally.add(result)
            tally.after = result.item.key
        tally.after = page.next or tally.after
        yield Step(done=tally.succeeded + tally.failed, cursor=asdict(tally))
        if page.next is None:
            return


def _run_page(context: Context, after: str) -> batch_prefix.Page:
    detail = context.detail
    who, work = parse_detail(detail)
    attribution = RequestContext(
        BATCH.name, detail["principal"], str(context.job_id), who.client.peer, "job"
    )
    try:
        with acting_as(attribution):
            return blocking.call(
                batch_prefix.run_page,
                who,
                work,
                dry_run=False,
                after=after,
                limit=PAGE_KEYS,
                concurrency=detail["concurrency"],
                before_seq=detail["before_seq"],
            )
    except StoreError as error:
        if _is_transient(error):
            raise
        raise GiveUp(f"{error.code}: {error.message}") from error


def _is_transient(error: StoreError) -> bool:
    return error.public.status >= HTTPStatus.INTERNAL_SERVER_ERROR
