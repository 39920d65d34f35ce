"""Recording a request for a bucket that logs, and writing the finished files to their target."""

from __future__ import annotations

from functools import partial

from buckets.configuration.access_logging import BucketLogging
from buckets.values import BucketView
from objects.access import authorization
from objects.access_logs.buffer import LogFile
from objects.access_logs.records import Record
from objects.engine import writing
from objects.services.access_logs import targets
from objects.store import Store
from objects.values.draft import Draft
from objstore_core.base import clock
from objstore_core.base.errors import InvalidTargetBucketForLogging
from objstore_core.base.io.streams import Whole
from objstore_core.base.names import random_hex
from objstore_core.base.request_context import RequestContext, acting_as
from objstore_core.tenants.principal import SYSTEM


def is_logged(bucket: BucketView) -> bool:
    return BucketLogging.KIND in bucket.documents


def add(store: Store, bucket: BucketView, record: Record) -> None:
    if (settings := bucket.configuration.get(BucketLogging)) is not None:
        now = clock.now()
        store.access_logs.add(
            bucket, settings, now, record.line(bucket, now), partial(_send, store)
        )


async def _send(store: Store, file: LogFile) -> None:
    settings, name = file.settings, _file_name(file)
    found = await authorization.look_up(store, SYSTEM.key_id, settings.target_bucket)
    if found.bucket is None or found.bucket.account_id != settings.target_account:
        raise InvalidTargetBucketForLogging("The target bucket was deleted.")
    if found.bucket.suspended:
        raise InvalidTargetBucketForLogging("The target bucket's tenant is suspended.")
    targets.require_accepted(file.source, found.bucket, settings.target_prefix, name)
    body, draft = Whole(bytes(file.content)), Draft(headers={"content-type": "text/plain"})
    with acting_as(RequestContext("DeliverAccessLog", origin="job")):
        await writing.put(store, found, settings.target_prefix + name, body, draft)


def _file_name(file: LogFile) -> str:
    at, source, partition_by = clock.now(), file.source, file.settings.partition_by
    if partition_by == "EventTime":
        at = file.started.replace(hour=0, minute=0, second=0)
    name = f"{at:%Y-%m-%d-%H-%M-%S}-{random_hex(16).upper()}"
    if partition_by is None:
        return name
    return f"{source.account_id}/{source.region}/{source.name}/{at:%Y/%m/%d}/{name}"
