"""Reading and changing a version's retention and legal hold."""

from __future__ import annotations

from core.errors import InvalidRequest
from objects.access import authorization
from objects.access.absence import absence_error
from objects.access.request import AccessRequest
from objects.metadata.found import Found, VersionView
from objects.services.buckets import actor_of
from objects.services.versions import tagging
from objects.store import Store
from objects.values.client import Client
from objects.values.lock_state import BYPASS, Lock
from tenants import audit


def require_enabled(found: Found) -> None:
    if found.bucket is None or not found.bucket.object_lock:
        raise InvalidRequest("Bucket is missing Object Lock Configuration")


def authorize_locked_bucket(found: Found, client: Client) -> None:
    """Require what creating a bucket with object lock needs besides `s3:CreateBucket`."""
    for action in ("s3:PutBucketObjectLockConfiguration", "s3:PutBucketVersioning"):
        request = AccessRequest(found.caller, action, client, found.question.bucket, None)
        authorization.enforce(found, request)


def authorize_bypass(found: Found, client: Client, key: str) -> bool:
    """Whether the request bypasses governance retention; `AccessDenied` if it may not."""
    is_asked = client.headers.get(BYPASS, "").lower() == "true"
    if not (is_asked and found.bucket and found.bucket.object_lock):
        return False
    authorization.require(found, client, "s3:BypassGovernanceRetention", key)
    return True


def visible_lock(found: Found, client: Client) -> Lock:
    """The part of the version's lock that the caller may read."""
    assert found.version is not None
    lock, key = found.version.lock, found.question.key
    if lock.mode and not authorization.explain(found, client, "s3:GetObjectRetention", key).allowed:
        lock = Lock(hold=lock.hold)
    if lock.hold is None:
        return lock
    may_read = authorization.explain(found, client, "s3:GetObjectLegalHold", key).allowed
    return lock if may_read else lock._replace(hold=None)


async def set_retention(
    store: Store, found: Found, client: Client, key: str, lock: Lock
) -> VersionView:
    """Replace the retention of the version that was looked up; a lock without a mode removes it."""
    version = _authorize(found, client, "s3:PutObjectRetention", key, lock)
    bypass = authorize_bypass(found, client, key)
    changed = {"lock_mode": lock.mode, "lock_until": lock.until}
    await tagging.amend(store, found, key, changed, bypass_governance=bypass)
    if bypass:  # backup programs extend millions of retentions; the change feed has those
        until = lock.until and lock.until.isoformat()
        await _audit(store, found, key, "object.retention.bypass", mode=lock.mode, until=until)
    return version


async def set_legal_hold(
    store: Store, found: Found, client: Client, key: str, on: bool
) -> VersionView:
    version = _authorize(found, client, "s3:PutObjectLegalHold", key, Lock(hold=on))
    await tagging.amend(store, found, key, {"lock_hold": on})
    await _audit(store, found, key, "object.legal_hold", on=on)
    return version


def _authorize(found: Found, client: Client, action: str, key: str, lock: Lock) -> VersionView:
    authorization.require(found, client, action, key, overrides=lock.condition_keys())
    require_enabled(found)
    if found.version is None or found.version.is_marker:
        raise absence_error(found, client, "PUT", key)
    return found.version


async def _audit(store: Store, found: Found, key: str, action: str, **detail: object) -> None:
    bucket, version = found.bucket, found.version
    assert bucket is not None
    assert version is not None
    detail["version_id"] = version.wire_id
    subject, actor = f"{bucket.name}/{key}", actor_of(found)
    await store.control(
        lambda: audit.record(actor, action, subject, tenant_id=bucket.tenant_id, **detail)
    )
