"""Mappings. Each keeps its policies in an IAM group, whose members the source decides."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django.db import transaction
from django.db.models import Q, QuerySet

from objstore_core.base.config import config
from objstore_core.base.errors import EntityAlreadyExists, NoSuchEntity, ValidationError
from objstore_core.jobs.catalogue import IDENTITY_SYNC
from objstore_core.jobs.enqueue import enqueue
from objstore_core.tenants import audit
from objstore_core.tenants.accounts import find_tenant
from objstore_core.tenants.iam import entities, limits
from objstore_core.tenants.iam import policies as iam_policies
from objstore_core.tenants.iam.actors import lock_tenant
from objstore_core.tenants.iam.external import ExternalAccount, IdentityMapping, IdentitySource
from objstore_core.tenants.iam.models import IamGroup
from objstore_core.tenants.minio import names
from objstore_core.tenants.models import Role, Tenant
from objstore_features.identity import accounts, dn, grants, renames

MAX_PER_SOURCE = 5000


def normalize(source: IdentitySource, subject: str) -> str:
    """The subject as it is stored and compared."""
    subject = limits.check_text("subject", subject.strip(), dn.MAX_LENGTH, 1)
    return dn.normalize(subject) if source.kind == "ldap" else subject


def lookup(source: IdentitySource, kind: str, subject: str) -> IdentityMapping | None:
    """The mapping of a group or user."""
    return source.mappings.filter(kind=kind, subject=normalize(source, subject)).first()


def listing() -> QuerySet[IdentityMapping]:
    """All mappings, ready for `describe`."""
    return IdentityMapping.objects.select_related("source", "group__tenant").order_by("id")


def describe(mapping: IdentityMapping) -> dict[str, Any]:
    """The mapping as REST and the command show it."""
    return {
        "id": mapping.id,
        "source": mapping.source.name,
        "kind": mapping.kind,
        "subject": mapping.subject,
        "renamed_to": renames.new_names(mapping),
        "tenant": mapping.group.tenant.name,
        "policies": names.of_policies(mapping.group),
        "role": mapping.role,
    }


@transaction.atomic
def put(
    actor: str,
    source: IdentitySource,
    kind: str,
    subject: str,
    *,
    tenant: str | None = None,
    policies: Sequence[str] | None = None,
    role: str | None = None,
    must_be_new: bool = False,
) -> IdentityMapping:
    """Create a mapping, or change what is given. It applies to known people at once."""
    accounts.lock()
    mapping, owner = lookup(source, kind, subject), find_tenant(tenant) if tenant else None
    is_new = mapping is None
    if mapping is None:
        owner = owner or source.tenant or find_tenant(config().cluster.tenant)
        mapping = _create(source, kind, normalize(source, subject), owner)
    elif must_be_new:
        raise EntityAlreadyExists(f"{mapping} is already mapped.", field="subject")
    elif owner not in (None, mapping.group.tenant):
        message = f"{mapping} is mapped to {mapping.group.tenant}. Remove that mapping first."
        raise ValidationError(message, field="tenant")
    group = mapping.group
    lock_tenant(group.tenant_id)
    group.refresh_from_db()
    arns = group.attached_policies if policies is None else _arns(group.tenant, policies)
    if is_new or set(arns) != set(group.attached_policies) or role not in (None, mapping.role):
        group.attached_policies, mapping.role = arns, role or mapping.role
        group.save(update_fields=["attached_policies"])
        mapping.save()
        entities.touch(entities.members(group))
        _record(actor, "create" if is_new else "change", mapping)
        accounts.reconcile_all(_affected(mapping))
    return mapping


@transaction.atomic
def remove(actor: str, mapping: IdentityMapping) -> None:
    """Delete a mapping. People who have no other are suspended."""
    accounts.lock()
    lock_tenant(mapping.group.tenant_id)
    _record(actor, "delete", mapping)
    # It first ceases to match, so that its people leave it as they leave any group.
    IdentityMapping.objects.filter(pk=mapping.pk).update(subject="", entries={})
    accounts.reconcile_all(_affected(mapping))
    mapping.group.delete()


def _create(source: IdentitySource, kind: str, subject: str, tenant: Tenant) -> IdentityMapping:
    limits.check_count("mappings of a source", source.mappings.count() + 1, MAX_PER_SOURCE)
    if source.kind == "ldap":
        bases = source.options[f"{kind}_bases"]
        if not any(dn.is_within(subject, base) for base in bases):
            message = f"{subject} is not in the source's {kind} bases ({grants.listed(bases)})."
            raise ValidationError(message, field="subject")
        enqueue(IDENTITY_SYNC)  # which records the id of the entry
    # No local group has a colon in its name.
    name = f"{source}:{subject}" if kind == "group" else f"{source}:user:{subject}"
    if entities.lookup(tenant, IamGroup, name):
        raise EntityAlreadyExists("A mapping that differs only in case exists.", field="subject")
    group = IamGroup.objects.create(tenant=tenant, name=name)
    role = Role.TENANT_USER.value
    return IdentityMapping(source=source, kind=kind, subject=subject, group=group, role=role)


def _arns(tenant: Tenant, wanted: Sequence[str]) -> list[str]:
    limits.check_count("policies of a mapping", len(set(wanted)), limits.ATTACHED_POLICIES)
    arns = set()
    for name in wanted:
        policy = iam_policies.lookup(tenant, name) or grants.find_policy(tenant, name)
        if policy is None:
            raise NoSuchEntity(f"{tenant} has no policy {name[:128]!r}.", field="policies")
        arns.add(policy.arn)
    return sorted(arns)


def _affected(mapping: IdentityMapping) -> QuerySet[ExternalAccount]:
    found = ExternalAccount.objects.filter(source=mapping.source).select_related("source", "user")
    if mapping.kind == "user":
        return found.filter(Q(subject=mapping.subject) | Q(external_id__in=list(mapping.entries)))
    return found.filter(
        Q(groups__contains=[mapping.subject]) | Q(group_ids__has_any_keys=list(mapping.entries))
    )


def _record(actor: str, action: str, mapping: IdentityMapping) -> None:
    group = mapping.group
    audit.record(
        actor,
        f"identity_mapping.{action}",
        group.name,
        tenant_id=group.tenant_id,
        policies=group.attached_policies,
        role=mapping.role,
    )
