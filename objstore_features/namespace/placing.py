"""What operators do with a bucket's place: moving it, giving it a standby, failing over and back.

All but `fail_over` and `fail_back` run at the bucket's home. Blocking.
"""

from __future__ import annotations

from typing import Any

from buckets import directory
from buckets.models import ENABLED, Bucket, NamespaceEntry
from objstore_core.base.errors import (
    InvalidArgument,
    InvalidBucketState,
    NoSuchBucket,
    OperationNotImplemented,
    StoreError,
)
from objstore_core.tenants import audit
from objstore_features.namespace import membership, reconcile, resolving
from objstore_features.namespace.directory import names
from objstore_features.namespace.failover import plan
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.mirror import copies, mirrors, replicas, roles, settings, ties
from objstore_features.namespace.models import Mirror
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

Purpose, State = Mirror.Purpose, Mirror.State

_FAILOVER_S = 600.0


@operation
def move_bucket(name: str, to: str, actor: str, ignore_ties: bool = False) -> None:
    """Queue the move. If `to` is the bucket's standby, the two cells exchange their roles."""
    here, bucket = _at_home(name)
    _require_other_cell(here, bucket, to)
    if _has_standby_in(bucket, to):
        _require_drives(here, bucket, to)
    ties.require_copyable(bucket, to)
    if not ignore_ties and (found := ties.of(bucket, to)):
        raise InvalidBucketState(
            f"Moving {name} would interrupt this: {'; '.join(found)}. To move it anyway, ignore"
            " the ties, and move the other buckets next."
        )
    with roles.locked(bucket.id) as (bucket, role):
        own = Mirror.objects.filter(bucket_id=bucket.id)
        if (under_way := own.filter(purpose=Purpose.MOVE).first()) and under_way.cell == to:
            return
        if role != roles.HOME or under_way or own.filter(purpose=Purpose.WATCH).exists():
            raise InvalidBucketState(f"An earlier move of {name} has not finished.")
        _require_not_dropping(bucket, to)
        is_exchange = _has_standby_in(bucket, to)
        if not is_exchange and _is_unmerged(bucket):
            raise InvalidBucketState(f"{name} has failed over, and its former home is not merged.")
        mirrors.start(bucket, to, Purpose.MOVE, keeps_copy=is_exchange)
        audit.record(actor, "bucket.move", name, tenant_id=bucket.tenant_id, cell=to)


def cancel_move(name: str, actor: str) -> None:
    """Possible until the switch. What was copied is removed, unless it is the standby."""
    _, bucket = _at_home(name)
    with roles.locked(bucket.id) as (bucket, role):
        move = Mirror.objects.filter(bucket_id=bucket.id, purpose=Purpose.MOVE).first()
        if move is None or role not in (roles.HOME, directory.FENCED):
            raise InvalidBucketState(f"{name} has no move that can still be cancelled.")
        roles.set_role(bucket, roles.HOME)
        if move.keeps_copy:
            mirrors.start(bucket, move.cell, Purpose.STANDBY, keeps_copy=False)
        else:
            mirrors.drop_other_copy(move)
        audit.record(actor, "bucket.move.cancel", name, tenant_id=bucket.tenant_id)


def set_standby(name: str, cell: str | None, actor: str, ignore_ties: bool = False) -> None:
    """None removes the standby and its copy."""
    change_standby(*_at_home(name), cell, actor, ignore_ties)


def change_standby(
    here: Membership, bucket: Bucket, cell: str | None, actor: str, ignore_ties: bool = False
) -> None:
    """`set_standby` for a bucket of this cell, which the directory may not know yet."""
    name, present = bucket.name, mirrors.standby_of(bucket.id)
    if (present and present.cell) == cell:
        if present is not None and ignore_ties:
            Mirror.objects.filter(pk=present.pk).update(ignores_ties=True)
        return
    if present is not None:
        _require_own_drives(here, bucket)
    if cell is not None:
        _require_other_cell(here, bucket, cell)
        ties.require_copyable(bucket, cell)
        if not ignore_ties and (found := ties.of_standby(bucket, cell)):
            raise InvalidBucketState(
                f"A failover of {name} would interrupt this: {'; '.join(found)}. Give the other"
                f" buckets a standby in {cell} first, or ignore the ties."
            )
    with roles.locked(bucket.id) as (bucket, role):
        own = Mirror.objects.filter(bucket_id=bucket.id)
        if role != roles.HOME or own.filter(purpose__in=(Purpose.MOVE, Purpose.WATCH)).exists():
            raise InvalidBucketState(f"{name} is moving. Change its standby afterwards.")
        if cell is not None and bucket.versioning != ENABLED:
            raise InvalidBucketState(f"A standby needs versioning. Enable it on {name} first.")
        if cell is not None:
            _require_not_dropping(bucket, cell)
            mirrors.start(bucket, cell, Purpose.STANDBY, ignores_ties=ignore_ties)
        for former in own.filter(purpose=Purpose.STANDBY).exclude(cell=cell or ""):
            mirrors.drop_other_copy(former)
        audit.record(actor, "bucket.standby", name, tenant_id=bucket.tenant_id, cell=cell)


def fail_over(
    cell: str,
    actor: str,
    *,
    buckets: list[str] | None = None,
    include_incomplete: bool = False,
    dry_run: bool = False,
) -> dict[str, Any]:
    """Buckets whose other copy is incomplete are named, and stay unless they are included."""
    here = membership.require()
    options = {"buckets": buckets, "include_incomplete": include_incomplete, "dry_run": dry_run}
    try:
        outcome = calls.call_directory(
            here, plan.fail_over_buckets, _FAILOVER_S, cell=cell, actor=actor, **options
        )
    except OperationNotImplemented:  # the directory still runs 0.3.0
        if buckets:
            raise
        outcome = {"buckets": 0, "without_standby": 0, "examples": []}
        if not dry_run:
            outcome = calls.call_directory(here, names.fail_over, cell=cell, actor=actor)
        outcome |= {"incomplete": [], "max_lag_s": None}
    if dry_run:
        return dict(outcome, cells_behind=[])
    behind = calls.call_directory(here, reconcile.announce_homes, _FAILOVER_S, names=None)
    return dict(outcome, cells_behind=behind)


def fail_back(cell: str, actor: str) -> list[dict[str, str]]:
    """Move each bucket back that failed over from the cell. A move waits for the merge."""
    here, outcomes = membership.require(), []
    for entry in NamespaceEntry.objects.filter(failed_from=here.find(cell).name).order_by("name"):
        arguments = {"name": entry.name, "to": cell, "actor": actor, "ignore_ties": True}
        try:
            if entry.cell == here.cell:
                move_bucket(entry.name, cell, actor, ignore_ties=True)
            else:
                calls.call(here, entry.cell, move_bucket.__name__, **arguments)
        except StoreError as error:
            outcomes.append({"bucket": entry.name, "state": "failed", "error": error.message})
        else:
            outcomes.append({"bucket": entry.name, "state": "moving", "error": ""})
    return outcomes


def rename_conflict(name: str, new_name: str, actor: str) -> None:
    """Open a closed bucket under a name of its own."""
    resolving.rename(name, new_name, actor)


def _at_home(name: str) -> tuple[Membership, Bucket]:
    here = membership.require()
    entry = NamespaceEntry.objects.filter(name=name, cell=here.cell).first()
    bucket = None if entry is None else Bucket.objects.filter(pk=entry.id).first()
    if bucket is None:
        raise NoSuchBucket(f"There is no bucket {name}.")
    return here, bucket


def _require_other_cell(here: Membership, bucket: Bucket, cell: str) -> None:
    if here.find(cell).name == here.cell:
        raise InvalidArgument(f"{cell} is the home of {bucket.name}.", field="cell")
    exported = settings.export(bucket)
    if missing := calls.call(here, cell, copies.check_settings.__name__, bucket_settings=exported):
        raise InvalidBucketState(f"The cell {cell} lacks {', '.join(missing)}. Add that first.")
    replicas.require_no_conflict(here, bucket, cell)


def _require_drives(here: Membership, bucket: Bucket, cell: str) -> None:
    """An exchange of roles reads no data back, so it would not notice that some is lost."""
    try:
        lacks_drives = calls.call(here, cell, plan.lacks_drives.__name__, bucket_id=bucket.id)
    except OperationNotImplemented:  # a cell of 0.4.0
        return
    if lacks_drives:
        raise InvalidBucketState(
            f"The cell {cell} has lost too many drives to serve {bucket.name}. Bring them back, or"
            " replace them and then remove the standby and add it again."
        )


def _require_own_drives(here: Membership, bucket: Bucket) -> None:
    if plan.lacks_drives(str(bucket.id)):
        raise InvalidBucketState(
            f"The cell {here.cell} has lost too many drives, so the standby may be the only"
            f" readable copy of {bucket.name}. Fail the bucket over first, or replace the drives"
            " and delete the versions that are lost."
        )


def _require_not_dropping(bucket: Bucket, cell: str) -> None:
    if Mirror.objects.filter(bucket_id=bucket.id, cell=cell, purpose=Purpose.DROP).exists():
        raise InvalidBucketState(
            f"An earlier copy in {cell} is still being removed. Try again later."
        )


def _has_standby_in(bucket: Bucket, cell: str) -> bool:
    return (standby := mirrors.standby_of(bucket.id)) is not None and standby.cell == cell


def _is_unmerged(bucket: Bucket) -> bool:
    return NamespaceEntry.objects.filter(id=bucket.id, standby="").exclude(failed_from="").exists()
