"""Runs a prefix operation as the principal that requested it, authorizing every key afresh."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from datetime import datetime
from http import HTTPStatus
from typing import Any

from buckets import directory
from objects import blocking
from objects.services.batches import batch_prefix, emptying
from objects.services.batches.batch import Result
from objects.services.batches.batch_jobs import Tally, parse_detail
from objstore_core.base.errors import ServiceUnavailable, StoreError
from objstore_core.base.request_context import RequestContext, acting_as
from objstore_core.jobs.catalogue import BATCH
from objstore_core.jobs.step import GiveUp, NotYet, Step
from workers.runtime.context import Context
from workers.runtime.registry import handles

PAGE_KEYS = 200
_UNCONFIRMED_WAIT_S = 5


@dataclass(slots=True)
class EmptyingTally(Tally):
    """The cursor of a job that empties a bucket: first its uploads, then its versions."""

    uploads_done: bool = False
    versions_done: bool = False
    position: list[Any] | None = None


@handles(BATCH)
def batch(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """One page per step. A server error retries the page; other errors are reported per key."""
    work = context.detail["work"]
    try:
        directory.require_confirmed(work["bucket"], work.get("dest_bucket"))
    except ServiceUnavailable as error:
        raise NotYet(error.message, after_s=_UNCONFIRMED_WAIT_S) from error
    is_emptying = work["operation"] == emptying.OPERATION
    yield from (_empty_bucket if is_emptying else _run_prefix)(cursor or {}, context)


def _run_prefix(cursor: dict[str, Any], context: Context) -> Iterator[Step]:
    tally, detail = Tally(**cursor), context.detail
    while True:
        who, work = parse_detail(detail)
        with _as_requester(context):
            page = blocking.call(
                batch_prefix.run_page,
                who,
                work,
                dry_run=False,
                after=tally.after,
                limit=PAGE_KEYS,
                concurrency=detail["concurrency"],
                cell_seqs=detail.get("cell_seqs"),
                before_seq=detail["before_seq"],
            )
        _count(tally, page.results)
        tally.after = page.next or tally.after
        yield Step(done=tally.succeeded + tally.failed, cursor=asdict(tally))
        if page.next is None:
            return


def _empty_bucket(cursor: dict[str, Any], context: Context) -> Iterator[Step]:
    tally, detail = EmptyingTally(**cursor), context.detail
    who, work = parse_detail(detail)
    who.confined_to = work.bucket_id
    while not tally.versions_done:
        with _as_requester(context):
            if tally.uploads_done:
                page = blocking.call(
                    emptying.delete_versions,
                    who,
                    work.bucket,
                    position=tally.position,
                    limit=PAGE_KEYS,
                    before_seq=detail["before_seq"],
                    bypass_governance=work.bypass_governance,
                )
                tally.versions_done = page.next is None
            else:
                page = blocking.call(
                    emptying.abort_uploads,
                    who,
                    work.bucket,
                    position=tally.position,
                    limit=PAGE_KEYS,
                    started_at=datetime.fromisoformat(detail["started_at"]),
                )
                tally.uploads_done = page.next is None
        _count(tally, page.results)
        tally.position = page.next
        yield Step(done=tally.succeeded + tally.failed, cursor=asdict(tally))


def _count(tally: Tally, results: list[Result]) -> None:
    for result in results:
        if result.error is not None and _is_transient(result.error):
            raise result.error
        tally.add(result)
        tally.after = result.item.key


@contextmanager
def _as_requester(context: Context) -> Iterator[None]:
    """Attribute changes to the job's principal, and give up when a whole page is refused."""
    detail = context.detail
    attribution = RequestContext(
        BATCH.name, detail["principal"], str(context.job_id), detail["client"]["peer"], "job"
    )
    try:
        with acting_as(attribution):
            yield
    except StoreError as error:
        if _is_transient(error):
            raise
        raise GiveUp(f"{error.code}: {error.message}") from error


def _is_transient(error: StoreError) -> bool:
    return error.public.status >= HTTPStatus.INTERNAL_SERVER_ERROR
