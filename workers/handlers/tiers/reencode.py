"""Rewrites a bucket's versions under their present storage policies."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from buckets.access_levels import INTELLIGENT_TIERING
from buckets.models import Bucket
from buckets.values import BucketView
from objects.services.tiers import moves
from objstore_core.jobs.catalogue import REENCODE
from objstore_core.jobs.step import Step
from workers.helpers import moving
from workers.runtime.context import Context
from workers.runtime.registry import handles


@handles(REENCODE)
def reencode(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """The subject is a bucket, or `BUCKET from POLICY,...` for only the versions under those."""
    name, _, only = subject.partition(" from ")
    row = Bucket.objects.filter(name=name).first()
    if row is None:
        return
    bucket = BucketView.of(row)
    policies = [f"{name} {bucket.policy_for(name)}" for name in bucket.storage_classes]
    policies += [
        bucket.policy_for(INTELLIGENT_TIERING, name) for name in sorted(bucket.access_levels)
    ]
    # If the policies changed since the last step, the versions before the cursor are outdated too.
    position = cursor["position"] if cursor and cursor["policies"] == policies else None
    where = "bucket_id = %s AND NOT is_marker"
    values: list[Any] = [bucket.id]
    if only:
        where += " AND storage_policy = ANY (%s)"
        values.append(only.split(","))
    for step in moving.run(REENCODE, moves.reencode, position, where, *values):
        yield Step(
            done=step.done, total=step.total, cursor={"policies": policies, "position": step.cursor}
        )
