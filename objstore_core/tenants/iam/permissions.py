"""What gives a user, group or role its permissions: policies and group memberships."""

from __future__ import annotations

from objstore_core.base.errors import NoSuchEntity
from objstore_core.tenants.iam import entities, external, limits, policies
from objstore_core.tenants.iam.actors import Actor, change
from objstore_core.tenants.iam.entities import Holder, noun
from objstore_core.tenants.iam.models import IamGroup, Membership
from objstore_core.tenants.models import AccountUser
from objstore_core.tenants.policy.parser import parse_identity_policy


def inline_name(holder: Holder, policy_name: str) -> str:
    """The name of an inline policy as it is stored."""
    if stored := _stored_name(holder, policy_name):
        return stored
    raise NoSuchEntity(f"The {holder.KIND} has no inline policy {policy_name[:128]!r}.")


@change
def put_inline(
    actor: Actor, model: type[Holder], name: str, policy_name: str, document: str
) -> None:
    holder = entities.find(actor, model, name, f"Put{noun(model)}Policy")
    policy_name = _stored_name(holder, policy_name) or limits.check_name("policy", policy_name)
    holder.inline_policies[policy_name] = limits.check_document(document, parse_identity_policy)
    limits.check_count("inline policies", len(holder.inline_policies), limits.INLINE_POLICIES)
    _save(holder)
    actor.record("put_policy", holder, policy=policy_name, document=document)


@change
def delete_inline(actor: Actor, model: type[Holder], name: str, policy_name: str) -> None:
    holder = entities.find(actor, model, name, f"Delete{noun(model)}Policy")
    del holder.inline_policies[inline_name(holder, policy_name)]
    _save(holder)
    actor.record("delete_policy", holder, policy=policy_name)


@change
def attach(actor: Actor, model: type[Holder], name: str, arn: str) -> None:
    operation = f"Attach{noun(model)}Policy"
    holder = entities.find(actor, model, name, operation, policy_arn=arn)
    if isinstance(holder, AccountUser):
        external.require_local(holder)
    policies.resolve(actor.tenant, arn)
    if arn not in holder.attached_policies:
        holder.attached_policies.append(arn)
        count = len(holder.attached_policies)
        limits.check_count("attached policies", count, limits.ATTACHED_POLICIES)
        _save(holder)
        actor.record("attach_policy", holder, policy=arn)


@change
def detach(actor: Actor, model: type[Holder], name: str, arn: str) -> None:
    operation = f"Detach{noun(model)}Policy"
    holder = entities.find(actor, model, name, operation, policy_arn=arn)
    if isinstance(holder, AccountUser):
        external.require_local(holder)
    if arn not in holder.attached_policies:
        raise NoSuchEntity(f"The policy is not attached to the {holder.KIND}.")
    holder.attached_policies.remove(arn)
    _save(holder)
    actor.record("detach_policy", holder, policy=arn)


@change
def add_member(actor: Actor, group_name: str, user_name: str) -> None:
    group = entities.find(actor, IamGroup, group_name, "AddUserToGroup")
    external.require_local(group)
    user = _user(actor, user_name)
    if Membership.objects.get_or_create(group=group, user=user)[1]:
        limits.check_count("groups of a user", user.memberships.count(), limits.GROUPS_PER_USER)
        entities.touch(AccountUser.objects.filter(pk=user.pk))
        actor.record("add_user", group, user=user.name)


@change
def remove_member(actor: Actor, group_name: str, user_name: str) -> None:
    group = entities.find(actor, IamGroup, group_name, "RemoveUserFromGroup")
    external.require_local(group)
    user = _user(actor, user_name)
    if Membership.objects.filter(group=group, user=user).delete()[0]:
        entities.touch(AccountUser.objects.filter(pk=user.pk))
        actor.record("remove_user", group, user=user.name)


def _user(actor: Actor, name: str) -> AccountUser:
    user = entities.lookup(actor.tenant, AccountUser, name)
    if user is None:
        raise NoSuchEntity(f"There is no user {name[:128]!r}.")
    return user


def _stored_name(holder: Holder, policy_name: str) -> str | None:
    names = {str(name).lower(): str(name) for name in holder.inline_policies}
    return names.get(policy_name.lower())


def _save(holder: Holder) -> None:
    holder.save(update_fields=["inline_policies", "attached_policies"])
    if isinstance(holder, IamGroup):
        entities.touch(entities.members(holder))
