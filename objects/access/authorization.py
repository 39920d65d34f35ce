"""Authorization for every API.

`authorize` looks up and checks one action, and returns the `Found` that services take. `require`
and its variants add further actions. All of them are checked again if the credential or the bucket
changes before the commit.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace

from buckets.configuration.acl import Acl
from core import clock
from core.errors import (
    AccessDenied,
    AccountProblem,
    ExpiredToken,
    InvalidAccessKeyId,
    NoSuchBucket,
    NoSuchKey,
    NoSuchVersion,
)
from core.names import check_key
from objects.access.evaluator import evaluate
from objects.access.request import AccessRequest, Overrides
from objects.metadata import queries
from objects.metadata.found import Found, Question
from objects.store import Store
from objects.values import wire
from objects.values.client import Client, ClientInfo
from objects.values.draft import Draft
from objects.values.lock_state import Lock
from tenants.policy.statements import Decision
from tenants.principal import SYSTEM, Caller


async def look_up(
    store: Store,
    credential: str | None,
    bucket: str | None,
    key: str | None = None,
    version_id: str | None = None,
) -> Found:
    """Find the caller, the bucket and, given a key, its version. Checks no action yet.

    `credential` is the id of a credential that the API has authenticated (`tenants.principal`),
    `SYSTEM.key_id`, or None for an anonymous request.
    """
    is_system = credential == SYSTEM.key_id
    checked = None if is_system else credential
    found = await store.look(Question(checked, bucket, key, version_id, key is not None))

    def check_credential(fresh: Found) -> None:
        if is_system:
            fresh.caller = SYSTEM
        elif fresh.caller is not None:
            check_standing(fresh.caller)
        elif credential is not None:
            raise InvalidAccessKeyId("The credential is no longer valid.")

    _check_now_and_at_commit(found, check_credential)
    return found


async def authorize(
    store: Store,
    credential: str | None,
    action: str,
    bucket: str | None,
    key: str | None = None,
    *,
    version_id: str | None = None,
    wants_version: bool = False,
    client: Client | None = None,
    tags: Mapping[str, str] | None = None,
) -> Found:
    """`look_up`, then `require`. Actions on an existing version need `wants_version`."""
    if key is not None:
        check_key(key)
    found = await look_up(store, credential, bucket, key if wants_version else None, version_id)
    overrides = {"s3:versionid": version_id}
    require(found, client or ClientInfo(), action, key, tags=tags, overrides=overrides)
    return found


def check_standing(caller: Caller) -> None:
    """Refuse a credential that is suspended, disabled or expired."""
    if caller.suspended:
        raise AccountProblem()
    if not caller.may_sign(clock.timestamp()):
        if caller.session is not None and caller.enabled:
            raise ExpiredToken()
        raise InvalidAccessKeyId(AWSAccessKeyId=caller.key_id)


def access_request(
    found: Found, client: Client, action: str, key: str | None = None
) -> AccessRequest:
    name, bucket = found.question.bucket, found.bucket
    if action == "s3:CreateBucket":
        bucket = None  # the name may be taken, which is for the service to report
    elif name is not None and bucket is None:
        raise NoSuchBucket(bucket_name=name)
    version = found.version if key is not None and key == found.question.key else None
    return AccessRequest(found.caller, action, client, name, bucket, key, version)


def explain(
    found: Found,
    client: Client,
    action: str,
    key: str | None = None,
    overrides: Overrides | None = None,
) -> Decision:
    """The decision about an action on the bucket or one of its keys."""
    request = access_request(found, client, action, key)
    request.overrides = overrides
    return evaluate(request)


def may_learn_absence(found: Found, client: Client, key: str | None) -> bool:
    """Only a caller who could list a key is told that it does not exist."""
    return explain(found, client, "s3:ListBucket", overrides={"s3:prefix": key}).allowed


def enforce(found: Found, request: AccessRequest) -> None:
    """Raise unless the request is allowed now."""
    decision = evaluate(request)
    if decision.allowed:
        return
    question, version = found.question, found.version
    is_absent = question.key is not None and (version is None or version.is_marker)
    # For an outsider it is the object's ACL that decides, and a missing object has none.
    caller, bucket = request.caller, request.bucket
    is_outsider = caller is None or bucket is None or caller.tenant_id != bucket.tenant_id
    if (
        is_absent
        and is_outsider
        and not decision.is_explicit_deny
        and may_learn_absence(found, request.client, question.key)
    ):
        raise (NoSuchKey if question.version is None else NoSuchVersion)(key=question.key)
    error = AccessDenied()
    error.add_note(decision.reason)  # for logs: a response must not reveal a policy
    raise error


def require(
    found: Found,
    client: Client,
    action: str,
    key: str | None = None,
    *,
    tags: Mapping[str, str] | None = None,
    overrides: Overrides | None = None,
    is_creating: bool = False,
) -> None:
    """Raise unless the action is allowed, now and at commit. See `AccessRequest`."""

    def check(fresh: Found) -> None:
        request = access_request(fresh, client, action, key)
        request.tags, request.overrides, request.is_creating = tags, overrides, is_creating
        if is_creating:
            request.version = None
        enforce(fresh, request)

    _check_now_and_at_commit(found, check)


def require_of_source(target: Found, source: Found, client: Client, action: str) -> None:
    """Require an action on the source of a copy, again when the copy to `target` commits."""
    request = access_request(source, client, action, source.question.key)
    is_by_id = source.version is not None and source.question.version is not None
    request.overrides = {
        "s3:versionid": source.version.wire_id if source.version and is_by_id else None
    }
    _check_now_and_at_commit(
        target, lambda fresh: enforce(source, replace(request, caller=fresh.caller))
    )


def require_for_draft(found: Found, client: Client, key: str, draft: Draft) -> None:
    """Require what the tags, the lock and the ACL of a new object need beyond `s3:PutObject`."""
    assert found.bucket is not None
    if draft.tags:
        require(found, client, "s3:PutObjectTagging", key, tags=draft.tags, is_creating=True)
    require_for_lock(found, client, key, draft.lock)
    if draft.acl is None:
        return
    acl, owner = Acl.loads(draft.acl), found.bucket.canonical_id
    require_acl_accepted(found, acl)
    if acl.grants_beyond(owner):
        require(found, client, "s3:PutObjectAcl", key, tags=draft.tags, is_creating=True)


def require_for_lock(found: Found, client: Client, key: str, lock: Lock) -> None:
    """Require the rights to set what the lock has. No ACL grants them."""
    if lock.mode is not None:
        require(found, client, "s3:PutObjectRetention", key, overrides=lock.condition_keys())
    if lock.hold is not None:
        require(found, client, "s3:PutObjectLegalHold", key, overrides=lock.condition_keys())


def require_acl_accepted(found: Found, acl: Acl) -> None:
    """Refuse an object's ACL that the ownership controls or the public access block forbid."""

    def check(fresh: Found) -> None:
        assert fresh.bucket is not None
        fresh.bucket.configuration.check(acl)

    _check_now_and_at_commit(found, check)


async def require_on_upload(
    store: Store, found: Found, client: Client, action: str, key: str, upload_id: str
) -> None:
    """Require listing parts or aborting. For the upload's initiator `s3:PutObject` is enough."""
    assert found.bucket is not None
    decision = explain(found, client, action, key)
    if not decision.allowed and not decision.is_explicit_deny:
        upload = await queries.upload(store.lanes, wire.upload_id(upload_id), found.bucket.id, key)
        if upload is not None and upload.initiator_id == (found.caller and found.caller.user_id):
            action = "s3:PutObject"
    require(found, client, action, key)


def _check_now_and_at_commit(found: Found, check: Callable[[Found], None]) -> None:
    check(found)
    if not isinstance(found.check, _Checks):
        found.check = _Checks([] if found.check is None else [found.check])
    found.check.append(check)


class _Checks(list[Callable[[Found], None]]):
    def __call__(self, fresh: Found) -> None:
        for check in self:
            check(fresh)
