"""MinIO's service accounts: further access keys of a user, perhaps with a policy that narrows them.

A parent is a user's name, or an access key id of the tenant's root, or None. None is the caller's
own user, or the root for an actor without a caller.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from django.db.models import F, Q, QuerySet

from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, InvalidArgument
from objstore_core.tenants import audit, credentials
from objstore_core.tenants.iam import entities, limits
from objstore_core.tenants.iam.actors import Actor, change
from objstore_core.tenants.iam.models import IamSession, ServiceAccount
from objstore_core.tenants.minio import names, policies, rights, users
from objstore_core.tenants.minio.translation import Finding, is_blank, translate
from objstore_core.tenants.models import AccessKey, AccountUser
from objstore_core.tenants.values import Issued

KIND = "service account"
PER_USER = 1000
MAX_LISTED_SESSIONS = 10_000
MAX_NAME_LENGTH, MAX_DESCRIPTION_LENGTH = 64, 1000


@dataclass(frozen=True, kw_only=True)
class Settings:
    """What to set. None leaves a value as it is, or at its default."""

    secret: str | None = None
    # MinIO's JSON text. "" or "{}" gives the key all rights of its parent.
    policy: str | None = None
    name: str | None = None
    description: str | None = None
    enabled: bool | None = None
    expires_at: datetime | None = None
    never_expires: bool = False


@dataclass(frozen=True, kw_only=True)
class AccountInfo:
    access_key: str
    parent: str
    enabled: bool
    # MinIO's JSON text; empty if the key has all rights of its parent.
    policy: str
    name: str
    description: str
    expires_at: datetime | None
    # From `describe`: the managed policies of the parent and its groups, as one document.
    inherited_policy: str = ""


@change
def create(
    actor: Actor,
    parent: str | None,
    access_key: str | None,
    settings: Settings,
    *,
    exact: bool = False,
) -> tuple[Issued, Sequence[Finding]]:
    """A new key, with the findings about its policy. A missing id or secret is generated.

    `EntityAlreadyExists` if the id is taken. `exact` is as for `policies.put`.
    """
    actor = rights.for_change(actor, "CreateServiceAccount", is_own=_is_own(actor, parent))
    user, caller = _parent(actor, parent, "CreateAccessKey"), actor.caller
    if access_key == user.name:
        raise InvalidArgument("A service account's access key must differ from its user's name.")
    limits.check_count("access keys of a user", user.keys.count() + 1, PER_USER)
    _check_expiry(settings.expires_at)
    expires_at = settings.expires_at
    if expires_at is None and caller is not None and caller.session is None:
        expires_at = caller.expires_at
    users.require_outliving(actor, expires_at)
    issued = credentials.issue_key(
        user, actor.name, expires_at=expires_at, key_id=access_key, secret=settings.secret
    )
    if settings.enabled is False:
        credentials.disable(issued.access_key, actor.name)
    return issued, _save_details(actor, issued.access_key, settings, exact)


@change
def update(
    actor: Actor, access_key: str, settings: Settings, *, exact: bool = False
) -> Sequence[Finding]:
    """Change a service account. A new secret ends the sessions that came from the old one."""
    actor = rights.for_change(actor, "UpdateServiceAccount")
    key = _find(actor, access_key, "UpdateAccessKey")
    expires_at = None if settings.never_expires else settings.expires_at or key.expires_at
    if settings.secret or settings.policy is not None or expires_at != key.expires_at:
        # Each of these is as good as a new key.
        actor.require("CreateAccessKey", key.user.arn, entities.facts_of(key.user))
        users.require_outliving(actor, expires_at)
    if expires_at != key.expires_at:
        _check_expiry(expires_at)
        AccessKey.objects.filter(pk=key.pk).update(expires_at=expires_at)
        _record(actor, key.id, expires_at=expires_at.isoformat() if expires_at else None)
    if settings.secret:
        credentials.ensure(key.user, actor.name, key_id=key.id, secret=settings.secret)
    if settings.enabled not in (None, key.enabled):
        credentials.enable(key.id, actor.name, enabled=not key.enabled)
    return _save_details(actor, key.id, settings, exact)


@change
def remove(actor: Actor, access_key: str) -> None:
    """Delete a service account."""
    actor = rights.for_change(actor, "RemoveServiceAccount", is_own=_owns(actor, access_key))
    credentials.delete(_find(actor, access_key, "DeleteAccessKey").id, actor.name)


def describe(actor: Actor, access_key: str) -> AccountInfo:
    """One service account. `NoSuchEntity` if the tenant has none with this id."""
    actor = rights.for_reading(actor, "ListServiceAccounts", is_own=_owns(actor, access_key))
    key = _find(actor, access_key, "ListAccessKeys")
    return replace(_info(key), inherited_policy=policies.combined(actor, key.user))


def listing(actor: Actor, parent: str | None) -> tuple[str, list[AccountInfo]]:
    """The parent's name and its service accounts."""
    actor = rights.for_reading(actor, "ListServiceAccounts", is_own=_is_own(actor, parent))
    user = _parent(actor, parent, "ListAccessKeys")
    return user.name, [_info(key) for key in _keys(actor).filter(user=user)]


def listing_of_all(actor: Actor) -> dict[str, list[AccountInfo]]:
    """The service accounts of every user, and those of the root if the actor may see them."""
    found = entities.listing(rights.for_reading(actor, "ListUsers"), AccountUser)
    actor = rights.for_reading(actor, "ListServiceAccounts")
    for user in found:
        actor.require("ListAccessKeys", user.arn, entities.facts_of(user))
    by_parent: dict[str, list[AccountInfo]] = {user.name: [] for user in found}
    for key in _keys(actor):
        by_parent.setdefault(key.user.name, []).append(_info(key))
    return by_parent


def sessions_of(actor: Actor, parents: Sequence[str]) -> dict[str, list[AccountInfo]]:
    """The temporary credentials of parents that `listing` or `listing_of_all` has returned."""
    found = IamSession.objects.filter(
        user__tenant=actor.tenant, user__name__in=parents, role=None, expires_at__gt=clock.now()
    )
    by_parent: dict[str, list[AccountInfo]] = {}
    for session in found.select_related("user").order_by("-created")[:MAX_LISTED_SESSIONS]:
        info = AccountInfo(
            access_key=session.id,
            parent=session.user.name,
            enabled=True,
            policy=session.policy,
            name="",
            description="",
            expires_at=session.expires_at,
        )
        by_parent.setdefault(info.parent, []).append(info)
    return by_parent


def _reaches_root(actor: Actor) -> bool:
    """As in IAM, no permission reaches the root's keys."""
    return actor.restricted is None and (actor.caller is None or actor.caller.has_root_user)


def _is_own(actor: Actor, parent: str | None) -> bool:
    caller = actor.caller
    return caller is not None and users.is_caller(
        actor, caller.user_name if parent in (None, caller.key_id) else str(parent)
    )


def _owns(actor: Actor, access_key: str) -> bool:
    key = _keys(actor).filter(pk=access_key).first() if limits.is_storable(access_key) else None
    return key is not None and users.is_caller(actor, key.user.name)


def _parent(actor: Actor, name: str | None, operation: str) -> AccountUser:
    caller, members = actor.caller, actor.tenant.users.select_related("tenant")
    if name is None or (caller is not None and name == caller.key_id):
        if caller is not None and caller.is_role:
            raise InvalidArgument("A role has no service accounts. Name a user.")
        user = members.get(pk=caller.user_id) if caller else members.get(is_root=True)
    elif limits.is_storable(name) and (
        root := members.filter(Q(name=name) | Q(keys=name), is_root=True).first()
    ):
        user = names.lookup(actor, AccountUser, name) or root
    else:
        return names.find(actor, AccountUser, name, operation)
    actor.require(operation, user.arn, entities.facts_of(user))
    if user.is_root and not _reaches_root(actor):
        raise AccessDenied("Only the root user manages its own service accounts.")
    return user


def _keys(actor: Actor) -> QuerySet[AccessKey]:
    """A user's keys but the one with its name, and the root's keys that were made as accounts."""
    wanted = Q(user__is_root=False) & ~Q(id=F("user__name"))
    if _reaches_root(actor):
        wanted |= Q(user__is_root=True, service_account__isnull=False)
    found = AccessKey.objects.filter(wanted, user__tenant=actor.tenant)
    return found.select_related("user__tenant", "service_account").order_by("created", "id")


def _find(actor: Actor, access_key: str, operation: str) -> AccessKey:
    key = _keys(actor).filter(pk=access_key).first() if limits.is_storable(access_key) else None
    if key is None:
        actor.require(operation)
        raise names.missing(KIND, access_key)
    actor.require(operation, key.user.arn, entities.facts_of(key.user))
    return key


def _check_expiry(expires_at: datetime | None) -> None:
    if expires_at is not None and expires_at <= clock.now():
        raise InvalidArgument("The expiry must be in the future.")


def _save_details(actor: Actor, key_id: str, settings: Settings, exact: bool) -> Sequence[Finding]:
    wanted: dict[str, str] = {}
    findings: Sequence[Finding] = ()
    if settings.name is not None:
        wanted["name"] = limits.check_text("name", settings.name, MAX_NAME_LENGTH)
    if settings.description is not None:
        text = settings.description
        wanted["description"] = limits.check_text("description", text, MAX_DESCRIPTION_LENGTH)
    if settings.policy is not None and is_blank(settings.policy):
        wanted |= {"policy": "", "policy_source": ""}
    elif settings.policy is not None:
        translation = translate(settings.policy)
        findings = (translation.require_exact() if exact else translation).findings
        wanted |= {"policy": translation.document, "policy_source": translation.source}
    row, _ = ServiceAccount.objects.get_or_create(key_id=key_id)
    if changes := {name: new for name, new in wanted.items() if new != getattr(row, name)}:
        ServiceAccount.objects.filter(pk=row.pk).update(**changes)
        # Raises the key's revision, so that cached callers are read again.
        AccessKey.objects.filter(pk=key_id).update(enabled=F("enabled"))
        _record(actor, key_id, **changes)
    return findings


def _record(actor: Actor, key_id: str, /, **changes: Any) -> None:
    audit.record(actor.name, "key.change", key_id, tenant_id=actor.tenant.id, **changes)


def _info(key: AccessKey) -> AccountInfo:
    row = getattr(key, "service_account", None) or ServiceAccount()
    return AccountInfo(
        access_key=key.id,
        parent=key.user.name,
        enabled=key.enabled,
        policy=row.policy_source,
        name=row.name,
        description=row.description,
        expires_at=key.expires_at,
    )
