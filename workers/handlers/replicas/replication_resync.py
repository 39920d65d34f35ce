"""Brings a bucket's backlog up to date after a rule edit, an upgrade or a rebuild."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any
from uuid import UUID

from buckets.models import Bucket
from objstore_core.jobs.catalogue import REPLICATION_RESYNC
from objstore_core.jobs.step import Step
from objstore_features.replication.models import Resync
from objstore_features.replication.transfers import resync
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(REPLICATION_RESYNC)
def replication_resync(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    bucket_id, done = UUID(subject), 0
    if not Bucket.objects.filter(id=bucket_id).exists():
        while purged := resync.purge_tombstones(bucket_id):
            done += purged
            yield Step(done=done, cursor=done)
        return
    requests = Resync.objects.filter(bucket_id=bucket_id)
    # An earlier release queued this job without a request, and its cursor is of no use here.
    request = requests.first() or Resync(bucket_id=bucket_id, token=bucket_id, backfill=[])
    while True:
        token, position = str(request.token), ("", resync.AFTER_KEY)
        if isinstance(cursor, dict) and cursor["token"] == token:
            done, position = cursor["done"], cursor["position"]
        while (reached := resync.step(request, *position)) is not None:
            done, position = done + 1, reached
            yield Step(done=done, cursor={"token": token, "done": done, "position": position})
        if resync.finish(request) or (latest := requests.first()) is None:
            return
        request = latest
