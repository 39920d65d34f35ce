"""Finding, listing, creating, changing and deleting IAM's named entities."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeVar

from django.db import IntegrityError
from django.db.models import F, QuerySet

from objstore_core.base.errors import (
    DeleteConflict,
    EntityAlreadyExists,
    MalformedPolicyDocument,
    NoSuchEntity,
)
from objstore_core.tenants import key_logins
from objstore_core.tenants.iam import external, limits, principals
from objstore_core.tenants.iam.actors import Actor, change
from objstore_core.tenants.iam.models import IamGroup, IamRole, ManagedPolicy, OidcProvider, iam_arn
from objstore_core.tenants.iam.operations import Facts
from objstore_core.tenants.models import AccountUser, Tenant
from objstore_core.tenants.policy.parser import parse_trust_policy

Holder = AccountUser | IamGroup | IamRole
Entity = Holder | ManagedPolicy | OidcProvider
E = TypeVar("E", bound=Entity)

# Those that can make requests, and that a policy can name as a principal.
Principal = AccountUser | IamRole

HOLDERS: tuple[type[Holder], ...] = (AccountUser, IamGroup, IamRole)

_CHECKS: dict[str, Callable[[Any], Any]] = {
    "path": limits.check_path,
    "tags": limits.check_tags,
    "description": lambda text: limits.check_text("description", text, 1000),
    "trust_policy": lambda text: limits.check_document(text, parse_trust_policy),
    "max_session_s": lambda seconds: limits.check_range(
        "max_session_s", seconds, limits.SESSION_DEFAULT_S, limits.ROLE_SESSION_MAX_S
    ),
}


def noun(model: type[Any]) -> str:
    """How IAM's operations name the kind, as in `CreateUser`."""
    return "OpenIDConnectProvider" if model is OidcProvider else str(model.KIND).capitalize()


def rows(tenant: Tenant, model: type[E]) -> QuerySet[Any]:
    """The root user is left out, so that no IAM permission reaches its keys."""
    found: QuerySet[Any] = model.objects.select_related("tenant").filter(tenant=tenant)
    return found.filter(is_root=False) if model is AccountUser else found


def lookup(tenant: Tenant, model: type[E], name: str) -> E | None:
    """Names ignore case, but users made outside IAM may differ in nothing else."""
    if not limits.is_storable(name):
        return None
    alike: list[E] = list(rows(tenant, model).filter(name__iexact=name))
    exact = [entity for entity in alike if entity.name == name]
    return next(iter(exact), alike[0] if len(alike) == 1 else None)


def facts_of(entity: Entity | None, **asked: Any) -> Facts:
    """`asked` are further fields of `Facts`."""
    return Facts(resource_tags=getattr(entity, "tags", {}), **asked)


def find_account(actor: Actor, operation: str) -> Tenant:
    """The actor's tenant, if it may call an operation that names no entity."""
    actor.require(operation)
    return actor.tenant


def find(actor: Actor, model: type[E], name: str, operation: str, **asked: Any) -> E:
    """The entity, if the actor may call `operation` on it. `asked` is as for `facts_of`."""
    entity = lookup(actor.tenant, model, name)
    arn = entity.arn if entity else iam_arn(actor.tenant.account_id, f"{model.KIND}/{name}")
    actor.require(operation, arn, facts_of(entity, **asked))
    if entity is None:
        raise NoSuchEntity(f"There is no {model.KIND} {name[:128]!r}.")
    return entity


def listing(actor: Actor, model: type[E], path_prefix: str = "/") -> QuerySet[Any]:
    operation = "ListPolicies" if model is ManagedPolicy else f"List{noun(model)}s"
    actor.require(operation, iam_arn(actor.tenant.account_id, f"{model.KIND}{path_prefix or '/'}"))
    found = rows(actor.tenant, model)
    return found if model is OidcProvider else found.filter(path__startswith=path_prefix)


@change
def create(actor: Actor, /, model: type[E], name: str, **fields: Any) -> E:
    """`fields` are the model's. A user starts without permissions."""
    if model is not OidcProvider:
        limits.check_name(model.KIND, name)
    fields = _checked(fields) | ({"policy": {"Statement": []}} if model is AccountUser else {})
    entity: Any = model(tenant=actor.tenant, name=name, **fields)
    actor.require(f"Create{noun(model)}", entity.arn, Facts(request_tags=fields.get("tags", {})))
    if isinstance(entity, Principal):
        limits.check_distinct_tags(entity.tags)
    if isinstance(entity, IamRole):
        _check_principals(entity.trust_policy, None)
    count = rows(actor.tenant, model).count() + 1
    limits.check_count(f"of the kind {model.KIND}", count, limits.PER_TENANT[model.KIND])
    _save_named(entity, None)
    actor.record("create", entity, **fields)
    entity.refresh_from_db(fields=["created"])
    return entity  # type: ignore[no-any-return]


@change
def update(actor: Actor, model: type[E], name: str, operation: str, /, **changes: Any) -> E:
    """Set fields of the model. Moving or renaming needs the permission on both ARNs."""
    entity = find(actor, model, name, operation)
    if "name" in changes:
        limits.check_name(model.KIND, changes["name"])
    save_changes(actor, entity, changes, operation)
    return entity


def save_changes(
    actor: Actor, entity: Entity, changes: Mapping[str, Any], operation: str | None = None
) -> None:
    """Part of a `change` that is authorized. `operation` is required on the changed entity too."""
    old_arn = entity.arn
    changes = {key: new for key, new in _checked(changes).items() if new != getattr(entity, key)}
    if isinstance(entity, IamRole) and "trust_policy" in changes:
        _check_principals(changes["trust_policy"], entity)
    if isinstance(entity, IamGroup) and "name" in changes:
        external.require_local(entity)
    if changes:
        actor.record("change", entity, **changes)
        for key, value in changes.items():
            setattr(entity, key, value)
        if operation is not None:
            actor.require(operation, entity.arn, facts_of(entity))
        if "tags" in changes and isinstance(entity, Principal):
            limits.check_distinct_tags(entity.tags)
        _save_named(entity, list(changes))
        if isinstance(entity, Principal):
            principals.follow_move(old_arn, entity)


@change
def tag(actor: Actor, model: type[Entity], name: str, tags: Mapping[str, str]) -> None:
    """Add tags, or replace those of the same keys."""
    replaced = _stored_tag_keys(lookup(actor.tenant, model, name), list(tags))
    operation = f"Tag{noun(model)}"
    entity = find(actor, model, name, operation, request_tags=tags, removed_tags=replaced)
    if isinstance(entity, Principal):
        limits.check_distinct_tags(tags)
    _save_tags(actor, entity, replaced, tags)


@change
def untag(actor: Actor, model: type[Entity], name: str, keys: Sequence[str]) -> None:
    removed = [*keys, *_stored_tag_keys(lookup(actor.tenant, model, name), keys)]
    entity = find(actor, model, name, f"Untag{noun(model)}", removed_tags=removed)
    _save_tags(actor, entity, removed, {})


@change
def delete(actor: Actor, model: type[Entity], name: str, *, force: bool = False) -> None:
    """Without `force`, a user, group or role must have nothing left that belongs to it."""
    entity = find(actor, model, name, f"Delete{noun(model)}")
    if isinstance(entity, Holder) and not force and (left := _dependents(entity)):
        raise DeleteConflict(f"Remove the {model.KIND}'s {' and '.join(left)} first.")
    if isinstance(entity, Holder) and force:
        require_emptying(actor, entity)
    if isinstance(entity, IamGroup):
        external.require_local(entity)
        touch(members(entity))
    if isinstance(entity, Principal):
        principals.forget(entity)
    if isinstance(entity, AccountUser):
        key_logins.of_user(entity).delete()
    actor.record("delete", entity)
    entity.delete()


def require_emptying(actor: Actor, holder: Holder) -> None:
    """Raise unless the actor may remove all that belongs to a holder, and goes with it."""
    kind, facts = noun(type(holder)), facts_of(holder)
    if holder.inline_policies:
        actor.require(f"Delete{kind}Policy", holder.arn, facts)
    for arn in holder.attached_policies:
        actor.require(f"Detach{kind}Policy", holder.arn, facts_of(holder, policy_arn=arn))
    if isinstance(holder, IamGroup) and holder.memberships.exists():
        actor.require("RemoveUserFromGroup", holder.arn)
    if isinstance(holder, AccountUser):
        for group in rows(actor.tenant, IamGroup).filter(memberships__user=holder):
            actor.require("RemoveUserFromGroup", group.arn)
        revocable = (holder.tokens, holder.ssh_keys)
        if holder.keys.exists() or any(one.filter(revoked=False).exists() for one in revocable):
            actor.require("DeleteAccessKey", holder.arn, facts)


def members(group: IamGroup) -> QuerySet[AccountUser]:
    return AccountUser.objects.select_related("tenant").filter(memberships__group=group)


def touch(found: QuerySet[Any]) -> None:
    """Raise the revisions of users or roles, so that their cached permissions are read again."""
    found.update(name=F("name"))


def _dependents(holder: Holder) -> list[str]:
    found: dict[str, object] = {
        "inline policies": holder.inline_policies,
        "attached policies": holder.attached_policies,
    }
    if not isinstance(holder, IamRole):
        found["group memberships"] = holder.memberships.exists()
    if isinstance(holder, AccountUser):
        found["access keys"] = holder.keys.exists()
        found["API tokens"] = holder.tokens.filter(revoked=False).exists()
        found["SSH keys"] = holder.ssh_keys.filter(revoked=False).exists()
        found["console accounts"] = key_logins.other_accounts(holder).exists()
    return [what for what, exists in found.items() if exists]


def _checked(fields: Mapping[str, Any]) -> dict[str, Any]:
    return {key: _CHECKS[key](value) if key in _CHECKS else value for key, value in fields.items()}


def _check_principals(trust_policy: str, role: IamRole | None) -> None:
    principals.hold_arns()
    if role is not None:
        role.refresh_from_db(fields=["trust_policy"])
    if name := principals.find_unknown(trust_policy, role.trust_policy if role else None):
        raise MalformedPolicyDocument(
            f"Invalid principal in policy: {name!r} does not exist.", field="trust_policy"
        )


def _stored_tag_keys(entity: Entity | None, keys: Sequence[str]) -> list[str]:
    """The entity's own spellings of `keys`, so that a condition on `aws:TagKeys` sees them too."""
    fold = str.lower if isinstance(entity, Principal) else str
    wanted = {fold(key) for key in keys}
    return [key for key in getattr(entity, "tags", {}) if fold(key) in wanted]


def _save_tags(actor: Actor, entity: Any, removed: Sequence[str], added: Mapping[str, str]) -> None:
    kept = {key: value for key, value in entity.tags.items() if key not in removed}
    entity.tags = limits.check_tags(kept | dict(added))
    entity.save(update_fields=["tags"])
    actor.record("change", entity, tags=entity.tags)


def _save_named(entity: Any, columns: list[str] | None) -> None:
    taken = EntityAlreadyExists(f"There is already a {entity.KIND} {entity.name!r}.", field="name")
    others = type(entity).objects.filter(tenant=entity.tenant, name__iexact=entity.name)
    if (columns is None or "name" in columns) and others.exclude(pk=entity.pk).exists():
        raise taken
    try:
        entity.save(update_fields=columns)
    except IntegrityError:
        raise taken from None
