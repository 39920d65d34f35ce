"""The directory's operations on bucket names. Each name has one home, and an epoch that counts its
changes of home. A call may be repeated, or arrive late.
"""

from __future__ import annotations

from importlib import import_module
from typing import Any

from django.db import IntegrityError, transaction
from django.db.models import Q
from django.db.models.functions import Now

from buckets.models import NamespaceEntry
from objstore_core.base.config import config
from objstore_core.base.errors import (
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    CellUnavailable,
    InvalidBucketState,
    NoSuchEntity,
    OperationAborted,
    TooManyBuckets,
)
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from objstore_core.tenants.models import Tenant
from objstore_features.namespace import locks, membership
from objstore_features.namespace.directory import propagation
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

State = NamespaceEntry.State
# A bucket as its home describes it: the fields of `NamespaceEntry` that the home knows.
Described = dict[str, Any]
_SHOWN = ("name", "id", "cell", "standby", "epoch", "failed_from")


@operation
@transaction.atomic
def claim_name(bucket: Described) -> None:
    """Reserve the name for a bucket that its home is about to commit."""
    require_directory()
    name = bucket["name"]
    if not Tenant.objects.select_for_update(no_key=True).filter(pk=bucket["tenant_id"]).exists():
        raise NoSuchEntity("The tenant has been deleted.")
    entry = _locked(name)
    # The home has no such bucket. Its own entry is a leftover, unless it has lost the bucket.
    if entry and (entry.cell != bucket["cell"] or entry.standby or entry.state == State.ACTIVE):
        if entry.state != State.ACTIVE:
            raise OperationAborted(f"The bucket {name} is being created or deleted. Try again.")
        if entry.cell == bucket["cell"]:
            raise InvalidBucketState(
                f"The cell {entry.cell} has lost the bucket {name}. Its name stays taken until an"
                " operator resolves that."
            )
        is_own = str(entry.tenant_id) == bucket["tenant_id"]
        raise (BucketAlreadyOwnedByYou if is_own else BucketAlreadyExists)(bucket_name=name)
    others = NamespaceEntry.objects.filter(tenant_id=bucket["tenant_id"]).exclude(name=name)
    if others.count() >= config().limits.buckets:
        raise TooManyBuckets()
    container = bucket["container_name"] or name
    if others.filter(Q(container_name=container) | Q(name=container, container_name=None)).exists():
        raise BucketAlreadyExists(bucket_name=name)
    NamespaceEntry(**bucket, state=State.CREATING, changed=Now()).save()


@operation
@transaction.atomic
def retire_name(name: str, bucket_id: str, cell: str) -> None:
    """Before the home deletes a bucket. If it crashes, the mark tells it to settle the name."""
    require_directory()
    entry = _locked(name)
    if entry is not None and (str(entry.id), entry.cell) != (bucket_id, cell):
        raise OperationAborted(f"The bucket {name} is now in the cell {entry.cell}.")
    NamespaceEntry.objects.filter(name=name).update(state=State.DELETING, changed=Now())


@operation
def settle_name(
    name: str, cell: str, bucket: Described | None, absent_id: str | None
) -> dict[str, Any] | None:
    """Record that the cell is the home of `bucket`, or does not have the bucket `absent_id`.

    Returns the entry as it is then, which names another cell if that has the better claim.
    """
    with transaction.atomic():
        require_directory()
        entry = _locked(name)
        if bucket is not None:
            _register(entry, bucket)
        elif absent_id is not None:
            # A home that has lost a bucket must not free the name while a standby has the data.
            own = NamespaceEntry.objects.filter(name=name, id=absent_id, cell=cell)
            own.filter(~Q(state=State.ACTIVE) | Q(standby="")).delete()
    propagation.propagate()
    return _shown(name)


@operation
def set_standby(name: str, bucket_id: str, cell: str, epoch: int, standby: str) -> None:
    """Only a complete copy is recorded as the standby."""
    with transaction.atomic():
        require_directory()
        entries = NamespaceEntry.objects.filter(name=name, id=bucket_id, cell=cell, epoch=epoch)
        if not entries.update(standby=standby):
            raise OperationAborted(f"The cell {cell} is no longer the home of {name}.")
        entries.exclude(failed_from=standby).update(failed_from="")
    propagation.propagate()


@operation
def confirm_home(name: str, bucket_id: str, cell: str, epoch: int) -> None:
    require_directory()
    if not NamespaceEntry.objects.filter(name=name, id=bucket_id, cell=cell, epoch=epoch).exists():
        raise OperationAborted(f"The cell {cell} is no longer the home of {name}.")


@operation
def hand_over(name: str, bucket_id: str, cell: str, epoch: int, to: str) -> dict[str, Any] | None:
    """The switch of a move. Returns the entry, whether or not it still named `cell`."""
    with transaction.atomic():
        here = require_directory()
        entry = _locked(name)
        is_home = entry and (str(entry.id), entry.cell) == (bucket_id, cell)
        if entry and is_home and entry.epoch <= epoch and to in here.cells:
            entry.cell, entry.region, entry.epoch = to, here.find(to).region, epoch + 1
            entry.standby = "" if entry.standby == to else entry.standby
            entry.failed_from, entry.state = "", State.ACTIVE
            entry.save()
            audit.record("system", "bucket.moved", name, tenant_id=entry.tenant_id, cell=to)
    return _shown(name)


@operation
def fail_over(cell: str, actor: str) -> dict[str, Any]:
    """Make each standby of the cell's buckets their home. Cells of 0.3.0 ask for this."""
    # By name, since that module builds on this one.
    plan = import_module("objstore_features.namespace.failover.plan")
    return dict(plan.fail_over_buckets(cell, actor))


def _register(entry: NamespaceEntry | None, bucket: Described) -> None:
    if entry is not None:
        is_same = str(entry.id) == bucket["id"]
        if is_same and entry.epoch > bucket["epoch"]:
            return
        if entry.cell != bucket["cell"] and not (is_same and entry.epoch < bucket["epoch"]):
            return
    if not Tenant.objects.filter(pk=bucket["tenant_id"]).exists():
        return
    kept = {}
    if entry is not None and (str(entry.id), entry.cell) == (bucket["id"], bucket["cell"]):
        kept = {"standby": entry.standby, "failed_from": entry.failed_from}
    try:
        with transaction.atomic():
            NamespaceEntry(**bucket, **kept, state=State.ACTIVE, changed=Now()).save()
    except IntegrityError:
        # Another cell has taken its container name, so Swift clients see it under its own name.
        unmapped = bucket | {"container_name": None}
        NamespaceEntry(**unmapped, **kept, state=State.ACTIVE, changed=Now()).save()


def require_directory() -> membership.Membership:
    here = membership.require()
    if not here.is_directory:
        raise calls.directory_unavailable(here)
    if reason := statements.one("SELECT namespace_paused()"):
        raise CellUnavailable(reason)
    return here


def _locked(name: str) -> NamespaceEntry | None:
    locks.hold(f"entry {name}")
    return NamespaceEntry.objects.select_for_update().filter(name=name).first()


def _shown(name: str) -> dict[str, Any] | None:
    found = NamespaceEntry.objects.filter(name=name).values(*_SHOWN).first()
    return None if found is None else {**found, "id": str(found["id"])}
