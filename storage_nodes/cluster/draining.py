"""Starting and stopping the drain of drives. The `drain` job moves the data."""

from collections import Counter
from collections.abc import Iterable
from datetime import timedelta
from uuid import UUID

from django.db import transaction

from objstore_core.base import clock
from objstore_core.base.errors import (
    InvalidRequest,
)
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_core.jobs import control
from objstore_core.jobs.catalogue import DEFAULT_POLICY, DRAIN
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_core.tenants import audit
from storage_nodes.cluster import default_policy
from storage_nodes.maintenance import layouts
from storage_nodes.models import Drive, Node
from storage_nodes.policy import DEFAULT_GROUP, policy

# SQL over `segment`: those that keep a drive from being empty.
ON_DRIVE = "state <> 'dead' AND drives @> ARRAY[%s::integer]"
# Time for every gateway to learn that the drive takes no new data.
_NOTICE = timedelta(seconds=2)

_WIDEST = """
SELECT storage_policy, max(cardinality(array_remove(drives, 0))) FROM segment
 WHERE state <> 'dead' AND drives && %s::integer[] GROUP BY 1
"""
_WITH_MINIO_DATA = """
SELECT root FROM minio_volume v, jsonb_array_elements_text(paths) root, drive d
 WHERE v.state <> 'converted' AND d.id = ANY (%s) AND starts_with(d.path, root || '/')
"""
# Whether anything asks for this policy by name, so that its data would not follow the default.
_IS_CHOSEN = """
SELECT EXISTS (SELECT FROM bucket WHERE storage_policy = %(name)s AND follows_default IS NOT TRUE)
    OR EXISTS (SELECT FROM storage_class WHERE storage_policy = %(name)s)
    OR EXISTS (SELECT FROM access_level WHERE storage_policy = %(name)s)
"""


def drives_of(node: Node) -> list[Drive]:
    """The drives to drain for a whole node."""
    return list(node.drive_set.exclude(state=Drive.State.REMOVED).order_by("pk"))


@transaction.atomic
def start(drives: Iterable[Drive], *, actor: str) -> list[Job]:
    """Drain all of these drives, or none if too few others would remain."""
    ids = sorted(drive.pk for drive in drives)
    # Locked, so that two requests cannot each count on the other's drives.
    statements.rows("SELECT pg_advisory_xact_lock(hashtext('objstore drain'))")
    chosen = Drive.objects.filter(pk__in=ids)
    if removed := chosen.filter(state=Drive.State.REMOVED).first():
        raise InvalidRequest(f"Drive {removed.pk} is removed already.")
    if root := statements.one(_WITH_MINIO_DATA, ids):
        raise InvalidRequest(
            f"A drain would leave MinIO's data in {root}. Run `objstore volume convert` first."
        )
    _require_other_drives(ids)
    chosen.update(draining=True, drained_at=None)
    chosen.filter(state=Drive.State.ACTIVE).update(state=Drive.State.DRAINING)
    enqueue(DEFAULT_POLICY, detail={"full": True})
    for drive in ids:
        enqueue(DRAIN, drive, run_at=clock.now() + _NOTICE)
        audit.record(actor, "drive.drain", str(drive))
    return [Job.objects.get(family=DRAIN.name, key=str(drive)) for drive in ids]


@transaction.atomic
def stop(drives: Iterable[Drive], *, actor: str) -> None:
    """Put drives back into service. Rebalancing refills them."""
    for drive in drives:
        row = Drive.objects.filter(pk=drive.pk)
        if row.filter(draining=True).update(draining=False, drained_at=None):
            row.filter(state=Drive.State.DRAINING).update(state=Drive.State.ACTIVE)
            control.cancel(_job_ids(drive))
            audit.record(actor, "drive.undrain", str(drive.pk))


def is_drained(drive: Drive) -> bool:
    """Whether the drain has finished, and no write that was in flight has landed there since."""
    return drive.drained_at is not None and not layouts.count(ON_DRIVE, drive.pk)


def resume_unfinished() -> None:
    """Queue drains that have no job, as after the database was rebuilt."""
    for drive in Drive.objects.filter(draining=True).exclude(state=Drive.State.REMOVED):
        if not _job_ids(drive) and not is_drained(drive):
            enqueue(DRAIN, drive.pk)


def _job_ids(drive: Drive) -> list[UUID]:
    jobs = Job.objects.filter(family=DRAIN.name, key=str(drive.pk))
    return list(jobs.values_list("pk", flat=True))


def _require_other_drives(ids: list[int]) -> None:
    others = Drive.objects.filter(state=Drive.State.ACTIVE, weight__gt=0).exclude(pk__in=ids)
    remaining = Counter(others.values_list("group", flat=True))
    default = policy(default_policy.current())
    narrows = default_policy.narrows_to(remaining[DEFAULT_GROUP])
    for name, width in [*statements.rows(_WIDEST, ids), (default.name, default.copies_fast)]:
        group = policy(name).group
        follows = narrows and group == DEFAULT_GROUP and not statements.one(_IS_CHOSEN, name=name)
        if remaining[group] < width and not follows:
            raise InvalidRequest(
                f"Data stored as {name} needs {counted(width, 'drive')}, but only"
                f" {remaining[group]} would remain in the group {group}. Add drives first."
            )
