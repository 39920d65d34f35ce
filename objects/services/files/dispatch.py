"""Runs a file service by name in the bucket's home cell, with its rate limits and its log."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from time import monotonic
from typing import Any, NamedTuple

from objects.access import auditing
from objects.access.requester import Requester
from objects.access_logs.records import Record
from objects.metadata.found import Question
from objects.services import admission
from objects.services.access_logs import delivery, recording
from objects.services.files import changes, entries, uploads
from objects.services.versions.read import Reading
from objects.store import Store
from objstore_core.base import backoff, request_context
from objstore_core.base.errors import OperationNotImplemented, RateLimited, StoreError
from objstore_core.base.io import progress

_RATE_LIMIT_WAIT_S = 30.0


class Operation(NamedTuple):
    """`name` is for metrics and events. What has no `logged_as` is no request of a client."""

    service: Callable[..., Awaitable[Any]]
    name: str
    logged_as: str = ""


# Cells send each other the names of these services, and of their arguments.
OPERATIONS = {
    one.service.__name__: one
    for one in (
        Operation(entries.stat, "HeadObject", "HEAD.OBJECT"),
        Operation(entries.stat_folder, "HeadObject", "HEAD.OBJECT"),
        Operation(entries.list_folder, "ListObjects", "GET.BUCKET"),
        Operation(entries.list_buckets, "ListBuckets", "GET.SERVICE"),
        Operation(entries.open_file, "OpenFile", "OPEN.OBJECT"),
        Operation(entries.confirm_read, "ConfirmRead"),
        Operation(entries.read_file, "GetObject", "GET.OBJECT"),
        Operation(changes.make_folder, "MakeFolder", "PUT.FOLDER"),
        Operation(changes.remove_folder, "RemoveFolder", "DELETE.FOLDER"),
        Operation(changes.remove_file, "DeleteObject", "DELETE.OBJECT"),
        Operation(changes.move, "RenameObject", "RENAME.OBJECT"),
        Operation(changes.set_time, "CopyObject", "PUT.MTIME"),
        Operation(uploads.prepare_write, "CreateFile", "CREATE.OBJECT"),
        Operation(uploads.open_write, "CreateFile", "CREATE.OBJECT"),
        Operation(uploads.confirm_write, "ConfirmWrite"),
        Operation(uploads.write_file, "PutObject", "PUT.OBJECT"),
        Operation(uploads.begin_upload, "CreateMultipartUpload", "POST.UPLOADS"),
        Operation(uploads.write_part, "UploadPart", "PUT.PART"),
        Operation(uploads.complete_upload, "CompleteMultipartUpload", "POST.UPLOAD"),
        Operation(uploads.abort_upload, "AbortMultipartUpload"),
    )
}


async def run(
    store: Store, who: Requester, service: str, bucket: str, key: str, arguments: dict[str, Any]
) -> Any:
    """The service's result."""
    if (operation := OPERATIONS.get(service)) is None:
        raise OperationNotImplemented("The release of the bucket's cell cannot do this.")
    if not operation.logged_as:
        return await operation.service(store, who, bucket, key, **arguments)
    started, context = monotonic(), request_context.current.get()
    record = Record(
        operation=f"SFTP.{operation.logged_as}",
        status=500,
        request_id=context.request_id if context else "",
        requester=None,
        key=key or None,
        object_size=arguments["body"].length if "body" in arguments else None,
    )
    try:
        await _wait_for_admission(store, who, bucket)
        result = await operation.service(store, who, bucket, key, **arguments)
    except StoreError as error:
        record.status, record.error_code = error.public.status, error.public.code
        await auditing.denial(store, auditing.context_of(who), who.bucket, error, key or None)
        raise
    else:
        record.status = 200
        if isinstance(result, Reading):
            record.object_size = result.version.size
        return result
    finally:
        record.duration_s = monotonic() - started
        await _log(store, who, record)


async def _wait_for_admission(store: Store, who: Requester, bucket: str) -> None:
    """SFTP clients do not retry, so a rate limit delays them."""
    deadline, attempts = monotonic() + _RATE_LIMIT_WAIT_S, 0
    while True:
        try:
            return await admission.admit(store, who, bucket or None)
        except RateLimited:
            if monotonic() > deadline:
                raise
        attempts += 1
        await asyncio.sleep(backoff.delay_s(attempts, 0.05, 0.5))
        progress.advance()


async def _log(store: Store, who: Requester, record: Record) -> None:
    if who.bucket is None or not delivery.is_logged(who.bucket):
        return
    question = Question(who.credential, who.bucket.name)
    with suppress(StoreError):  # the log must not fail the request
        caller = (store.remembered(question) or await store.look(question)).caller
        record.requester = caller.arn if caller else None
    recording.add_request(store, who.bucket, who.client, record)
