"""MinIO's policies. Each is a managed policy whose version keeps the text it was translated from.

A tenant's policy with the name of one of MinIO's five built-in policies takes that one's place.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from objstore_core.base.errors import AccessDenied, InvalidArgument
from objstore_core.tenants.iam import entities, permissions, policies
from objstore_core.tenants.iam.actors import Actor, change
from objstore_core.tenants.iam.built_in import MINIO_BUILT_IN
from objstore_core.tenants.iam.models import IamGroup, ManagedPolicy, iam_arn
from objstore_core.tenants.minio import names, rights
from objstore_core.tenants.minio.translation import Finding, translate
from objstore_core.tenants.models import AccountUser
from objstore_core.tenants.policy.parser import VERSIONS

_Holder = AccountUser | IamGroup


@dataclass(frozen=True)
class PolicyInfo:
    """`document` is MinIO's text, or IAM's if the policy was last written through IAM."""

    name: str
    document: str
    created: datetime
    updated: datetime


@dataclass(frozen=True)
class Attachments:
    """The policy names of each user and group, and the group names of each user."""

    users: dict[str, list[str]]
    groups: dict[str, list[str]]
    memberships: dict[str, list[str]]


@change
def put(actor: Actor, name: str, document: str, *, exact: bool = False) -> Sequence[Finding]:
    """Create or replace a policy from MinIO's JSON text, and return the translation's findings.

    With `exact`, a policy that would allow less than at MinIO is refused.
    """
    actor = rights.for_change(actor, "CreatePolicy")
    present = _lookup(actor, name)
    is_new = present is None or present.is_built_in
    operation = "CreatePolicy" if is_new else "CreatePolicyVersion"
    arn = _own_arn(actor, name) if present is None or is_new else present.arn
    actor.require(operation, arn, entities.facts_of(present))
    translation = translate(document).require_exact() if exact else translate(document)
    text, source = translation.document, translation.source
    if present is not None and present.document == text:
        stored = present.versions[present.default_version].get("source")
        if present.is_built_in or stored == source:
            return translation.findings
    if is_new:
        policies.create(actor, name, text, source=source)
    else:
        policies.add_version(actor, arn, text, is_default=True, drop_oldest=True, source=source)
    if present is not None and present.is_built_in and name in MINIO_BUILT_IN:
        for model in (AccountUser, IamGroup):
            for holder in policies.holders(actor.tenant, model, present.arn):
                if hasattr(holder, "external"):  # a claim names the policy
                    holder.attached_policies[holder.attached_policies.index(present.arn)] = arn
                    holder.save(update_fields=["attached_policies"])
                    continue
                permissions.detach(actor, model, holder.name, present.arn)
                permissions.attach(actor, model, holder.name, arn)
    return translation.findings


@change
def remove(actor: Actor, name: str) -> None:
    """Delete a policy that is attached to nobody. One that does not exist is skipped."""
    actor = rights.for_change(actor, "DeletePolicy")
    policy = _lookup(actor, name)
    if policy is None:
        actor.require("DeletePolicy", _own_arn(actor, name))
    else:
        policies.delete(actor, policy.arn, with_versions=True)


@change
def attach(actor: Actor, holder: str, wanted: Sequence[str], *, is_group: bool) -> list[str]:
    """Attach policies to a user or group. Returns the names that were not attached before."""
    actor = rights.for_change(actor, "UpdatePolicyAssociation")
    return _apply(actor, holder, is_group, attached=wanted)


@change
def detach(actor: Actor, holder: str, unwanted: Sequence[str], *, is_group: bool) -> list[str]:
    """Detach policies from a user or group. Returns the names that were attached."""
    actor = rights.for_change(actor, "UpdatePolicyAssociation")
    return _apply(actor, holder, is_group, detached=unwanted)


@change
def set_attached(actor: Actor, holder: str, wanted: Sequence[str], *, is_group: bool) -> None:
    """Make these the only managed policies of a user or group."""
    actor = rights.for_change(actor, "AttachUserOrGroupPolicy")
    model: type[_Holder] = IamGroup if is_group else AccountUser
    found = names.lookup(actor, model, holder)
    kept = {policy.arn for name in wanted if (policy := _lookup(actor, name))}
    others = [arn for arn in found.attached_policies if arn not in kept] if found else []
    for arn in others:
        permissions.detach(actor, model, holder, arn)
    if wanted:
        _apply(actor, holder, is_group, attached=wanted)
    elif not others:
        names.find(actor, model, holder, f"Detach{entities.noun(model)}Policy")


def describe(actor: Actor, name: str) -> PolicyInfo:
    """One policy, which may be built in."""
    actor, policy = rights.for_reading(actor, "GetPolicy"), _lookup(actor, name)
    if policy is None:
        actor.require("GetPolicyVersion", _own_arn(actor, name))
        raise names.missing(ManagedPolicy.KIND, name)
    return _info(actor, policy)


def listing(actor: Actor) -> list[PolicyInfo]:
    """MinIO's built-in policies and the tenant's own."""
    actor = rights.for_reading(actor, "ListUserPolicies")
    found = MINIO_BUILT_IN | {one.name: one for one in entities.listing(actor, ManagedPolicy)}
    return [_info(actor, found[name]) for name in sorted(found)]


def attachments(actor: Actor) -> Attachments:
    """Who has which policies in the tenant."""
    actor = rights.for_reading(actor, "ListUserPolicies")
    users = list(entities.listing(actor, AccountUser).prefetch_related("memberships__group"))
    groups = list(entities.listing(actor, IamGroup))
    for user in users:
        actor.require("ListAttachedUserPolicies", user.arn, entities.facts_of(user))
        actor.require("ListGroupsForUser", user.arn, entities.facts_of(user))
    for group in groups:
        actor.require("ListAttachedGroupPolicies", group.arn)
    return Attachments(
        {user.name: names.of_policies(user) for user in users},
        {group.name: names.of_policies(group) for group in groups},
        {user.name: sorted(one.group.name for one in user.memberships.all()) for user in users},
    )


def combined(actor: Actor, user: AccountUser) -> str:
    """The managed policies of a user and its groups as one document; empty if that is denied."""
    holders = [user, *IamGroup.objects.filter(memberships__user=user)]
    arns = sorted({arn for holder in holders for arn in holder.attached_policies})
    statements = []
    for arn in [MINIO_BUILT_IN["consoleAdmin"].arn] if user.is_root else arns:
        try:
            document = _info(actor, policies.resolve(actor.tenant, arn)).document
        except AccessDenied:
            return ""
        listed = json.loads(document).get("Statement") or []
        statements += listed if isinstance(listed, list) else [listed]
    return json.dumps({"Version": VERSIONS[0], "Statement": statements})


def _apply(
    actor: Actor,
    holder: str,
    is_group: bool,
    attached: Sequence[str] = (),
    detached: Sequence[str] = (),
) -> list[str]:
    if not (attached or detached):
        raise InvalidArgument("Name at least one policy.")
    model: type[_Holder] = IamGroup if is_group else AccountUser
    operation = f"{'Attach' if attached else 'Detach'}{entities.noun(model)}Policy"
    changed = []
    for name in attached or detached:
        policy, found = _lookup(actor, name), names.lookup(actor, model, holder)
        arn = policy.arn if policy else _own_arn(actor, name)
        resource = found.arn if found else iam_arn(actor.tenant.account_id, model.KIND + "/*")
        actor.require(operation, resource, entities.facts_of(found, policy_arn=arn))
        if found is None:
            raise names.missing(model.KIND, holder)
        if attached and policy is None:
            raise names.missing(ManagedPolicy.KIND, name)
        if attached and arn not in found.attached_policies:
            permissions.attach(actor, model, holder, arn)
            changed.append(name)
        for present in found.attached_policies if detached else ():
            if present.rpartition("/")[2] == name:
                permissions.detach(actor, model, holder, present)
                changed.append(name)
    return changed


def _lookup(actor: Actor, name: str) -> ManagedPolicy | None:
    own = names.lookup(actor, ManagedPolicy, name)
    return own or policies.lookup(actor.tenant, iam_arn("aws", f"policy/{name}"))


def _own_arn(actor: Actor, name: str) -> str:
    return iam_arn(actor.tenant.account_id, f"policy/{name}")


def _info(actor: Actor, policy: ManagedPolicy) -> PolicyInfo:
    actor.require("GetPolicyVersion", policy.arn, entities.facts_of(policy))
    version = policy.versions[policy.default_version]
    document = version.get("source", version["document"])
    updated = datetime.fromisoformat(version["created"])
    return PolicyInfo(policy.name, document, policy.created, updated)
