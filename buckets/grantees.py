"""Between ACLs and the tenants that they name. Uses the ORM."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple
from uuid import UUID

from buckets.configuration.acl import GROUPS, Acl, Grant, check_permissions
from buckets.configuration.document import is_xml_text
from buckets.values import BucketView
from objstore_core.base.errors import InvalidArgument, UnresolvableGrantByEmailAddress
from objstore_core.tenants.models import Tenant

_LOOKUPS = {"id": "canonical_id", "email": "email__iexact", "tenant": "name"}


class RequestedGrant(NamedTuple):
    """A grant as a client names it. `kind` is `id`, `email`, `tenant` (its name) or `uri`."""

    kind: str
    value: str
    permission: str


class AclDescription(NamedTuple):
    """An ACL for display. `display_names` maps the canonical ids of existing tenants."""

    owner: str
    grants: list[Grant]
    display_names: dict[str, str]


def resolve_acl(requested: Sequence[RequestedGrant]) -> Acl:
    """The ACL of these grants; refuses grantees that do not exist."""
    check_permissions([one.permission for one in requested])
    return Acl(tuple(Grant(_resolve(one.kind, one.value), one.permission) for one in requested))


def describe_acl(acl: Acl, bucket: BucketView, owner_id: UUID | None = None) -> AclDescription:
    """`owner_id` is the tenant that owns the object, if that is not the bucket's."""
    owner = bucket.canonical_id
    if owner_id is not None:
        owner, _ = tenant_names([owner_id]).get(owner_id, (owner, ""))
    grants = acl.expanded(owner, bucket.canonical_id)
    named = Tenant.objects.filter(canonical_id__in=[owner, *(grant.grantee for grant in grants)])
    return AclDescription(owner, grants, dict(named.values_list("canonical_id", "display_name")))


def emails_of(acl: Acl) -> dict[str, str]:
    """The e-mail address of each grantee that has one, by canonical id."""
    named = Tenant.objects.filter(canonical_id__in=[grant.grantee for grant in acl.grants])
    return {name: email for name, email in named.values_list("canonical_id", "email") if email}


def tenant_names(ids: Iterable[UUID]) -> dict[UUID, tuple[str, str]]:
    """The canonical id and display name of each tenant."""
    return {t.id: (t.canonical_id, t.display_name) for t in Tenant.objects.filter(id__in=list(ids))}


def _resolve(kind: str, value: str) -> str:
    if kind == "uri" and value in GROUPS:
        return value
    if kind in _LOOKUPS and is_xml_text(value):
        if tenant := Tenant.objects.filter(**{_LOOKUPS[kind]: value}).first():
            return tenant.canonical_id
        if kind == "email":
            raise UnresolvableGrantByEmailAddress(email_address=value)
    raise InvalidArgument(f"No grantee has this {kind}.", argument_name=kind, argument_value=value)
