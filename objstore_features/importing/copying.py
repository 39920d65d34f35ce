"""Copying the versions that an import has listed: keys in parallel, and large ones in pieces."""

from __future__ import annotations

import logging
import time
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from uuid import UUID

import msgspec
from botocore.exceptions import ClientError
from django.db import transaction
from django.db.models.expressions import RawSQL
from django.db.models.functions import Now

from buckets.models import Bucket
from buckets.values import BucketView
from objects import blocking
from objects.services.lifecycle.selection import PREFER_INDEXES
from objects.store import Store
from objstore_core.base import backoff
from objstore_core.base.errors import IncompleteBody, NoSuchUpload, PreconditionFailed, StoreError
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.jobs.step import NotYet
from objstore_features.importing.findings import ATTRIBUTE
from objstore_features.importing.selection import KEY_IS_TAKEN
from objstore_features.importing.updates import Attributes
from objstore_features.importing.versions import ChangedAtSource, Copy, RemoteVersion
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.errors import Refused, reason_of
from objstore_features.replication.formats.inventory import Report
from objstore_features.replication.models import SIZE_CLASSES, Import, ImportedVersion, ImportItem
from objstore_features.replication.peers.remote_client import CLIENT_ERRORS, RemoteClient
from objstore_features.replication.transfers.pump import LARGE_BEGUN, POLL_S, Pump

log = logging.getLogger("replication.importing.copying")

# A version is reported as failed after so many attempts in a row, while the source answers.
ATTEMPTS = 4
OUTAGE_WAIT_S = 10.0
# Together they stay below the threads that `objstore_core.base.io.deadline` has for a remote.
_SLOTS = {"small": 8, "medium": 3, "large": 3}
_BUSY_STATUSES = (429, 502, 503, 504, 507)
_REST_S = 0.2
# The range leaves the planner only the index of keys, whatever its statistics say.
_FIRST_OF_KEY = """
    SELECT e.id FROM import_item e
     WHERE e.run_id = import_item.run_id AND e.bucket_id = import_item.bucket_id
       AND e.key BETWEEN import_item.key AND import_item.key
     ORDER BY e.key, e.id LIMIT 1
"""


def backoff_s(attempts: int) -> float:
    """The wait after so many failed attempts."""
    return backoff.delay_s(attempts, 2)


def is_temporary(error: Exception) -> bool:
    """Whether another attempt may help. A source's 500 may be one broken object, or pass."""
    if isinstance(error, ClientError):
        return error.response["ResponseMetadata"]["HTTPStatusCode"] in (500, *_BUSY_STATUSES)
    if isinstance(error, StoreError):
        return error.status in _BUSY_STATUSES
    return isinstance(error, CLIENT_ERRORS)


async def source_answers(store: Store, client: RemoteClient, bucket: str | None = None) -> bool:
    """Whether the source is up, so that a failure is the fault of one object or bucket."""
    try:
        if bucket is None:
            await client.acall("list_buckets")
        else:
            await client.acall("list_objects_v2", Bucket=bucket, MaxKeys=1)
    except CLIENT_ERRORS as error:
        return not is_temporary(error)
    return True


@dataclass
class _Result:
    """One step of an item. With `is_done` and an error, it has failed for good."""

    item: ImportItem
    bucket: BucketView
    version: RemoteVersion
    is_done: bool = False
    error: Exception | None = None
    counts: bool = True
    attributes: Attributes | None = None
    differences: Sequence[str] = ()


class Copier:
    """Works through the items of a run. A failing one holds back only the later ones of its key."""

    def __init__(
        self, run: Import, client: RemoteClient, principal: Principal, report: Report
    ) -> None:
        self._principal = principal
        self._run, self._client, self._report = run, client, report
        self._pump: Pump[int] = Pump(_SLOTS)
        self._results: deque[_Result] = deque()
        self._outage = ""

    @property
    def is_busy(self) -> bool:
        return bool(self._pump.busy)

    def start(self) -> bool:
        """Fill the lanes. Returns whether there is room for more small items than are queued."""
        pump, wants_more = self._pump, False
        if pump.is_turn_over and not pump.busy:
            pump.begin_turn()
        first = self._run.items.filter(id=RawSQL(_FIRST_OF_KEY, ()))
        due = first.exclude(retry_at__gt=Now()).order_by("id")
        for lane, sizes in SIZE_CLASSES.items():
            if not (room := pump.room(lane)):
                continue
            count = LARGE_BEGUN if lane == "large" else room
            with transaction.atomic():
                statements.changed(PREFER_INDEXES)
                rows = list(due.filter(sizes).exclude(id__in=pump.busy)[:count])
            rows.sort(key=lambda one: one.retry_at.timestamp() if one.retry_at else 0.0)
            wants_more |= lane == "small" and len(rows) < room
            buckets = self._buckets({one.bucket_id for one in rows})
            pump.start(
                lane,
                {
                    one.id: partial(self._copy, blocking.store(), buckets[one.bucket_id], one)
                    for one in rows[:room]
                    if one.bucket_id in buckets
                },
            )
        return wants_more

    def wait(self, *, is_hurried: bool) -> None:
        """Collect the tasks that have ended, after waiting for some unless there is other work."""
        self._pump.wait(0 if is_hurried else POLL_S)

    def suspend(self, error: Exception) -> None:
        """Start nothing for a while, because the source or this store is down."""
        self._outage = reason_of(error)
        self._pump.pause(OUTAGE_WAIT_S)

    def rest(self) -> None:
        """Nothing is in flight. Wait for the next retry, or give up the thread in an outage."""
        if self._pump.is_paused:
            raise NotYet(self._outage, after_s=OUTAGE_WAIT_S)
        time.sleep(_REST_S)

    def record(self) -> None:
        """Update the items, the report and the run's counters. The caller saves the run."""
        results = [self._results.popleft() for _ in range(len(self._results))]
        self._run.items.filter(id__in=[one.item.id for one in results if one.is_done]).delete()
        self._remember([one for one in results if one.is_done and one.error is None])
        for result in results:
            item, error = result.item, result.error
            if result.differences:
                self._report.add(
                    ATTRIBUTE,
                    bucket=result.bucket.name,
                    key=item.key,
                    version=result.version.version_id,
                    detail=f"It is here without its {' and '.join(result.differences)}.",
                )
            if not result.is_done:
                attempts = item.attempts + result.counts if error else 0
                wait_s = backoff_s(attempts) if result.counts else OUTAGE_WAIT_S
                ImportItem.objects.filter(id=item.id).update(
                    attempts=attempts,
                    retry_at=Now() + timedelta(seconds=wait_s if error else 0),
                    last_error=reason_of(error) if error else "",
                )
            elif isinstance(error, PreconditionFailed):
                self._fail(result.bucket, result.version, KEY_IS_TAKEN)
            elif error is not None and self._is_left_to_next_pass(error):
                self._report.add("pending", bucket=result.bucket.name, key=item.key)
            elif error is not None:
                self._fail(result.bucket, result.version, reason_of(error))
            elif item.known_tags is None:
                self._run.copied_versions += 1
                self._run.copied_bytes += result.version.size
                metrics.imported_bytes.add(by=result.version.size)

    def close(self) -> None:
        self._pump.close()

    def _remember(self, results: list[_Result]) -> None:
        gone = [one.version.gone for one in results if one.version.gone]
        ImportedVersion.objects.filter(id__in=gone).delete()
        changed = [
            ImportedVersion(id=one.version.identity(one.bucket), attributes=one.attributes)
            for one in results
            if not one.version.gone and one.attributes != one.version.known
        ]
        ImportedVersion.objects.bulk_update(changed, ["attributes"])

    def _is_left_to_next_pass(self, error: Exception) -> bool:
        if self._run.mode != Import.Mode.FOLLOW or self._run.state["is_final"]:
            return False
        if isinstance(error, ClientError):
            return error.response["ResponseMetadata"]["HTTPStatusCode"] in (404, 412)
        return isinstance(error, ChangedAtSource)

    def _buckets(self, ids: set[UUID]) -> dict[UUID, BucketView]:
        """The items of a bucket that has been deleted are dropped; the comparison names them."""
        found = {row.id: BucketView.of(row) for row in Bucket.objects.filter(id__in=ids)}
        if gone := ids - found.keys():
            self._run.items.filter(bucket_id__in=gone).delete()
        return found

    async def _copy(self, store: Store, bucket: BucketView, item: ImportItem) -> None:
        result = _Result(item, bucket, msgspec.convert(item.version, RemoteVersion))
        copy = Copy(store, self._client, self._principal, bucket, result.version)
        try:
            result.is_done = await copy.step(item.known_tags)
            result.attributes, result.differences = copy.attributes, copy.differences
        except Exception as error:
            if not isinstance(error, (StoreError, Refused, *CLIENT_ERRORS)):
                log.exception("Import failed", extra={"bucket": bucket.name, "key": item.key})
            result.error, result.counts = error, not await self._is_outage(store, bucket, error)
            may_pass = is_temporary(error) or isinstance(error, IncompleteBody | NoSuchUpload)
            result.is_done = result.counts and (not may_pass or item.attempts + 1 >= ATTEMPTS)
            # What may pass keeps its pieces for the next import, until they are swept.
            if result.is_done and not may_pass:
                with suppress(StoreError, ValueError):
                    await copy.abandon()
        self._results.append(result)

    async def _is_outage(self, store: Store, bucket: BucketView, error: Exception) -> bool:
        if not is_temporary(error):
            return False
        if isinstance(error, StoreError):
            if error.code.startswith("KMS."):  # only the objects that need this key have to wait
                return False
        elif await source_answers(store, self._client, bucket.name):
            return False
        self.suspend(error)
        return True

    def _fail(self, bucket: BucketView, version: RemoteVersion, reason: str) -> None:
        self._report.add(
            "failed", bucket=bucket.name, key=version.key, version=version.version_id, detail=reason
        )
