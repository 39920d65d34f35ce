"""Editing an object's headers and user metadata, by writing a version that shares its bytes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from objects.access import authorization, rewrites
from objects.access.absence import authorize_existing
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.encryption import data_keys
from objects.engine.copying import PlannedCopy
from objects.metadata.found import VersionView
from objects.metadata.outcomes import refusal
from objects.services.large_objects import locks
from objects.store import Store
from objects.values import swift_headers
from objects.values.draft import Draft
from objects.values.lock_state import Lock
from objects.values.validation import STORED_HEADERS
from objstore_core.base.errors import (
    ConditionalRequestConflict,
    InvalidArgument,
    PreconditionFailed,
)

_ATTEMPTS = 5


@dataclass(frozen=True, slots=True)
class Metadata:
    """`revision` changes with every write of the key, also in a bucket without versioning."""

    revision: str
    headers: Mapping[str, str]
    metadata: Mapping[str, str]


async def get(store: Store, who: Requester, bucket: str, key: str) -> Metadata:
    """The editable headers and the user metadata of the current version."""
    selected = await authorize_existing(store, who, "HeadObject", bucket, key, Parameters())
    return _editable(selected.version)


async def put(store: Store, who: Requester, bucket: str, key: str, wanted: Metadata) -> Metadata:
    """Replace them, or raise `PreconditionFailed` if the key was written since `wanted.revision`.

    The owner, ACL, tags, storage class, encryption and lock are kept, so this needs the rights to
    read the object and to write one with those.
    """
    if unknown := wanted.headers.keys() - STORED_HEADERS:
        raise InvalidArgument(f"{min(unknown)!a} is not one of {', '.join(STORED_HEADERS)}.")
    for _ in range(_ATTEMPTS):
        selected = await authorize_existing(store, who, "HeadObject", bucket, key, Parameters())
        version = selected.version
        draft = _draft(version, wanted)
        target = await authorization.authorize(
            store, who, "PutObject", bucket, key, rewrites.parameters_of(selected.bucket, draft)
        )
        if str(version.id) != wanted.revision:
            raise PreconditionFailed("The object was overwritten after its metadata was read.")
        if _editable(version) == wanted:
            return wanted
        if swift_headers.STATIC in version.headers and draft.lock.mode is None:
            await locks.check_rewritten(store, selected.found, who)
        planned = PlannedCopy(store, selected.found, target, key, draft)
        planned.row.body["owner_id"] = version.extra.get("owner_id")
        planned.row.conditions = {
            "id": version.id,
            "attributes": {"tags": version.tags, "acl": version.acl, **version.lock.columns()},
        }
        async with planned.staged(store):
            outcome = await store.commit(planned.row, target)
        if outcome.outcome == "done":
            return Metadata(str(planned.row.body["id"]), wanted.headers, wanted.metadata)
        # Look again if the object or its attributes changed, or its bytes were moved.
        if outcome.outcome not in ("precondition", "closed"):
            raise refusal(outcome, planned.row)
    raise ConditionalRequestConflict()


def _editable(version: VersionView) -> Metadata:
    data_keys.check_customer_key(version.encryption, None)
    headers = {name: value for name, value in version.headers.items() if name in STORED_HEADERS}
    return Metadata(str(version.id), headers, version.metadata)


def _draft(version: VersionView, wanted: Metadata) -> Draft:
    kept = {name: value for name, value in version.headers.items() if name not in STORED_HEADERS}
    lock, envelope = version.lock, version.encryption
    mode, until = (lock.mode, lock.until) if lock.is_retained else (None, None)
    return Draft(
        headers={**kept, **wanted.headers},
        metadata=wanted.metadata,
        tags=version.tags,
        storage_class=version.storage_class,
        acl=version.acl,
        encryption=envelope and envelope.as_request(),
        lock=Lock(mode, until, lock.hold or None),
    )
