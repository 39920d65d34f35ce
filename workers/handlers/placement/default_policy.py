"""Fits the default storage policy, the buckets that follow it and their data to the drives."""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import timedelta
from functools import cache
from typing import Any
from uuid import UUID

from django.db.models import Q

from buckets import default_policy as service
from buckets import extra_drives
from buckets.models import Bucket
from buckets.values import BucketView
from objects.models import Upload
from objstore_core.base import clock
from objstore_core.base.errors import NoSuchBucket
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import DEFAULT_POLICY, REENCODE
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import FAILED, Job
from objstore_core.jobs.step import Step
from storage_nodes.cluster import space
from storage_nodes.cluster.inventory import DriveView
from storage_nodes.cluster.placement import in_group, place
from storage_nodes.cluster.policy_choice import protection
from storage_nodes.cluster.policy_record import drives_in_service
from storage_nodes.policy import StoragePolicy, policy
from workers.runtime.context import Context
from workers.runtime.registry import handles

log = logging.getLogger(__name__)

# A PUT that began under the old policy commits under it, so a bucket is checked for this long.
SETTLE = timedelta(hours=1)
PAGE_VERSIONS = 20_000
# Re-encoding that nobody asked for takes at most this part of each drive's free space.
USABLE_FREE = 0.8

_SEEDS = [UUID(int=number) for number in range(32)]
_IN_USE = "SELECT DISTINCT storage_policy FROM segment WHERE state <> 'dead'"
_HAS_LOSSES = """
SELECT EXISTS (SELECT FROM lost_extents() JOIN version v ON v.id = version_id WHERE bucket_id = %s)
"""
_PAGE = """
SELECT key, rank, storage_class, tiering ->> 'level', storage_policy,
       CASE WHEN storage_policy = ANY (%s) AND EXISTS (SELECT FROM extent WHERE version_id = v.id)
                 AND id NOT IN (SELECT version_id FROM lost_extents() WHERE part_id IS NULL)
            THEN size END
  FROM version v WHERE same(bucket_id, %s) AND (key, rank) > (%s, %s)
 ORDER BY key, rank LIMIT %s
"""


@handles(DEFAULT_POLICY)
def default_policy(subject: str, cursor: Any, context: Context) -> Iterator[Step]:
    """The cursor is the state of the scan for data that would gain from being re-encoded."""
    extra_drives.provide()
    service.review()
    drives = drives_in_service()
    for bucket_id in service.lagging_buckets():
        with suppress(NoSuchBucket):
            service.follow(bucket_id, drives)
        yield Step(done=0, cursor=cursor)
    scan = _Scan(
        drives, cursor or {"bucket": "", "after": None, "weaker": {}, "taken": 0, "queued": 0}
    )
    changed = Bucket.objects.filter(follows_default=True).exclude(policy_changed=None)
    for done, row in enumerate(changed.filter(name__gte=scan.state["bucket"]).order_by("name")):
        for _ in scan.check(row):
            yield Step(done=done, cursor=dict(scan.state))


class _Scan:
    """Finds buckets with data that their new policy protects better, and queues `reencode`."""

    def __init__(self, drives: Sequence[DriveView], state: dict[str, Any]) -> None:
        self.state = state
        self._drives = drives
        self._is_draining = service.is_draining()
        self._protection = cache(lambda name: protection(drives, policy(name)))
        self._in_use = cache(lambda: [name for (name,) in statements.rows(_IN_USE)])

    def check(self, row: Bucket) -> Iterator[None]:
        """Yields after each page of versions."""
        of_bucket = Q(key=row.name) | Q(key__startswith=f"{row.name} ")
        if Job.objects.filter(of_bucket, family=REENCODE.name).exclude(state=FAILED).exists():
            return
        bucket = BucketView.of(row)
        target = bucket.policy_for("")
        candidates = [name for name in self._in_use() if self._is_weaker(name, target)]
        if self.state["bucket"] != row.name:
            self.state |= {"bucket": row.name, "after": None, "weaker": {}}
        while candidates and self._read_page(bucket, target, candidates):
            yield
        if self.state["weaker"]:
            self._queue(row.name, target)
        elif self._has_settled(row, target):
            same = Bucket.objects.filter(pk=row.pk, policy_changed=row.policy_changed)
            same.update(policy_changed=None)

    def _is_weaker(self, name: str, target: str) -> bool:
        """Also if a drain leaves too few drives for the one, and enough for the other."""
        old, new = policy(name), policy(target)
        count = len(in_group(self._drives, new))
        if self._is_draining and old.group == new.group and new.width <= count < old.width:
            return True
        return self._protection(target).exceeds(self._protection(name))

    def _read_page(self, bucket: BucketView, target: str, candidates: list[str]) -> bool:
        """Add up the page's bytes by weaker policy; False at the end of the bucket."""
        after = self.state["after"] or ["", 0]
        page = statements.rows(_PAGE, candidates, bucket.id, *after, PAGE_VERSIONS)
        weaker = Counter(self.state["weaker"])
        for _, _, storage_class, level, name, size in page:
            if size and bucket.policy_for(storage_class, level) == target:
                weaker[name] += size
        self.state |= {"after": list(page[-1][:2]) if page else after, "weaker": dict(weaker)}
        return len(page) == PAGE_VERSIONS

    def _queue(self, name: str, target: str) -> None:
        """Unless the drives lack room: filling them would stop the clients' writes."""
        new = policy(target)
        extra = self.state["taken"] + sum(
            size * max(0.0, new.width / new.needed - policy(old).width / policy(old).needed)
            for old, size in self.state["weaker"].items()
        )
        # Compressed data is rewritten at its full size. Segments do not say whose it is.
        before = self.state.get("unpacked", 0)
        unpacked = before + sum(
            size * policy(old).width / policy(old).needed
            for old, size in self.state["weaker"].items()
        )
        unpacked = max(before, min(unpacked, space.saved_bytes(self.state["weaker"])))
        extra += unpacked - before
        writable = [drive for drive in in_group(self._drives, new) if drive.can_take(0)]
        # No drive takes more than one shard of a segment.
        room = sum(min(USABLE_FREE * one.available_bytes, extra / new.width) for one in writable)
        queued = self.state["queued"] + sum(self.state["weaker"].values())
        fits = len(writable) >= new.width and _hosts_can_hold(writable, new, queued)
        if not fits or room < extra * 0.999:
            log.warning("Too few drives or too little space to re-encode", extra={"bucket": name})
            return
        self.state |= {"taken": extra, "queued": queued, "unpacked": unpacked}
        enqueue(REENCODE, f"{name} from {','.join(sorted(self.state['weaker']))}")

    def _has_settled(self, row: Bucket, target: str) -> bool:
        assert row.policy_changed is not None
        if statements.one(_HAS_LOSSES, row.pk):
            return False  # they are re-encoded if they become readable again
        uploads = Upload.objects.filter(bucket_id=row.pk, state="open")
        names = uploads.values_list("storage_policy", flat=True).distinct()
        return abs(clock.now() - row.policy_changed) > SETTLE and not any(
            self._is_weaker(name, target) for name in names
        )


def _hosts_can_hold(drives: Sequence[DriveView], new: StoragePolicy, size_bytes: int) -> bool:
    """Whether each host has the capacity for the shards that every segment must put on it."""
    machines = {drive.id: drive.machine for drive in drives}
    samples = [Counter(machines[one] for one in place(drives, new, seed)) for seed in _SEEDS]
    capacity: Counter[object] = Counter()
    for drive in drives:
        capacity[drive.machine] += int(drive.size_bytes - (1 - USABLE_FREE) * drive.available_bytes)
    return all(
        min(sample[machine] for sample in samples) * size_bytes / new.needed <= capacity[machine]
        for machine in set(machines.values())
    )
