"""`objstore cluster consolidate`: converts a running store in one directory to one drive.

Each step records its result in the database and can be repeated. The other drives keep taking
writes until no data needs them, because uploads under the former policy may still be in progress.
"""

from __future__ import annotations

import os
import shutil
from collections import defaultdict
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path

from django.db import transaction
from django.db.models import QuerySet

from buckets import default_policy
from buckets.models import Bucket
from objects.models import Upload
from objstore_core.base.config import config
from objstore_core.base.errors import InvalidRequest, OperationAborted
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import sync_directory
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import REENCODE
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_core.jobs.progress_bar import wait_with_progress
from objstore_features.backup.destinations.drives import ClusterDrives
from objstore_site.home import membership
from objstore_site.home.drives import remembered_drives
from objstore_site.recovery import metadata_verification
from storage_nodes.cluster import copy_holds, draining, drives, holds, policy_record, space
from storage_nodes.cluster.drive_names import identity_at
from storage_nodes.cluster.status_text import size_text
from storage_nodes.maintenance import layouts
from storage_nodes.models import Drive, KeptShard, Node
from storage_nodes.node import added_drives, one_drive
from storage_nodes.node.identity import IDENTITY
from storage_nodes.node.quarantine import QUARANTINE
from storage_nodes.policy import DEFAULT_GROUP

_POLICY = "rep-1"
_PASSES = 3
_AGAIN = "Run the command again"
_NOT_USED = "The store does not use it, so delete it if you do not need its files."
_CHOSEN = """
SELECT what || ' ' || name FROM (
    SELECT 'bucket' AS what, name, storage_policy FROM bucket WHERE follows_default IS NOT TRUE
    UNION ALL SELECT 'storage class', name, storage_policy FROM storage_class
    UNION ALL SELECT 'access level', name, storage_policy FROM access_level
) chosen WHERE storage_policy NOT IN ('', %s) ORDER BY 1 LIMIT 10
"""
# Buckets with small objects first: they free the space that large ones need.
_UNCONVERTED = """
SELECT b.name, max(v.size) FROM version v JOIN bucket b ON b.id = v.bucket_id
 WHERE v.storage_policy <> %s AND EXISTS (SELECT FROM extent WHERE version_id = v.id)
 GROUP BY 1 ORDER BY 2
"""
_GROWTH = f"""
SELECT sum(greatest(0, size - {layouts.SHARD_BYTES} * cardinality(drives))) FROM segment
 WHERE state = 'stored' AND stored_size IS NOT NULL AND storage_policy <> %s
"""
# A killed compaction would hold its target for long. A running one gives up when it sees this.
_END_REWRITES = """
UPDATE segment SET lease_until = now()
 WHERE state = 'writing' AND starts_with(owner, 'job ') AND storage_policy <> %s
"""


def consolidate(say: Callable[[str], None], *, actor: str) -> Drive:
    """Returns the remaining drive. `InvalidRequest` if the store cannot be converted."""
    home = config().home
    kept = _check(home)
    others = _in_use().exclude(pk=kept.pk)
    if others.exists():
        say("Rewriting all objects as one copy.")
        _redirect_writes(kept, others, actor)
        _rewrite(actor)
        say("Moving the journal and the backups.")
        for job in draining.start(others.all(), actor=actor):
            wait_with_progress(job)
        _move_backups()
        say("Checking the database.")
        _remove(others, actor)
    one_drive.mark(home)  # the runner now stops the other nodes
    _delete_removed(home, kept, say)
    return kept


def _in_use() -> QuerySet[Drive]:
    return Drive.objects.exclude(state=Drive.State.REMOVED).select_related("node")


def _check(home: Path) -> Drive:
    """The drive to keep."""
    found = {Path(one.path).resolve(): one for one in _in_use()}
    is_in_home = all(path.is_relative_to((home / "drives").resolve()) for path in found)
    places = {(one.node.host, one.device, one.group) for one in found.values()}
    if membership.read(home) or remembered_drives(home) or not is_in_home or len(places) > 1:
        raise InvalidRequest(
            f"Only a single host whose drives are all in {home / 'drives'}, on one disk and in one"
            " group, can be consolidated."
        )
    kept = found.get(one_drive.drive_path(home).resolve())
    if kept is None or (kept.state, kept.group) != (Drive.State.ACTIVE, DEFAULT_GROUP):
        raise InvalidRequest(f"The drive {one_drive.drive_path(home)} must be in service.")
    for one in found.values():
        if one.state in (Drive.State.GONE, Drive.State.FENCED):
            raise InvalidRequest(f"Drive {one.pk} is {one.state}. Remove or replace it first.")
    if copies := copy_holds.current():
        raise InvalidRequest(copy_holds.describe(copies[0]))
    if hold := holds.current():
        raise InvalidRequest(f"{hold.problem} {hold.fix}")
    if chosen := [name for (name,) in statements.rows(_CHOSEN, _POLICY)]:
        raise InvalidRequest(
            f"These have their own policy with redundancy: {', '.join(chosen)}. Change it first,"
            " as in `objstore bucket set BUCKET --storage-policy default`."
        )
    return kept


def _redirect_writes(kept: Drive, others: QuerySet[Drive], actor: str) -> None:
    with transaction.atomic():
        _require_space(kept)
        default_policy.start_over(_POLICY, actor=actor)
        drives.set_weight(kept, 1, actor=actor)
        others.filter(weight__gt=0).update(weight=one_drive.EXTRA_WEIGHT)
    in_service = policy_record.drives_in_service()
    for bucket_id in default_policy.lagging_buckets():
        default_policy.follow(bucket_id, in_service)


def _require_space(kept: Drive) -> None:
    """An object's old shards are freed only when all of it has been rewritten."""
    largest = max((size for _, size in statements.rows(_UNCONVERTED, _POLICY)), default=0)
    used = space.usage()
    available = kept.free_bytes + used["garbage_bytes"] + used["trash_bytes"]
    if (growth := int(statements.one(_GROWTH, _POLICY) or 0)) and largest + growth > available:
        raise InvalidRequest(
            f"Compressed data is rewritten at its full size, which needs"
            f" {size_text(largest + growth)} of free space."
        )
    if largest > available:
        raise InvalidRequest(
            f"The largest object needs {size_text(largest)} of free space while it is rewritten."
        )


def _rewrite(actor: str) -> None:
    for _ in range(_PASSES):
        for name, _size in statements.rows(_UNCONVERTED, _POLICY):
            with transaction.atomic():
                enqueue(REENCODE, name)
                job = Job.objects.get(family=REENCODE.name, key=name)
            wait_with_progress(job)
        _require_no_uploads()
        statements.changed(_END_REWRITES, _POLICY)
        wait_with_progress(space.reclaim(actor=actor))
        is_asked_for = Bucket.objects.exclude(storage_policy=_POLICY).exists()
        if not is_asked_for and not layouts.count(
            "state <> 'dead' AND storage_policy <> %s", _POLICY
        ):
            return
    raise OperationAborted(f"Data is still being written with redundancy. {_AGAIN} later.")


def _require_no_uploads() -> None:
    if upload := Upload.objects.filter(state="open").exclude(storage_policy=_POLICY).first():
        bucket = Bucket.objects.get(pk=upload.bucket_id)
        raise OperationAborted(
            f"Multipart uploads such as {bucket.name}/{upload.key} still use the other drives."
            f" {_AGAIN} when they are completed or aborted."
        )


def _move_backups() -> None:
    with closing(ClusterDrives()) as backups:
        names = backups.names()
        backups.replicate(lambda: None)
        for name in names:
            backups.get(name)  # verifies each copy, and drops a damaged one
        if backups.unreachable or backups.replicate(lambda: None):
            raise OperationAborted(f"Not all backups could be copied. {_AGAIN}.")


def _remove(others: QuerySet[Drive], actor: str) -> None:
    """Only rows say that these drives are empty, and their directories are deleted next."""
    if problem := metadata_verification.verify(repair=True).problem:
        raise OperationAborted(f"No drive was removed. {problem} {_AGAIN} after the repair.")
    with transaction.atomic():
        for drive in others.all():
            drives.remove(drive, actor=actor)


def _delete_removed(home: Path, kept: Drive, say: Callable[[str], None]) -> None:
    """Only drives that were drained: any other may have data that exists nowhere else."""
    in_use = {Path(one.path).resolve() for one in _in_use()}
    by_path: dict[Path, list[Drive]] = defaultdict(list)  # a later drive may reuse a path
    for drive in Drive.objects.filter(state=Drive.State.REMOVED):
        by_path[Path(drive.path).resolve()].append(drive)
    for path, former in by_path.items():
        is_unused = path.is_relative_to((home / "drives").resolve()) and path not in in_use
        if not (is_unused and strict_paths.exists(path)):
            continue
        if identity_at(path) in {one.uuid for one in former if one.drained_at}:
            _move_quarantine(path, [one.pk for one in former], kept)
            _delete_drive(path)
        elif any(path.iterdir()):
            say(f"Kept {path}, because its {IDENTITY} names no drained drive. {_NOT_USED}")
        elif all(one.drained_at for one in former):
            with suppress(OSError):  # it may be a mount point
                path.rmdir()
        if not any(path.parent.iterdir()):
            path.parent.rmdir()
    for state in strict_paths.glob(home, "nodes/*/"):
        if paths := added_drives.read(state):
            added_drives.replace(state, [one for one in paths if one.resolve() in in_use])
    Node.objects.exclude(pk=kept.node_id).update(state=Node.State.DOWN)


def _delete_drive(path: Path) -> None:
    """The identity goes last, so that the next run can finish an interrupted deletion."""
    for entry in path.iterdir():
        if strict_paths.is_dir(entry) and not strict_paths.is_symlink(entry):
            shutil.rmtree(entry)
        elif entry.name != IDENTITY:
            entry.unlink(missing_ok=True)
    sync_directory(path)
    shutil.rmtree(path)


def _move_quarantine(root: Path, drive_ids: list[int], kept: Drive) -> None:
    """A drain leaves these files behind, and no other drive may have their data."""
    rows = KeptShard.objects.filter(drive__in=drive_ids)
    folder = Path(kept.path, QUARANTINE)
    try:
        files = {file: file.parent.name for file in strict_paths.glob(root, f"{QUARANTINE}/*/*")}
        for row in rows:
            if strict_paths.exists(
                root / row.path
            ):  # a linked file of the same name may have other bytes
                files[root / row.path] = f"{row.reason}-in-place"
        for file, reason in files.items():
            target = folder / f"{reason}-drive-{max(drive_ids)}" / file.name
            target.parent.mkdir(parents=True, exist_ok=True)
            os.rename(file, target)
            for directory in (target.parent, folder, folder.parent):
                sync_directory(directory)
    except OSError as error:
        raise OperationAborted(
            f"{root} was not deleted, because its quarantined files cannot be moved to {folder}:"
            f" {error.strerror}. {_AGAIN} when you have moved or deleted them."
        ) from None
    rows.delete()
