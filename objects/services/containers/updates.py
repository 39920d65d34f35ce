"""Swift's POST and DELETE of an object, which differ from S3 in needing the object to exist."""

from __future__ import annotations

from collections.abc import Mapping

from objects.access import auditing, authorization, rewrites
from objects.access.parameters import NO_PARAMETERS, Parameters
from objects.access.requester import Requester
from objects.engine.copying import PlannedCopy
from objects.metadata.found import Found, VersionView
from objects.metadata.outcomes import refusal
from objects.services.access_logs import recording
from objects.services.large_objects import locks
from objects.services.versions import delete as deleting
from objects.store import Store
from objects.values import swift_headers
from objects.values.draft import Conditions, Draft
from objects.values.lock_state import Lock
from objstore_core.base import clock
from objstore_core.base.errors import (
    AccessDenied,
    ConditionalRequestConflict,
    NoSuchKey,
    StoreError,
)
from objstore_core.base.names import check_key

_ATTEMPTS = 5
# Swift has no way to send these again.
_KEPT_HEADERS = ("content-type", "x-amz-website-redirect-location", swift_headers.STATIC)


def has_expired(version: VersionView) -> bool:
    """Whether its `X-Delete-At` has passed. A locked version expires only when its lock ends."""
    delete_at = version.headers.get(swift_headers.DELETE_AT)
    if delete_at is None or int(delete_at) > clock.timestamp():
        return False
    return not (version.lock.hold or version.lock.is_retained)


async def replace_metadata(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    headers: Mapping[str, str],
    metadata: Mapping[str, str],
) -> None:
    """Write a new version that shares the bytes of the current one; versions never change.

    It keeps the owner, ACL, tags, storage class, encryption and lock, and needs the rights to write
    an object with those. It needs no right to read, and gives none.
    """
    for _ in range(_ATTEMPTS):
        found = await _look_up(store, who, bucket, key)
        version = _live(found)
        draft = Draft(headers=headers) if version is None else _updated(found, version, headers)
        draft.metadata = metadata
        _require(found, who, "PutObject", key, rewrites.parameters_of(found.bucket, draft))
        if version is None:
            raise NoSuchKey(key=key)
        await authorization.count_against_bucket(store, who, found)
        if swift_headers.STATIC in version.headers and draft.lock.mode is None:
            await locks.check_rewritten(store, found, who)
        planned = PlannedCopy(store, found, found, key, draft)
        planned.row.body["owner_id"] = version.extra.get("owner_id")
        async with planned.staged(store):
            outcome = await store.commit(planned.row, found)
        if outcome.outcome == "done":
            return
        # Otherwise the object was overwritten, or its bytes were moved.
        if outcome.outcome not in ("precondition", "closed"):
            raise refusal(outcome, planned.row)
    raise ConditionalRequestConflict()


async def delete(store: Store, who: Requester, bucket: str, key: str) -> None:
    """`NoSuchKey` if there is no object, for a requester who may know that."""
    await _delete(store, who, await _look_up(store, who, bucket, key), bucket, key)


async def delete_listed(store: Store, who: Requester, bucket: str, key: str) -> None:
    """`delete` as one of many in a request, with a record of its own in the access log."""
    found, error = await _look_up(store, who, bucket, key), None
    try:
        await _delete(store, who, found, bucket, key)
    except StoreError as refused:
        error = refused
        await auditing.denial(store, auditing.context_of(who), found.bucket, error, key)
        raise
    finally:
        recording.add_step(store, who, found, "BATCH.DELETE.OBJECT", key, error=error, status=204)


async def _delete(store: Store, who: Requester, found: Found, bucket: str, key: str) -> None:
    _require(found, who, "DeleteObject", key, NO_PARAMETERS)
    if _live(found) is not None:
        await deleting.delete(store, who, bucket, key)
        return
    if found.version is not None and not found.version.is_marker:
        await deleting.delete(
            store, who, bucket, key, None, Conditions(if_version=found.version.id)
        )
    if authorization.may_learn_absence(found, who.client, key):
        raise NoSuchKey(key=key)


async def _look_up(store: Store, who: Requester, bucket: str, key: str) -> Found:
    return await authorization.find(store, who, bucket, check_key(key), wants_version=True)


def _require(
    found: Found, who: Requester, operation: str, key: str, parameters: Parameters
) -> None:
    """A denied read of a missing object may be a 404, but a denied write is always a 403."""
    try:
        authorization.require_operation(found, who, operation, key, parameters)
    except NoSuchKey:
        raise AccessDenied() from None


def _live(found: Found) -> VersionView | None:
    version = found.version
    return None if version is None or version.is_marker or has_expired(version) else version


def _updated(found: Found, version: VersionView, headers: Mapping[str, str]) -> Draft:
    kept = {name: version.headers[name] for name in _KEPT_HEADERS if name in version.headers}
    lock, envelope = version.lock, version.encryption
    mode, until = (lock.mode, lock.until) if lock.is_retained else (None, None)
    return Draft(
        headers=kept | dict(headers),
        tags=version.tags,
        storage_class=version.storage_class,
        acl=version.acl,
        encryption=envelope and envelope.as_request(),
        lock=Lock(mode, until, lock.hold or None),
        conditions=Conditions(if_version=version.id),
    )
