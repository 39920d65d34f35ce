"""Where an object's shards are, how redundant a bucket is, and what a failure would affect.

Synchronous. Callers authorize.
"""

from collections.abc import Collection, Mapping
from typing import Any
from uuid import UUID

from objects.services.reports.risk import estimate
from objects.values.wire import shown
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import SCRUB
from objstore_core.jobs.models import Job
from storage_nodes.cluster import exposure, lost_data, minio_files
from storage_nodes.cluster.redundancy import LOST
from storage_nodes.maintenance import checks, layouts
from storage_nodes.maintenance.layouts import SegmentRow
from storage_nodes.models import Drive, Node, SegmentCheck

SEGMENTS_PER_PAGE = 200
EXAMPLES = 100
# Buckets are named from this many extents, so that the answer is quick on a large store.
_SAMPLED_EXTENTS = 200_000

_OF_VERSION = "SELECT segment_id, sum(length) FROM extent WHERE version_id = %(id)s GROUP BY 1"
_OF_BUCKET = """
SELECT e.segment_id, sum(e.length) FROM version v JOIN extent e ON e.version_id = v.id
 WHERE v.bucket_id = %(id)s GROUP BY 1
"""
# Damage within a file need not affect all of its objects, so only an examination can name them.
_IS_CORRUPT = """EXISTS (
    SELECT FROM segment_shard WHERE segment_id = segment.id AND state = 'corrupt')"""
_UNEXAMINED = f"""
SELECT count(*) FROM ({exposure.UNREADABLE}
   AND lost_ranges IS NULL AND {_IS_CORRUPT} AND {exposure.IS_REACHABLE}) one
"""
_IS_LOST = "SELECT EXISTS (SELECT FROM lost_extents() WHERE version_id = %s)"
_AFFECTED = f"""
WITH unreadable AS MATERIALIZED ({exposure.UNREADABLE}
   AND NOT ((lost_ranges IS NOT NULL OR {_IS_CORRUPT}) AND {exposure.IS_REACHABLE})
), affected AS (
    SELECT b.name, v.key, v.id, v.is_null, v.size FROM version v JOIN bucket b ON b.id = v.bucket_id
     WHERE v.id IN (SELECT version_id FROM extent JOIN unreadable u ON u.id = segment_id
                    UNION ALL SELECT version_id FROM lost_extents()
                    UNION ALL SELECT id FROM version
                               WHERE %(lacks_minio)s AND {minio_files.HAS_SOURCE}))
"""


def of_version(version_id: UUID, after: UUID | None = None) -> dict[str, Any]:
    """A version's tolerance, and a page of its segments with each shard's place and last check."""
    rows = layouts.segments(
        "id > %s AND id IN (SELECT segment_id FROM extent WHERE version_id = %s)"
        " ORDER BY id LIMIT %s",
        after or UUID(int=0),
        version_id,
        SEGMENTS_PER_PAGE + 1,
    )
    page = rows[:SEGMENTS_PER_PAGE]
    verifying = Job.objects.filter(family=SCRUB.name, key=f"version:{version_id}").exists()
    drives = Drive.objects.select_related("node__zone").in_bulk()
    results = SegmentCheck.objects.in_bulk([row.id for row in page])
    return {
        **exposure.summary(_OF_VERSION, id=version_id),
        **estimate.of_version(version_id),
        "verifying": verifying,
        "lost": statements.one(_IS_LOST, version_id),
        "segments": [_segment(row, drives, results.get(row.id)) for row in page],
        "next_after": page[-1].id if len(rows) > len(page) else None,
    }


def verify_version(version_id: UUID, *, actor: str) -> Job:
    """Queue a scrub of the version's segments."""
    return checks.request(f"version:{version_id}", actor=actor)


def of_bucket(bucket_id: UUID) -> dict[str, Any]:
    """The bytes of all versions at each level of redundancy. Reads all the bucket's extents."""
    data = exposure.summary(_OF_BUCKET, id=bucket_id)
    return exposure.with_minio_files(data, bucket_id=bucket_id)


def what_if(
    drives: Collection[int] = (), nodes: Collection[str] = (), zones: Collection[str] = ()
) -> dict[str, Any]:
    """What would be unreadable without these, on top of what has failed already."""
    without = exposure.drives_in(drives, nodes, zones)
    topology = exposure.Topology(without)
    files = minio_files.current()
    lacks_minio = files is not None and files.spare_drives(topology.readable_drives()) < 0
    params = {"nodes": topology.nodes, "lacks_minio": lacks_minio}
    buckets = statements.rows(
        f"{_AFFECTED} SELECT name, count(*), sum(size)::bigint FROM affected GROUP BY 1 ORDER BY 1",
        **params,
    )
    first = f"{_AFFECTED} SELECT * FROM affected ORDER BY name, key, id LIMIT {EXAMPLES}"
    examples = statements.rows(first, **params) if buckets else []
    return {
        **exposure.of_store(topology),
        "without_drives": without,
        "lost": lost_data.counts(),
        "unexamined_segments": statements.one(_UNEXAMINED, nodes=topology.nodes),
        "unreadable": [
            {"bucket": name, "versions": count, "size_bytes": size} for name, count, size in buckets
        ],
        "examples": [
            {"bucket": name, "key": key, "version_id": shown(version, is_null=is_null)}
            for name, key, version, is_null, _ in examples
        ],
    }


def exposed(domain: str) -> tuple[int, list[str]]:
    """The bytes that the loss of one more of the `drives` or `nodes` takes, and their buckets."""
    [(size_bytes, buckets)] = statements.rows(
        f"""WITH exposed AS MATERIALIZED ({exposure.EXPOSED[domain]})
        SELECT (SELECT coalesce(sum(size), 0)::bigint FROM exposed), ARRAY(
            SELECT DISTINCT b.name
              FROM (SELECT version_id, part_id FROM extent JOIN exposed x ON x.id = segment_id
                     LIMIT {_SAMPLED_EXTENTS}) e
              LEFT JOIN version v ON v.id = e.version_id
              LEFT JOIN part p ON p.id = e.part_id LEFT JOIN upload u ON u.id = p.upload_id
              JOIN bucket b ON b.id = coalesce(v.bucket_id, u.bucket_id) ORDER BY 1)
        """,
        nodes=exposure.Topology().nodes,
    )
    return size_bytes, buckets


def _segment(
    row: SegmentRow, drives: Mapping[int, Drive], check: SegmentCheck | None
) -> dict[str, Any]:
    damage, needed = layouts.known_damage(row), row.rules.needed
    shards = []
    for index, number in enumerate(row.drives):
        drive = drives.get(number)
        if drive is None or drive.state in LOST:
            state = "missing"
        else:
            state = damage.get(index, "ok" if drive.node.state == Node.State.UP else "unreachable")
        shards.append(
            {
                "index": index,
                "role": "copy" if needed == 1 else "data" if index < needed else "parity",
                "drive": number or None,
                "node": drive and drive.node.name,
                "zone": drive and drive.node.zone.name,
                "state": state,
                "verified_at": check and check.verified_at(row.epoch, index, number),
            }
        )
    return {
        "id": row.id,
        "storage_policy": row.policy,
        "state": row.state,
        "needed": needed,
        "inconsistent": bool(check and check.inconsistent),
        "shards": shards,
    }
