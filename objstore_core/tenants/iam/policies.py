"""Managed policies and their versions."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from django.db.models import QuerySet

from objstore_core.base import clock
from objstore_core.base.errors import AccessDenied, DeleteConflict, NoSuchEntity
from objstore_core.tenants.iam import entities, limits
from objstore_core.tenants.iam.actors import Actor, change
from objstore_core.tenants.iam.built_in import BUILT_IN
from objstore_core.tenants.iam.models import IamGroup, IamRole, ManagedPolicy
from objstore_core.tenants.models import AccountUser, Tenant
from objstore_core.tenants.policy.parser import parse_identity_policy


def resolve(tenant: Tenant, arn: str) -> ManagedPolicy:
    """A built-in policy, or one of the tenant's."""
    policy = lookup(tenant, arn)
    if policy is None:
        raise NoSuchEntity(f"There is no policy {arn[:256]!r}.")
    return policy


def find(actor: Actor, arn: str, operation: str, **asked: Any) -> ManagedPolicy:
    actor.require(operation, arn, entities.facts_of(lookup(actor.tenant, arn), **asked))
    policy = resolve(actor.tenant, arn)
    if policy.is_built_in and not operation.startswith(("Get", "List")):
        raise AccessDenied("A built-in policy cannot be changed.")
    return policy


def holders(tenant: Tenant, model: type[entities.Holder], arn: str) -> QuerySet[Any]:
    """The users, groups or roles that the policy is attached to."""
    return entities.rows(tenant, model).filter(attached_policies__contains=[arn])


def create(
    actor: Actor, name: str, document: str, *, source: str | None = None, **fields: Any
) -> ManagedPolicy:
    """`source` is the MinIO policy that `document` was translated from."""
    versions = {"v1": _new(document, source)}
    return entities.create(actor, ManagedPolicy, name, versions=versions, **fields)


@change
def tag(actor: Actor, arn: str, tags: Mapping[str, str]) -> None:
    entities.tag(actor, ManagedPolicy, find(actor, arn, "TagPolicy", request_tags=tags).name, tags)


@change
def untag(actor: Actor, arn: str, keys: Sequence[str]) -> None:
    policy = find(actor, arn, "UntagPolicy", removed_tags=keys)
    entities.untag(actor, ManagedPolicy, policy.name, keys)


@change
def add_version(
    actor: Actor,
    arn: str,
    document: str,
    *,
    is_default: bool,
    drop_oldest: bool = False,
    source: str | None = None,
) -> ManagedPolicy:
    """With `drop_oldest`, the oldest version makes room if the policy is at its limit."""
    policy = find(actor, arn, "CreatePolicyVersion")
    if drop_oldest and len(policy.versions) == limits.POLICY_VERSIONS:
        find(actor, arn, "DeletePolicyVersion")
        spare = policy.versions.keys() - {policy.default_version}
        del policy.versions[min(spare, key=lambda version: int(version[1:]))]
    limits.check_count("versions of a policy", len(policy.versions) + 1, limits.POLICY_VERSIONS)
    policy.last_version += 1
    version_id = f"v{policy.last_version}"
    policy.versions[version_id] = _new(document, source)
    policy.save(update_fields=["versions", "last_version"])
    actor.record("add_version", policy, version=version_id, document=document)
    if is_default:
        _set_default(actor, policy, version_id)
    return policy


@change
def set_default_version(actor: Actor, arn: str, version_id: str) -> None:
    _set_default(actor, find(actor, arn, "SetDefaultPolicyVersion"), version_id)


@change
def delete_version(actor: Actor, arn: str, version_id: str) -> None:
    policy = find(actor, arn, "DeletePolicyVersion")
    version(policy, version_id)
    if version_id == policy.default_version:
        raise DeleteConflict("The default version cannot be deleted.")
    del policy.versions[version_id]
    policy.save(update_fields=["versions"])
    actor.record("delete_version", policy, version=version_id)


@change
def delete(actor: Actor, arn: str, *, with_versions: bool = False) -> None:
    policy = find(actor, arn, "DeletePolicy")
    if any(holders(actor.tenant, model, arn).exists() for model in entities.HOLDERS):
        raise DeleteConflict("Detach the policy from its users, groups and roles first.")
    if len(policy.versions) > 1 and not with_versions:
        raise DeleteConflict("Delete the policy's other versions first.")
    if len(policy.versions) > 1:
        find(actor, arn, "DeletePolicyVersion")
    for role in _limited_roles(actor.tenant, arn):
        # They would otherwise lose its Deny statements, or gain a later policy of the same name.
        role.sessions.filter(policy_arns__contains=[arn]).delete()
    entities.delete(actor, ManagedPolicy, policy.name)


def version(policy: ManagedPolicy, version_id: str) -> dict[str, str]:
    if version_id not in policy.versions:
        raise NoSuchEntity(f"The policy has no version {version_id[:32]!r}.")
    return dict(policy.versions[version_id])


def lookup(tenant: Tenant, arn: str) -> ManagedPolicy | None:
    """`resolve`, with None for a policy that does not exist."""
    policy = BUILT_IN.get(arn) or entities.lookup(tenant, ManagedPolicy, arn.rpartition("/")[2])
    return policy if policy is not None and policy.arn == arn else None


def _new(document: str, source: str | None) -> dict[str, str]:
    if source is not None:  # The translation has checked both, and has its own size limit.
        return {"document": document, "source": source, "created": clock.now().isoformat()}
    text = limits.check_document(document, parse_identity_policy)
    return {"document": text, "created": clock.now().isoformat()}


def _set_default(actor: Actor, policy: ManagedPolicy, version_id: str) -> None:
    version(policy, version_id)
    policy.default_version = version_id
    policy.save(update_fields=["default_version"])
    actor.record("set_default_version", policy, version=version_id)
    tenant, arn = actor.tenant, policy.arn
    groups = holders(tenant, IamGroup, arn)
    entities.touch(AccountUser.objects.filter(memberships__group__in=groups))
    entities.touch(holders(tenant, AccountUser, arn))
    entities.touch(holders(tenant, IamRole, arn))
    entities.touch(_limited_roles(tenant, arn))


def _limited_roles(tenant: Tenant, arn: str) -> QuerySet[IamRole]:
    """The roles with a session that has this as a session policy."""
    return IamRole.objects.filter(tenant=tenant, sessions__policy_arns__contains=[arn]).distinct()
