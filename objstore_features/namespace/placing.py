"""What operators do with a bucket's place: moving it, giving it a standby, failing over and back.

All but `fail_over` and `fail_back` run at the bucket's home. Blocking.
"""

from __future__ import annotations

from typing import Any

from django.db import transaction

from buckets import directory
from buckets.models import ENABLED, Bucket, NamespaceEntry
from objstore_core.base.errors import (
    BucketAlreadyExists,
    InvalidArgument,
    InvalidBucketState,
    NoSuchBucket,
    StoreError,
)
from objstore_core.base.names import check_bucket_name
from objstore_core.tenants import audit
from objstore_features.cdn.models import Attachment
from objstore_features.namespace import membership, reconcile
from objstore_features.namespace.directory import claims, names
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.mirror import copies, mirrors, roles, settings, ties
from objstore_features.namespace.models import Mirror
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

Purpose, State = Mirror.Purpose, Mirror.State


@operation
def move_bucket(name: str, to: str, actor: str, ignore_ties: bool = False) -> None:
    """Queue the move. If `to` is the bucket's standby, the two cells exchange their roles."""
    here, bucket = _at_home(name)
    _require_other_cell(here, bucket, to)
    if Attachment.objects.filter(bucket_id=bucket.id).exists():
        raise InvalidBucketState(f"A CDN belongs to one cell. Detach {name} from its CDN first.")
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


def set_standby(name: str, cell: str | None, actor: str) -> None:
    """None removes the standby and its copy."""
    here, bucket = _at_home(name)
    present = mirrors.standby_of(bucket.id)
    if (present and present.cell) == cell:
        return
    if cell is not None:
        _require_other_cell(here, bucket, cell)
    with roles.locked(bucket.id) as (bucket, role):
        own = Mirror.objects.filter(bucket_id=bucket.id)
        if role != roles.HOME or own.filter(purpose__in=(Purpose.MOVE, Purpose.WATCH)).exists():
            raise InvalidBucketState(f"{name} is moving. Change its standby afterwards.")
        if cell is not None and bucket.versioning != ENABLED:
            raise InvalidBucketState(f"A standby needs versioning. Enable it on {name} first.")
        if cell is not None:
            _require_not_dropping(bucket, cell)
            mirrors.start(bucket, cell, Purpose.STANDBY)
        for former in own.filter(purpose=Purpose.STANDBY).exclude(cell=cell or ""):
            mirrors.drop_other_copy(former)
        audit.record(actor, "bucket.standby", name, tenant_id=bucket.tenant_id, cell=cell)


def fail_over(cell: str, actor: str) -> dict[str, Any]:
    here = membership.require()
    outcome: dict[str, Any] = calls.call_directory(here, names.fail_over, cell=cell, actor=actor)
    behind = calls.call_directory(here, reconcile.announce_homes, timeout_s=600, names=None)
    return outcome | {"cells_behind": behind}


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
    """Open a closed bucket under a name of its own.

    Another cell holds its name, or its new home was deleted before it could be merged.
    """
    check_bucket_name(new_name)
    if (found := Bucket.objects.filter(name=name).first()) is None:
        raise NoSuchBucket(f"This cell has no bucket {name}.")
    with transaction.atomic(), roles.locked(found.id) as (bucket, role):
        is_deleted = not NamespaceEntry.objects.filter(id=bucket.id).exists()
        if role == directory.DIVERGED and is_deleted:
            Mirror.objects.filter(bucket_id=bucket.id, purpose=Purpose.MERGE).delete()
        elif role != directory.CONFLICT:
            raise InvalidBucketState(f"The name {name} is not in conflict.")
        if Bucket.objects.filter(name=new_name).exists():
            raise BucketAlreadyExists(bucket_name=new_name)
        bucket.name, bucket.container_name = new_name, None
        bucket.save(update_fields=["name", "container_name"])
        Mirror.objects.filter(bucket_id=bucket.id).update(bucket_name=new_name)
        roles.set_role(bucket, roles.HOME)
        claims.claim(bucket)
        audit.record(actor, "bucket.rename", new_name, tenant_id=bucket.tenant_id, former=name)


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


def _require_not_dropping(bucket: Bucket, cell: str) -> None:
    if Mirror.objects.filter(bucket_id=bucket.id, cell=cell, purpose=Purpose.DROP).exists():
        raise InvalidBucketState(
            f"An earlier copy in {cell} is still being removed. Try again later."
        )


def _has_standby_in(bucket: Bucket, cell: str) -> bool:
    return (standby := mirrors.standby_of(bucket.id)) is not None and standby.cell == cell


def _is_unmerged(bucket: Bucket) -> bool:
    return NamespaceEntry.objects.filter(id=bucket.id, standby="").exclude(failed_from="").exists()
