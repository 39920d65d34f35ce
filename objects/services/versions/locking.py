"""Reading and changing a version's retention and legal hold."""

from __future__ import annotations

from objects.access import authorization
from objects.access.absence import Existing, existing
from objects.access.parameters import Parameters
from objects.access.requester import Requester
from objects.engine.amending import amend
from objects.engine.bucket_changes import actor_of
from objects.metadata.found import Found
from objects.services.large_objects import locks
from objects.store import Store
from objects.values.lock_state import Lock
from objstore_core.base.errors import InvalidRequest
from objstore_core.tenants import audit


async def get_retention(
    store: Store, who: Requester, bucket: str, key: str, version_id: str | None = None
) -> Lock:
    """A lock without a mode stands for no retention."""
    parameters = Parameters(version_id=version_id)
    selected = await _authorize(store, who, "GetObjectRetention", bucket, key, parameters)
    store.read_events.record("GetRetention", selected.bucket, key, selected.version)
    return selected.version.lock._replace(hold=None)


async def get_legal_hold(
    store: Store, who: Requester, bucket: str, key: str, version_id: str | None = None
) -> bool | None:
    """None if a hold was never placed or removed."""
    parameters = Parameters(version_id=version_id)
    selected = await _authorize(store, who, "GetObjectLegalHold", bucket, key, parameters)
    store.read_events.record("GetLegalHold", selected.bucket, key, selected.version)
    return selected.version.lock.hold


async def set_retention(
    store: Store,
    who: Requester,
    bucket: str,
    key: str,
    version_id: str | None,
    lock: Lock,
    *,
    bypass_governance: bool = False,
) -> Existing:
    """Replace the retention; a lock without a mode removes it. Returns the version as it was."""
    parameters = Parameters(version_id=version_id, lock=lock, bypass_governance=bypass_governance)
    selected = await _authorize(store, who, "PutObjectRetention", bucket, key, parameters)
    await locks.check_new_lock(store, selected, lock, who)
    found, changed = selected.found, {"lock_mode": lock.mode, "lock_until": lock.until}
    await amend(store, found, key, changed, bypass_governance=bypass_governance)
    if bypass_governance:  # backup programs extend millions of retentions; the feed has those
        until = lock.until and lock.until.isoformat()
        await _audit(store, found, key, "object.retention.bypass", mode=lock.mode, until=until)
    return selected


async def set_legal_hold(
    store: Store, who: Requester, bucket: str, key: str, version_id: str | None, on: bool
) -> Existing:
    """Place or remove a legal hold. Returns the version as it was."""
    parameters = Parameters(version_id=version_id, lock=Lock(hold=on))
    selected = await _authorize(store, who, "PutObjectLegalHold", bucket, key, parameters)
    await locks.check_new_lock(store, selected, Lock(hold=on), who)
    await amend(store, selected.found, key, {"lock_hold": on})
    await _audit(store, selected.found, key, "object.legal_hold", on=on)
    return selected


async def _authorize(
    store: Store, who: Requester, operation: str, bucket: str, key: str, parameters: Parameters
) -> Existing:
    found = await authorization.authorize(store, who, operation, bucket, key, parameters)
    if found.bucket is None or not found.bucket.object_lock:
        raise InvalidRequest("Bucket is missing Object Lock Configuration")
    return existing(found, who, operation, parameters.version_id)


async def _audit(store: Store, found: Found, key: str, action: str, **detail: object) -> None:
    bucket, version = found.bucket, found.version
    assert bucket is not None
    assert version is not None
    detail["version_id"] = version.wire_id
    subject, actor = f"{bucket.name}/{key}", actor_of(found)
    await store.control(
        lambda: audit.record(actor, action, subject, tenant_id=bucket.tenant_id, **detail)
    )
