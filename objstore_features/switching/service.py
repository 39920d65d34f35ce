"""The state of the switch for commands, the REST API and status, and the request to convert."""

from __future__ import annotations

from functools import partial
from typing import Any

from django.db import transaction

from objstore_core.base.errors import InvalidRequest, NoSuchEntity
from objstore_core.base.io import deadline
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import CONVERT
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_core.tenants import audit
from objstore_features.replication.models import MinioVolume
from objstore_features.switching import folders, releases
from objstore_features.switching.folders import State
from storage_nodes.cluster.status_text import size_text
from storage_nodes.policy import policy

CONSEQUENCE = (
    "Converting ends the way back to MinIO: its files are deleted as their copies are verified."
)
# Findings of a conversion: files that stay for good, and keys that another pass can convert.
KEPT, FAILED = "kept", "failed"
# One for each drive that the conversion had to leave out.
ABSENT = "absent"
HAS_RUN = "MinIO has run on the volume since this store started."
STOP_MINIO = "Stop it, and restart the store, which then checks what MinIO has written."
_FREE_BYTES = """
SELECT sum(free_bytes + trash_bytes) FROM drive WHERE state = 'active' AND size_bytes > 0
"""
_TO_CONVERT = f"""
SELECT b.storage_policy, sum(v.size)::bigint FROM version v JOIN bucket b ON b.id = v.bucket_id
 WHERE v.{releases.HAS_SOURCE} GROUP BY 1
"""


def find() -> MinioVolume:
    if (row := MinioVolume.objects.first()) is None:
        raise NoSuchEntity("This store was not started on a volume of MinIO.")
    return row


def present_activity(row: MinioVolume) -> list[int]:
    """`folders.activity`, without the drives that hang."""
    return [second for seconds in _activity_by_path(row, 2.0).values() for second in seconds]


def responsive_paths(row: MinioVolume) -> list[str]:
    """The drives that do not hang. A sleeping disk gets the time to spin up."""
    return list(_activity_by_path(row, 15.0))


def _activity_by_path(row: MinioVolume, timeout_s: float) -> dict[str, list[int]]:
    found = {}
    for path in row.paths:
        try:
            found[path] = deadline.call(
                path, partial(folders.activity, [path]), timeout_s=timeout_s
            )
        except deadline.Expired:
            continue
    return found


def describe() -> dict[str, Any]:
    """The keys are an interface."""
    row, job = find(), Job.objects.filter(family=CONVERT.name).first()
    totals = {name: row.totals.get(name, 0) for name in ("buckets", "versions", "size_bytes")}
    reports = (row.report, row.kept)
    if row.state == State.CONVERTED and KEPT not in row.kept.get("problems", {}):
        row.converted_bytes = totals["size_bytes"]  # the journal does not keep the count
    return {
        "state": row.state,
        "drives": row.paths,
        "switched": row.created,
        **totals,
        "converted_bytes": min(row.converted_bytes, totals["size_bytes"]),
        "waiting_for": job.last_error if job else "",
        "problems": {
            name: count for one in reports for name, count in one.get("problems", {}).items()
        },
        "findings": [finding for one in reports for finding in one.get("findings", ())],
    }


def convert(*, actor: str) -> None:
    """Queue the conversion. Repeating it tries the keys that were kept."""
    row = find()
    if row.state == State.READING or (row.problem and releases.is_any_needed()):
        raise InvalidRequest(f"The volume cannot be converted now. {row.problem}".strip())
    if row.state == State.SERVING and not set(present_activity(row)) <= set(row.activity):
        raise InvalidRequest(f"{HAS_RUN} {STOP_MINIO}")
    if row.state == State.CONVERTED and 2 * len(present_activity(row)) < row.drive_count:
        raise InvalidRequest("The volume is converted, and MinIO's files are no longer here.")
    if row.state == State.SERVING:
        _require_room(row)
    with transaction.atomic():
        MinioVolume.objects.update(state=State.CONVERTING)
        enqueue(CONVERT)
        audit.record(actor, "volume.convert", str(row.id))


def _require_room(row: MinioVolume) -> None:
    """The way back must not end for a conversion that would fill the drives and then stop."""
    if "raw_bytes" not in row.totals or (free := statements.one(_FREE_BYTES)) is None:
        return
    room = int(free) + row.totals["raw_bytes"]
    # The versions are summed only if all of them, under the most costly policy, would not fit.
    policies = statements.rows("SELECT DISTINCT storage_policy FROM bucket")
    if all(_raw_bytes(name, row.totals["size_bytes"]) <= room for (name,) in policies):
        return
    with transaction.atomic():
        statements.changed("SET LOCAL statement_timeout = 0")
        needed = sum(_raw_bytes(*one) for one in statements.rows(_TO_CONVERT))
    if needed > room:
        raise InvalidRequest(
            f"The copies would be larger than MinIO's files, and {size_text(needed - room)} would"
            " not fit. Add drives, delete objects, or give the buckets a cheaper storage policy."
        )


def _raw_bytes(policy_name: str, size_bytes: int) -> int:
    return size_bytes * policy(policy_name).width // policy(policy_name).needed
