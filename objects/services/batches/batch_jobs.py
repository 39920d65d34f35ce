"""Starts, reports and cancels the jobs that run prefix operations. Blocking."""

from __future__ import annotations

from dataclasses import dataclass, field, fields
from typing import Any
from uuid import UUID

import msgspec
from django.db import transaction

from buckets.models import Bucket
from objects import blocking
from objects.access.authorization import look_up
from objects.access.requester import Requester
from objects.services.batches import batch, batch_cells, batch_prefix, emptying
from objects.services.batches.batch_prefix import PrefixOperation
from objects.values.client import ClientInfo
from objstore_core.base import clock, request_context
from objstore_core.base.errors import (
    AccessDenied,
    InternalError,
    InvalidArgument,
    LimitExceeded,
    NoSuchEntity,
    StoreError,
)
from objstore_core.base.names import new_id
from objstore_core.django_helpers import statements, trail
from objstore_core.jobs import control
from objstore_core.jobs.catalogue import BATCH
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import FAILED, LEASED, READY, Job, JobDone

MAX_UNFINISHED_JOBS = 100
MAX_REPORTED_ERRORS = 100
# What workers of the previous release accept in a job's `client`.
_CLIENT_FIELDS = ("peer", "secure", "auth_type", "signature_version", "headers")
# What they accept in its `work`. Other fields are stored only when set, so that such a worker fails
# on exactly the jobs that it would get wrong, and leaves them to be retried.
_WORK_FIELDS = ("operation", "bucket", "prefix", "dest_bucket", "dest_prefix", "at")


@dataclass(slots=True)
class Tally:
    """A job's cursor: the last key processed and the results so far."""

    after: str = ""
    succeeded: int = 0
    failed: int = 0
    errors: list[dict[str, str]] = field(default_factory=list)

    def add(self, result: batch.Result) -> None:
        if (problem := result.problem) is None:
            self.succeeded += 1
            return
        self.failed += 1
        if len(self.errors) < MAX_REPORTED_ERRORS:
            self.errors.append({"key": result.item.key, **problem})


@dataclass(frozen=True, slots=True)
class JobStatus:
    id: UUID
    state: str
    work: PrefixOperation
    tally: Tally
    last_error: str


def start(
    who: Requester, work: PrefixOperation, concurrency: int = batch.DEFAULT_CONCURRENCY
) -> JobStatus:
    """Queue the operation. It leaves alone whatever is written below the prefix from now on."""
    if who.credential is None:
        raise AccessDenied()
    blocking.call(batch_prefix.check, who, work)
    _require_scope(who, work)
    return _enqueue(who, work, concurrency)


def start_emptying(
    who: Requester, name: str, *, confirm: str, bypass_governance: bool = False
) -> JobStatus:
    """Queue the permanent deletion of all that the bucket holds now. `confirm` repeats its name."""
    if who.credential is None:
        raise AccessDenied()
    bucket = blocking.call(emptying.check, who, name)
    work = PrefixOperation(
        emptying.OPERATION, name, "", bucket_id=bucket.id, bypass_governance=bypass_governance
    )
    _require_scope(who, work)
    if confirm != name:
        raise InvalidArgument("Confirm with the name of the bucket.", argument_name="confirm")
    return _enqueue(who, work, batch.DEFAULT_CONCURRENCY)


def _enqueue(who: Requester, work: PrefixOperation, concurrency: int) -> JobStatus:
    own = Job.objects.filter(family=BATCH.name, detail__credential=who.credential)
    if own.exclude(state=FAILED).count() >= MAX_UNFINISHED_JOBS:
        raise LimitExceeded(f"At most {MAX_UNFINISHED_JOBS} batch jobs can be queued at once.")
    subject, principal = f"{work.bucket}:{new_id().hex}", _principal(who)
    described = {
        one.name: msgspec.to_builtins(getattr(work, one.name))
        for one in fields(work)
        if one.name in _WORK_FIELDS or getattr(work, one.name) != one.default
    }
    cell_seqs = None
    if work.dest_bucket and work.dest_unmodified_since:
        cell_seqs = blocking.call(batch_cells.cell_seqs, work.dest_bucket)
    with transaction.atomic():
        detail = {
            "credential": who.credential,
            "client": {name: getattr(who.client, name) for name in _CLIENT_FIELDS},
            "tls_version": who.client.tls_version,
            "work": described,
            "principal": principal,
            "concurrency": concurrency,
            "started_at": clock.now().isoformat(),
            "before_seq": statements.rows("SELECT nextval('version_seq')")[0][0],
            "cell_seqs": cell_seqs,
        }
        enqueue(BATCH, subject, detail=detail)
        owner = Bucket.objects.filter(name=work.bucket).values_list("tenant", flat=True).first()
        trail.tell(principal, "batch.start", work.bucket, tenant_id=owner, work=described)
        return _status(own.get(key=subject))


def status(who: Requester, job_id: UUID) -> JobStatus:
    """A job is visible only to the credential that started it."""
    wanted = {"id": job_id, "family": BATCH.name, "detail__credential": who.credential}
    job = Job.objects.filter(**wanted).first() or JobDone.objects.filter(**wanted).first()
    if job is None:
        raise NoSuchEntity("The batch job does not exist.")
    return _status(job)


def cancel(who: Requester, job_id: UUID) -> JobStatus:
    """Stop the job after its current page. What it has done stays done."""
    control.operate(_principal(who), control.cancel, [status(who, job_id).id])
    return status(who, job_id)


def parse_detail(detail: dict[str, Any]) -> tuple[Requester, PrefixOperation]:
    work = detail["work"]
    client = {name: detail["client"][name] for name in _CLIENT_FIELDS}
    return (
        Requester(
            detail["credential"], ClientInfo(**client, tls_version=detail.get("tls_version"))
        ),
        msgspec.convert(work, PrefixOperation),
    )


def _require_scope(who: Requester, work: PrefixOperation) -> None:
    """Refuse a job whose every item the token's scope would deny. Policies are checked per key."""
    caller = blocking.call(look_up, who.credential, work.bucket).caller
    deletes = work.operation in ("delete", emptying.OPERATION)
    action = "s3:DeleteObject" if deletes else "s3:PutObject"
    resource = f"arn:aws:s3:::{work.dest_bucket or work.bucket}/{work.prefix}"
    if caller and caller.scope and not caller.scope.decide(action, resource).allowed:
        raise AccessDenied(f"The token's scope does not include {action}.")


def _principal(who: Requester) -> str:
    context = request_context.current.get()
    return context.principal if context else who.credential or "anonymous"


def _status(job: Job | JobDone) -> JobStatus:
    state = job.outcome if isinstance(job, JobDone) else job.state
    state = {READY: "queued", LEASED: "running"}.get(state, state)
    _, work = parse_detail(job.detail)
    # The rest of the message is for operators: it may describe the cluster.
    code = job.last_error.partition(":")[0] if state == FAILED else ""
    shown = code and StoreError.table.get(code, InternalError)().public.code
    return JobStatus(job.id, state, work, msgspec.convert(job.cursor or {}, Tally), shown)
