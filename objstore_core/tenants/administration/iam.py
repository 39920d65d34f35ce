"""IAM for administrators, who state what an entity should be rather than single changes."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from django.db.models import QuerySet

from objstore_core.base import clock
from objstore_core.tenants.administration import denials
from objstore_core.tenants.iam import entities, permissions, policies, providers
from objstore_core.tenants.iam.actors import Actor, change
from objstore_core.tenants.iam.entities import Entity, Holder, noun
from objstore_core.tenants.iam.models import (
    IamGroup,
    IamRole,
    IamSession,
    ManagedPolicy,
    OidcProvider,
)
from objstore_core.tenants.iam.operations import Facts
from objstore_core.tenants.models import Role, Tenant
from objstore_core.tenants.roles import Identity

_COLUMNS = ("path", "tags", "description", "trust_policy", "max_session_s")


def actor_for(by: Identity, tenant: Tenant) -> Actor:
    by.require(Role.TENANT_ADMIN)
    return denials.actor_of(by, by.tenants().get(pk=tenant.pk))


def visible(by: Identity, model: type[Entity]) -> QuerySet[Any]:
    by.require(Role.TENANT_ADMIN, change=False)
    return model.objects.select_related("tenant").filter(tenant__in=by.tenants())


def current_sessions(tenants: Iterable[Tenant]) -> QuerySet[IamSession]:
    found = IamSession.objects.select_related("role", "user__tenant")
    return found.filter(user__tenant__in=tenants, expires_at__gt=clock.now())


@change
def create(actor: Actor, /, model: type[Entity], **wanted: Any) -> Entity:
    """`wanted` is as for `update`, with a `name` or a provider's `url`."""
    if model is OidcProvider:
        return providers.create(actor, **wanted)
    if model is ManagedPolicy:
        return policies.create(actor, wanted.pop("name"), _text(wanted.pop("document")), **wanted)
    columns = {"path": "/"} | {name: wanted.pop(name) for name in _COLUMNS if name in wanted}
    if model is IamRole:
        columns["trust_policy"] = _text(columns["trust_policy"])
    return update(actor, entities.create(actor, model, wanted.pop("name"), **columns), **wanted)


@change
def update(actor: Actor, /, entity: Entity, **wanted: Any) -> Entity:
    """Make the given properties so, all or none. Policy documents are parsed JSON."""
    entity.refresh_from_db()
    columns = {name: wanted[name] for name in _COLUMNS if name in wanted}
    if isinstance(entity, IamRole) and "trust_policy" in columns:
        columns["trust_policy"] = _text(columns["trust_policy"], entity.trust_policy)
    _update_columns(actor, entity, columns)
    if isinstance(entity, OidcProvider):
        _update_provider(actor, entity, wanted)
    elif isinstance(entity, ManagedPolicy):
        _update_policy(actor, entity, wanted)
    else:
        _update_permissions(actor, entity, wanted)
    if isinstance(entity, IamGroup) and "members" in wanted:
        present = list(entities.members(entity).values_list("name", flat=True))
        for name in _without(present, wanted["members"]):
            permissions.remove_member(actor, entity.name, name)
        for name in _without(wanted["members"], present):
            permissions.add_member(actor, entity.name, name)
    entity.refresh_from_db()
    return entity


def delete(actor: Actor, entity: Entity) -> None:
    """A group or role goes with all that belongs to it. A policy must not be attached."""
    if isinstance(entity, ManagedPolicy):
        policies.delete(actor, entity.arn, with_versions=True)
    else:
        entities.delete(actor, type(entity), entity.name, force=True)


def _update_columns(actor: Actor, entity: Entity, columns: Mapping[str, Any]) -> None:
    """Each change needs the operation that makes it in IAM, and a move needs it on both ARNs."""
    changes = {name: new for name, new in columns.items() if new != getattr(entity, name)}
    for name, new in changes.items():
        for operation, facts in _needs(entity, name, new):
            actor.require(operation, entity.arn, facts)
    entities.save_changes(actor, entity, changes)
    if "path" in changes:
        for operation, facts in _needs(entity, "path", changes["path"]):
            actor.require(operation, entity.arn, facts)


def _needs(entity: Entity, column: str, new: Any) -> Iterator[tuple[str, Facts]]:
    kind, facts = noun(type(entity)), entities.facts_of(entity)
    if column == "tags":
        added = {key: value for key, value in new.items() if facts.resource_tags.get(key) != value}
        if added:
            yield f"Tag{kind}", replace(facts, request_tags=added)
        if removed := _without(facts.resource_tags, new):
            yield f"Untag{kind}", replace(facts, removed_tags=removed)
    elif column == "trust_policy":
        yield "UpdateAssumeRolePolicy", facts
    elif isinstance(entity, ManagedPolicy):  # IAM cannot change its path or description
        yield "CreatePolicyVersion", facts
    else:
        yield f"Update{kind}", facts
        if column == "description":
            yield "UpdateRoleDescription", facts


def _update_permissions(actor: Actor, holder: Holder, wanted: Mapping[str, Any]) -> None:
    model, name = type(holder), holder.name
    if "inline_policies" in wanted:
        for policy_name in _without(holder.inline_policies, wanted["inline_policies"]):
            permissions.delete_inline(actor, model, name, policy_name)
        for policy_name, document in wanted["inline_policies"].items():
            stored = holder.inline_policies.get(policy_name)
            if (text := _text(document, stored)) != stored:
                permissions.put_inline(actor, model, name, policy_name, text)
    if "attached_policies" in wanted:
        for arn in _without(holder.attached_policies, wanted["attached_policies"]):
            permissions.detach(actor, model, name, arn)
        for arn in _without(wanted["attached_policies"], holder.attached_policies):
            permissions.attach(actor, model, name, arn)


def _update_policy(actor: Actor, policy: ManagedPolicy, wanted: Mapping[str, Any]) -> None:
    if wanted.get("default_version", policy.default_version) != policy.default_version:
        policies.set_default_version(actor, policy.arn, wanted["default_version"])
    if "document" in wanted:
        text = _text(wanted["document"], policy.document)
        if text != policy.document:
            policies.add_version(actor, policy.arn, text, is_default=True, drop_oldest=True)


def _update_provider(actor: Actor, provider: OidcProvider, wanted: Mapping[str, Any]) -> None:
    client_ids = wanted.get("client_ids", provider.client_ids)
    for client_id in _without(provider.client_ids, client_ids):
        providers.set_client_id(actor, provider.name, client_id, is_allowed=False)
    for client_id in _without(client_ids, provider.client_ids):
        providers.set_client_id(actor, provider.name, client_id, is_allowed=True)


def _text(document: object, stored: str | None = None) -> str:
    """The stored text is kept if it says the same."""
    if stored is not None and json.loads(stored) == document:
        return stored
    return json.dumps(document, ensure_ascii=False)


def _without(items: Iterable[str], excluded: Iterable[str]) -> list[str]:
    skipped = set(excluded)
    return [item for item in dict.fromkeys(items) if item not in skipped]
