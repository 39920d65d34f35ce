"""STS: issuing and revoking temporary credentials."""

from __future__ import annotations

import base64
import re
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import product
from typing import Any
from uuid import UUID

from django.db import transaction

from objstore_core.base import clock
from objstore_core.base.errors import (
    AccessDenied,
    InvalidIdentityToken,
    NoSuchEntity,
    ValidationError,
)
from objstore_core.django_helpers import statements
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants import audit
from objstore_core.tenants.callers import load_caller
from objstore_core.tenants.iam import entities, limits, policies, providers
from objstore_core.tenants.iam.actors import Actor, change, context_of, lock_tenant
from objstore_core.tenants.iam.models import IamRole, IamSession, OidcProvider
from objstore_core.tenants.iam.operations import OPERATIONS, Keys
from objstore_core.tenants.iam.session_tags import SessionTags
from objstore_core.tenants.keyring import keyring
from objstore_core.tenants.minio.translation import translate
from objstore_core.tenants.models import Tenant
from objstore_core.tenants.policy import login_keys
from objstore_core.tenants.policy.parser import parse_identity_policy, parse_trust_policy
from objstore_core.tenants.policy.statements import EVERYONE
from objstore_core.tenants.policy.vocabulary import CLAIMS
from objstore_core.tenants.principal import MFA_TIME, Caller, digest_of_token

USER_SESSION_DEFAULT_S, USER_SESSION_MAX_S = 43_200, 129_600
# As at MinIO.
ROLELESS_SESSION_MAX_S = 365 * 86_400
MAX_POLICY_LENGTH = 2048
MAX_POLICY_ARNS = 10
# Each look-up of a session walks its whole chain.
MAX_CHAIN = 5

_ROLE_ARN = re.compile(r"arn:aws:iam::([^:]+):role(/(?:.*/)?)([^/]+)")


@dataclass(frozen=True, kw_only=True)
class RoleRequest:
    arn: str
    session_name: str
    duration_s: int | None = None
    policy: str | None = None
    policy_arns: Sequence[str] = ()


@dataclass(frozen=True)
class Credentials:
    """A new session with its secrets, which cannot be read again."""

    session: IamSession
    secret: str
    token: str
    source_identity: str | None = None


@transaction.atomic
def get_session_token(actor: Actor, duration_s: int | None) -> Credentials:
    """The caller's own permissions in S3, for a limited time."""
    caller = actor.caller
    if caller is None or caller.session is not None:
        raise AccessDenied("GetSessionToken needs an access key, not temporary credentials.")
    duration_s = USER_SESSION_DEFAULT_S if duration_s is None else duration_s
    limits.check_range("duration", duration_s, limits.SESSION_MIN_S, USER_SESSION_MAX_S)
    session = IamSession(user_id=caller.user_id, source_key_id=caller.key_id, issued_to=caller.arn)
    session.claims = _mfa_claims(actor)
    return _issue(actor.name, session, duration_s, caller.expires_at)


@transaction.atomic
def assume_without_role(actor: Actor, duration_s: int | None, policy: str | None) -> Credentials:
    """MinIO's AssumeRole: the caller's own permissions in S3, as far as `policy` allows them too.

    It needs no Allow, since it adds no permission. The session ends with the caller's key.
    `policy` has the meaning that it has at MinIO.
    """
    caller = actor.caller
    if caller is None or caller.session is not None:
        raise AccessDenied("AssumeRole without a role needs an access key, not a session.")
    if replace(actor, is_administrator=True).decide("sts:AssumeRole", "*").is_explicit_deny:
        raise AccessDenied(f"{caller.arn} is not authorized to perform sts:AssumeRole.")
    session = IamSession(user_id=caller.user_id, source_key_id=caller.key_id, issued_to=caller.arn)
    session.claims = _mfa_claims(actor)
    return _issue_without_role(actor.name, session, duration_s, policy, caller.expires_at)


def issue_for_login(
    user_id: UUID,
    person: str,
    duration_s: int | None,
    policy: str | None,
    limit: datetime | None,
    claims: login_keys.Stored | None = None,
) -> Credentials:
    """The same for a person whom an identity source has authenticated. It ends by `limit`."""
    session = IamSession(user_id=user_id, issued_to=person, claims=claims or {})
    return _issue_without_role(person, session, duration_s, policy, limit)


def _issue_without_role(
    actor: str,
    session: IamSession,
    duration_s: int | None,
    policy: str | None,
    limit: datetime | None,
) -> Credentials:
    duration_s = limits.SESSION_DEFAULT_S if duration_s is None else duration_s
    limits.check_range("duration", duration_s, limits.SESSION_MIN_S, ROLELESS_SESSION_MAX_S)
    if policy is not None:
        limits.check_text("session_policy", policy, MAX_POLICY_LENGTH)
        session.policy = translate(policy).require_exact().document
    return _issue(actor, session, duration_s, limit)


@transaction.atomic
def assume_role(
    actor: Actor, request: RoleRequest, tags: SessionTags, external_id: str | None = None
) -> Credentials:
    """The role must trust the caller. The caller's own policies must allow it too, unless the
    role is in the same tenant and its trust policy names the caller itself.
    """
    caller = actor.caller
    assert caller is not None
    role = _locked_role(request)
    if role is None or caller.key_policy is not None or _has_moved(caller):
        raise _refusal(caller.arn, "sts:AssumeRole")
    parent = None
    if caller.session is not None:
        parent = _chain_parent(caller.session.access_key)
        tags = tags.inheriting(parent)
    actions, keys = _needs("AssumeRole", role, request, tags, external_id)
    for action in actions:
        if not _may(actor, caller, action, role, keys):
            error = _refusal(caller.arn, action)
            error.denial = _explicit_denial(actor, caller, action, role, keys)
            raise error
    session = _role_session(role, request, issued_to=caller.arn)
    session.claims = _mfa_claims(actor)
    if parent is None:
        session.source_key_id = caller.key_id
    else:
        session.parent, session.audience = parent, parent.audience
        session.source_key_id, session.provider_id = parent.source_key_id, parent.provider_id
    tags.apply_to(session)
    longest_s = limits.SESSION_DEFAULT_S if caller.is_role else role.max_session_s
    issued = _issue(actor.name, session, _duration_s(request, longest_s), caller.expires_at)
    return replace(issued, source_identity=tags.source_identity)


@transaction.atomic
def assume_role_with_web_identity(
    claims: Mapping[str, Any], request: RoleRequest, request_keys: Keys
) -> Credentials:
    """`claims` are those of a token that `objstore_core.tenants.iam.oidc` has verified."""
    operation = "AssumeRoleWithWebIdentity"
    role = _locked_role(request)
    if role is None:
        raise _refusal("The web identity", f"sts:{operation}")
    provider = entities.lookup(role.tenant, OidcProvider, providers.name_of_url(claims["iss"]))
    if provider is None or provider.url.rstrip("/") != claims["iss"].rstrip("/"):
        raise InvalidIdentityToken("The role's tenant has no OIDC provider for this issuer.")
    audiences = _strings(claims.get("aud") or claims.get("azp"))
    audience = next((one for one in audiences if one in provider.client_ids), None)
    if audience is None:
        raise InvalidIdentityToken("The token's audience is not a client id of the provider.")
    keys = _web_identity_keys(provider, {**claims, "aud": audience})
    tags = SessionTags.of_token(claims)
    actions, operation_keys = _needs(operation, role, request, tags)
    context = context_of({**request_keys, **login_keys.load(keys), **operation_keys})
    arns = (provider.arn, provider.arn.replace(role.tenant.account_id, role.tenant.name, 1))
    names = [f"Federated:{arn}" for arn in arns]
    trust = parse_trust_policy(role.trust_policy, is_stored=True)
    # A wildcard principal can deny a web identity, but never admits one.
    for action, known_as in product(actions, (names, [*names, EVERYONE])):
        if not trust.decide(action, "*", context, known_as).allowed:
            raise _refusal("The web identity", action)
    subject = f"{provider.name}:{claims['sub']}"
    session = _role_session(role, request, issued_to=subject)
    session.provider, session.audience, session.claims = provider, audience, keys
    tags.apply_to(session)
    issued = _issue(subject, session, _duration_s(request, role.max_session_s), None)
    return replace(issued, source_identity=tags.source_identity)


@change
def revoke(actor: Actor, session_id: str) -> None:
    """End a session and those that were obtained with it. For administrators."""
    session = IamSession.objects.filter(pk=session_id, user__tenant=actor.tenant).first()
    if session is None:
        raise NoSuchEntity(f"There is no session {session_id!r}.")
    holder = session.role or session.user
    operation = "PutRolePolicy" if session.role else "UpdateAccessKey"
    actor.require(operation, holder.arn, entities.facts_of(holder))
    session.delete()
    audit.record(actor.name, "session.revoke", session_id, tenant_id=actor.tenant.id)


@change
def revoke_of_role(actor: Actor, role_name: str) -> None:
    """End all present sessions of a role. It can be assumed again."""
    role = entities.find(actor, IamRole, role_name, "PutRolePolicy")
    actor.record("revoke_sessions", role, sessions=role.sessions.all().delete()[0])


def _web_identity_keys(provider: OidcProvider, claims: Mapping[str, Any]) -> login_keys.Stored:
    keys = login_keys.of_token(claims)
    keys["aws:federatedprovider"] = [provider.arn]
    for name in CLAIMS:
        key = f"{provider.name.lower()}:{name}"
        if login_keys.is_withheld(claims, name):
            keys[key] = None
        elif name in claims:
            keys[key] = _strings(claims[name])
    return keys


def _mfa_claims(actor: Actor) -> dict[str, list[str]]:
    """From this request's code, or else from the session that asks."""
    time = actor.request_keys.get(MFA_TIME) or actor.context()(MFA_TIME)
    return {MFA_TIME: list(time)} if time else {}


def _locked_role(request: RoleRequest) -> IamRole | None:
    """The role, which cannot change before the session is stored."""
    parts = _ROLE_ARN.fullmatch(request.arn)
    if parts is None:
        raise ValidationError("RoleArn must have the form arn:aws:iam::ACCOUNT:role/NAME.")
    limits.check_name("session", request.session_name)
    account, path, name = parts.groups()
    tenant = Tenant.objects.filter(account_id=account).first()
    tenant = tenant or Tenant.objects.filter(name=account).first()
    if tenant is None or tenant.suspended:
        return None
    lock_tenant(tenant.id, shared=True)
    role = entities.lookup(tenant, IamRole, name)
    return role if role is not None and role.path == path else None


def _has_moved(caller: Caller) -> bool:
    """Whether the caller's ARN changed after it was read, so that trust policies have another."""
    current = load_caller(caller.key_id)
    return current is None or current.own_names != caller.own_names


def _needs(
    operation: str,
    role: IamRole,
    request: RoleRequest,
    tags: SessionTags,
    external_id: str | None = None,
) -> tuple[list[str], Keys]:
    """The actions that the request needs, and its condition keys."""
    facts = entities.facts_of(
        role,
        request_tags=tags.tags,
        transitive_tags=list(tags.transitive_tags),
        source_identity=tags.source_identity,
        session_name=request.session_name,
        external_id=external_id,
    )
    row = OPERATIONS[operation]
    keys = {**row.condition_keys(facts), "aws:resourceaccount": [role.tenant.account_id]}
    return row.actions(facts), keys


def _refusal(who: str, action: str) -> AccessDenied:
    return AccessDenied(f"{who} is not authorized to perform {action} on this role.")


def _may(actor: Actor, caller: Caller, action: str, role: IamRole, keys: Keys) -> bool:
    context = actor.context(keys)
    trust, own = (
        parse_trust_policy(role.trust_policy, is_stored=True),
        actor.decide(action, role.arn, keys),
    )
    if own.is_explicit_deny or not trust.decide(action, "*", context, caller.names).allowed:
        return False
    itself = [name for name in caller.own_names if name != EVERYONE]
    is_member = caller.tenant_id == role.tenant_id
    return own.allowed or (is_member and trust.decide(action, "*", context, itself).allowed)


def _explicit_denial(
    actor: Actor, caller: Caller, action: str, role: IamRole, keys: Keys
) -> dict[str, object] | None:
    """The Deny that refused a role, for the caller's admins. Another tenant's role stays hidden."""
    if caller.tenant_id != role.tenant_id:
        return None
    decision = actor.decide(action, role.arn, keys)
    if not decision.is_explicit_deny:
        trust = parse_trust_policy(role.trust_policy, is_stored=True)
        decision = trust.decide(action, "*", actor.context(keys), caller.names)
    if not decision.is_explicit_deny:
        return None
    return decision.describe(action, role.arn, caller=caller.describe(), role=role.name)


def _role_session(role: IamRole, request: RoleRequest, issued_to: str) -> IamSession:
    policy = ""
    if request.policy is not None:
        limits.check_text("session_policy", request.policy, MAX_POLICY_LENGTH)
        policy = limits.check_document(request.policy, parse_identity_policy)
    if len(request.policy_arns) > MAX_POLICY_ARNS:
        raise ValidationError(f"A session can have at most {MAX_POLICY_ARNS} managed policies.")
    return IamSession(
        user=role.tenant.users.get(is_root=True),
        role=role,
        name=request.session_name,
        policy=policy,
        policy_arns=[policies.resolve(role.tenant, arn).arn for arn in request.policy_arns],
        issued_to=issued_to,
    )


def _chain_parent(parent_id: str) -> IamSession:
    """The session that asks for another, if its chain has room."""
    ancestor = parent = IamSession.objects.filter(pk=parent_id).first()
    for _ in range(MAX_CHAIN - 1):
        if ancestor is None or parent is None:
            raise AccessDenied("The caller's session has been revoked.")
        if ancestor.parent_id is None:
            return parent
        ancestor = IamSession.objects.filter(pk=ancestor.parent_id).first()
    raise AccessDenied(f"A chain can have at most {MAX_CHAIN} sessions.")


def _duration_s(request: RoleRequest, longest_s: int) -> int:
    wanted = limits.SESSION_DEFAULT_S if request.duration_s is None else request.duration_s
    return limits.check_range("duration", wanted, limits.SESSION_MIN_S, longest_s)


def _issue(actor: str, session: IamSession, duration_s: int, limit: datetime | None) -> Credentials:
    secret, token = secrets.token_urlsafe(30), secrets.token_hex(32)
    session.id = "ASIA" + base64.b32encode(secrets.token_bytes(10)).decode()
    session.secret = keyring().seal_column(sealed_column(IamSession, "secret"), secret, session.id)
    session.token_digest = digest_of_token(token)
    session.created = clock.now()
    wanted = session.created + timedelta(seconds=duration_s)
    session.expires_at = min(wanted, limit or wanted)
    session.save(force_insert=True)
    # This fails if the role or provider that allowed the session came from an outdated page.
    statements.rows("SELECT FROM session_credential(%s)", session.id)
    audit.record(
        actor,
        "session.create",
        session.id,
        tenant_id=session.user.tenant_id,
        arn=session.arn,
        expires_at=session.expires_at.isoformat(),
    )
    return Credentials(session, secret, token)


def _strings(claim: object) -> list[str]:
    values = claim if isinstance(claim, list) else [claim]
    return [one for one in values if isinstance(one, str) and limits.is_storable(one)]
