"""Metrics, traffic history, the live view and the access log of finished requests.

Requests that share a look-up or a commit finish in the same iteration of the event loop. They are
recorded together after it, with one update of each counter for all that have the same labels.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from time import monotonic

from buckets.values import BucketView
from objstore_api.s3.minio import listen
from objstore_api.s3.wire import Call
from objstore_api.s3.worker.failures import describe_failure
from objstore_core.base.errors import StoreError
from objstore_core.base.observability import metrics
from objstore_core.base.observability.request_log import AccessLog
from objstore_features.activity.recorder import Recorder

_SUCCESSES = {
    "GetObject": metrics.get_objects,
    "PutObject": metrics.put_objects,
    "HeadObject": metrics.head_objects,
    "DeleteObject": metrics.delete_objects,
    "ListObjects": metrics.list_objects,
    "ListObjectsV2": metrics.list_objects,
    "ListObjectVersions": metrics.list_objects,
}


@dataclass(slots=True)
class _Group:
    """Requests with the same caller, bucket, operation and status."""

    first: Call
    bucket: BucketView | None
    status: int
    durations_s: list[float]
    bytes_in: int = 0
    bytes_out: int = 0


class RequestAccounting:
    """To be used from one event loop."""

    def __init__(self, activity: Recorder, access_log: AccessLog | None) -> None:
        self._activity = activity
        self._log = access_log
        self._finished: list[tuple[Call, BucketView | None, int, StoreError | None, float]] = []

    def add(
        self,
        call: Call,
        bucket: BucketView | None,
        status: int,
        error: StoreError | None,
        in_flight: int,
    ) -> None:
        """Record a request: at once if no others are in flight, or else after this iteration."""
        self._finished.append((call, bucket, status, error, monotonic() - call.started))
        if not in_flight:
            self._flush()
        elif len(self._finished) == 1:
            asyncio.get_running_loop().call_soon(self._flush)
        if error is not None and status >= 400:
            self._activity.add_failure(describe_failure(call, status, error))

    def _flush(self) -> None:
        finished, self._finished = self._finished, []
        groups: dict[tuple[object, ...], _Group] = {}
        live = self._activity.live.recent
        for call, bucket, status, error, elapsed_s in finished:
            caller, operation = call.caller, call.operation.name
            # How long a client chose to listen says nothing about the store's latency.
            duration_s = 0.0 if operation in listen.OPERATIONS else elapsed_s
            labels = (caller, id(bucket), call.method, operation, status)
            if (group := groups.get(labels)) is None:
                group = groups[labels] = _Group(call, bucket, status, [])
            group.durations_s.append(duration_s)
            group.bytes_in += call.bytes_in
            group.bytes_out += call.bytes_out
            tenant_id = credential = user = None
            if caller is not None:
                tenant_id, credential, user = caller.tenant_id, caller.key_id, caller.user_name
            live.append((
                call.started, tenant_id, bucket, credential, user, operation, call.bucket, call.key,
                status, duration_s, call.bytes_in + call.bytes_out, call.peer, call.request_id,
            ))  # fmt: skip
            if self._log is not None:
                self._log.add(call, status, duration_s, error)
        for group in groups.values():
            self._count(group)

    def _count(self, group: _Group) -> None:
        call, status, count = group.first, group.status, len(group.durations_s)
        caller, operation = call.caller, call.operation.name
        metrics.requests.add((call.method, operation, str(status)), count)
        metrics.duration.observe_many(group.durations_s, (call.method, operation))
        if group.bytes_in:
            metrics.upload_bytes.add(by=group.bytes_in)
        if group.bytes_out:
            metrics.download_bytes.add(by=group.bytes_out)
        if status < 300 and operation in _SUCCESSES:
            _SUCCESSES[operation].add(by=count)
        self._activity.count_many(
            caller and caller.tenant_id,
            status,
            group.durations_s,
            group.bytes_in,
            group.bytes_out,
            group.bucket,
            caller and caller.key_id,
        )
