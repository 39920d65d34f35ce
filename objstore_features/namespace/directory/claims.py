"""A home's side of creating and deleting buckets; `buckets.directory.Directory` describes it.

The directory marks a name before the home commits, and the home settles it afterwards. After a
crash between the two, `objstore_features.namespace.reconcile` settles it.
"""

from __future__ import annotations

import logging
from typing import Any
from uuid import UUID

from django.db import transaction

from buckets import directory
from buckets.models import ENABLED, Bucket, BucketDocument
from objstore_core.base.errors import InvalidBucketState, StoreError
from objstore_core.django_helpers import statements
from objstore_features.namespace import downtime, locks, membership
from objstore_features.namespace.directory import codes, feed, names, own_address, placement
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.mirror import mirrors
from objstore_features.namespace.models import Holding, Mirror, Tombstone
from objstore_features.namespace.transport import calls

log = logging.getLogger("objstore_namespace.directory.claims")


def bucket_created(bucket: Bucket) -> None:
    bucket.refresh_from_db()
    here = claim(bucket)
    if mirrors.standby_of(bucket.id):  # declared with the bucket
        return
    if standby := placement.standby_for(here, dict(statements.rows(placement.FILLS))):
        bucket.versioning = ENABLED
        bucket.save(update_fields=["versioning"])
        mirrors.start(bucket, standby, Mirror.Purpose.STANDBY)


def claim(bucket: Bucket) -> Membership:
    """Reserve the name of a bucket that the caller's transaction has stored."""
    here = membership.require()
    if here.is_rejoining and not here.is_directory:
        raise calls.directory_unavailable(here)
    own_address.refuse_in_copy()
    locks.hold(f"name {bucket.name}")
    calls.call_directory(here, names.claim_name, bucket=describe(here, bucket))
    _settle_after_commit(bucket.name, bucket.id)
    return here


def bucket_deleting(bucket: Bucket) -> None:
    here = membership.require()
    own = Mirror.objects.filter(bucket_id=bucket.id)
    if own.filter(purpose=Mirror.Purpose.WATCH).exists():
        raise InvalidBucketState("The bucket's move is still being verified. Try again later.")
    own_address.refuse_in_copy()
    locks.hold(f"name {bucket.name}")
    identity: dict[str, Any] = {"name": bucket.name, "bucket_id": bucket.id, "cell": here.cell}
    calls.call_directory(here, names.retire_name, **identity)
    for mirror in own:
        mirrors.drop_other_copy(mirror)
    Holding.objects.filter(bucket_id=bucket.id).delete()
    # Tells a deleted bucket from a lost one, if a new directory still lists it.
    Tombstone.objects.get_or_create(id=bucket.id, bucket_id=bucket.id)
    _settle_after_commit(bucket.name, bucket.id)


def versioning_suspending(bucket: Bucket) -> None:
    if mirrors.standby_of(bucket.id) is not None:
        raise InvalidBucketState(
            "A bucket with a standby needs versioning.", bucket_name=bucket.name
        )


def document_changing(bucket: Bucket, kind: str) -> None:
    """A dormant setting of that kind must not wake up after it was replaced or deleted."""
    for holding in Holding.objects.filter(pk=bucket.id, dormant__has_key=kind):
        del holding.dormant[kind]
        holding.save(update_fields=["dormant"])


def require_confirmed(name: str) -> None:
    unconfirmed = list(membership.require().unconfirmed)
    if unconfirmed and (cell := statements.one(downtime.AWAITED_BY, unconfirmed, name)):
        raise directory.waiting(name, cell)


def unconfirmed_ids() -> list[UUID]:
    cells = list(membership.require().unconfirmed)
    return [row[0] for row in statements.rows(downtime.BUCKET_IDS, cells)] if cells else []


def describe(here: Membership, bucket: Bucket) -> names.Described:
    return {
        "name": bucket.name,
        "id": bucket.id,
        "tenant_id": bucket.tenant_id,
        "container_name": bucket.container_name,
        "region": bucket.region,
        "created": bucket.created,
        "cell": here.cell,
        "epoch": mirrors.epoch_of(bucket.id),
    }


def settle(name: str, absent_id: UUID | None) -> dict[str, Any] | None:
    """Tell the directory whether the bucket is here. Returns the directory's entry."""
    with locks.held(f"name {name}"):
        here, bucket = membership.require(), Bucket.objects.filter(name=name).first()
        if bucket is not None:
            roles = BucketDocument.objects.filter(bucket=bucket, kind=directory.ROLE)
            if roles.filter(body__in=directory.COPIES - {directory.CONFLICT}).exists():
                absent_id = None if bucket.id == absent_id else absent_id
                bucket = None
        described = None if bucket is None else describe(here, bucket)
        found: dict[str, Any] | None = calls.call_directory(
            here,
            names.settle_name,
            name=name,
            cell=here.cell,
            bucket=described,
            absent_id=absent_id,
        )
        return found


def is_listed(name: str, bucket_id: UUID) -> bool:
    """Asks the directory itself, in a way that never waits for this cell in turn."""
    just_before = f"{name[:-1]}{chr(ord(name[-1]) - 1)}~"
    rows = calls.call_directory(membership.require(), feed.read_names, after=just_before)
    return bool(rows) and rows[0]["id"] == str(bucket_id)


def _settle_after_commit(name: str, bucket_id: UUID) -> None:
    def run() -> None:
        try:
            settle(name, bucket_id)
        except StoreError as error:
            log.warning("Bucket name is not settled yet", extra={"bucket": name, "why": str(error)})

    transaction.on_commit(run)


def use_code(user_id: UUID, serial: str, code: str) -> int:
    given: dict[str, Any] = {"user_id": user_id, "serial": serial, "code": code}
    return int(calls.call_directory(membership.require(), codes.use_mfa_code, **given))


def claim_login_code(device_id: int, step: int) -> bool:
    """False if the code has been used. Operators must be able to log in to a cut-off cell."""
    if (here := membership.require()).is_directory:
        return True
    given: dict[str, Any] = {"device_id": device_id, "step": step, "timeout_s": 3.0}
    try:
        return bool(calls.call_directory(here, codes.use_mfa_step, **given))
    except StoreError as error:
        log.warning("The directory was not told of a log-in's code", extra={"why": str(error)})
        return True
