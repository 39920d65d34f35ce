"""What the model takes from the store itself."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple
from uuid import UUID

from buckets.models import FAST, Bucket
from objects.services.reports.risk.model import YEAR_S, Assumptions, Layout
from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import REPAIR, SCRUB
from objstore_core.jobs.models import JobFamily
from storage_nodes.cluster import default_policy, exposure, minio_files
from storage_nodes.cluster.inventory import DRIVES, DriveView, drive_views
from storage_nodes.cluster.redundancy import LOST
from storage_nodes.maintenance.layouts import SHARD_BYTES
from storage_nodes.policy import StoragePolicy, policy

ASSUMED_REPAIR_MB_S = 25.0
# Smaller repairs show the latency of jobs, and not their rate.
MEASURABLE_BYTES = 64 << 20
_REPAIRS = f"""
WITH recent AS (
    SELECT done * {SHARD_BYTES} AS bytes, tstzrange(least(run_at, finished), finished) AS span
      FROM (SELECT subject, done, run_at, finished FROM job_done
             WHERE family = %s AND done > 0 ORDER BY finished DESC LIMIT 10000) job
      JOIN segment ON segment.id = subject::uuid)
SELECT (SELECT sum(bytes)::float FROM recent),
       extract(epoch FROM sum(upper(busy) - lower(busy)))::float
  FROM unnest((SELECT range_agg(span) FROM recent)) busy
"""


class Stored(NamedTuple):
    policy: StoragePolicy
    layout: Layout

    @property
    def is_staged(self) -> bool:
        """These are the copies that small objects have until they are encoded."""
        return self.layout.needed < self.policy.needed


@dataclass(frozen=True, kw_only=True)
class Facts:
    drives: Sequence[DriveView]
    stored: Sequence[Stored]
    # Those of new writes, each with whether a bucket acknowledges before the last copy is durable.
    policies: dict[StoragePolicy, bool]
    repair_mb_s: float
    # `measured`, `stated` or `assumed`.
    repair_source: str
    scrub_s: float
    is_repair_paused: bool
    # MinIO's unconverted files, which are neither scrubbed nor repaired.
    unconverted: Layout | None = None

    @classmethod
    def read(cls, stated: Assumptions, version_id: UUID | None = None) -> Facts:
        """For one version, or else for the whole store, whose segments it scans."""
        drives = [one for one in drive_views(statements.rows(DRIVES)) if one.state not in LOST]
        stored = [
            Stored(policy(name), Layout(tuple(shape), *rest))
            for name, shape, *rest in exposure.by_disk(drives, version_id)
        ]
        files = None if version_id else minio_files.current()
        in_use = set(Bucket.objects.values_list("storage_policy", "ack").distinct())
        in_use = in_use or {(default_policy.current(), FAST)}
        paused = set(JobFamily.objects.filter(paused=True).values_list("name", flat=True))
        rate, source = _repair_rate(stated)
        return cls(
            drives=drives,
            stored=stored,
            policies={policy(name): (name, FAST) in in_use for name, _ in in_use},
            repair_mb_s=rate,
            repair_source=source,
            scrub_s=YEAR_S if SCRUB.name in paused else config().jobs.scrub_period_s,
            is_repair_paused=REPAIR.name in paused,
            unconverted=_layout_of(files, drives) if files else None,
        )

    def disk_sizes(self, group: str) -> list[int]:
        sizes: Counter[tuple[str, int]] = Counter()
        for drive in {one.file_system: one for one in self.drives if one.group == group}.values():
            sizes[drive.disk] += drive.size_bytes
        return list(sizes.values())

    def repair_s(self, group: str, width: int, stated: Assumptions) -> float:
        """From the failure of the largest disk, when it is full, until redundancy is back."""
        if self.is_repair_paused:
            return YEAR_S
        on_disks = Counter(one.disk for one in self.drives if one.group == group)
        has_room = on_disks.total() - max(on_disks.values(), default=0) >= width
        waiting_s = config().nodes.gone_after_s + (0 if has_room else stated.replacement_h * 3600)
        return waiting_s + max(self.disk_sizes(group), default=0) / 1e6 / self.repair_mb_s


def _layout_of(files: minio_files.MinioFiles, drives: Sequence[DriveView]) -> Layout:
    # Those of MinIO's drives that hold none of the store's are taken to share one disk.
    disk_of = {one.id: one.disk for one in drives}
    disks = (disk_of[min(ids)] if ids else None for ids in files.drives if ids <= disk_of.keys())
    shape = tuple(sorted(Counter(disks).values(), reverse=True))
    return Layout(shape, files.needed, 1, files.size_bytes)


def _repair_rate(stated: Assumptions) -> tuple[float, str]:
    if stated.repair_mb_s is not None:
        return stated.repair_mb_s, "stated"
    [(repaired_bytes, busy_s)] = statements.rows(_REPAIRS, REPAIR.name)
    if busy_s and repaired_bytes >= MEASURABLE_BYTES:
        return repaired_bytes / 1e6 / busy_s, "measured"
    return ASSUMED_REPAIR_MB_S, "assumed"
