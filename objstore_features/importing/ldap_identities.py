"""Importing MinIO's LDAP mappings, and finding the owners of its LDAP users' access keys."""

from __future__ import annotations

from collections.abc import Sequence

from objstore_core.base.errors import NoSuchEntity, StoreError
from objstore_core.tenants.iam import permissions
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.external import IdentityMapping
from objstore_core.tenants.iam.models import IamGroup
from objstore_core.tenants.minio import names
from objstore_features.identity import directory, dn, mappings, minio
from objstore_features.identity.people import Person

_CLOSED = "import-incomplete"
_DENY_ALL = '{"Statement": [{"Effect": "Deny", "Action": "*", "Resource": "*"}]}'


def find(name: str) -> IdentityMapping | None:
    """A name is `group DN` or `user DN`, with a normalized DN."""
    kind, _, subject = name.partition(" ")
    return IdentityMapping.objects.filter(source__kind="ldap", kind=kind, subject=subject).first()


def has_exactly(actor: Actor, name: str, policies: Sequence[str]) -> bool:
    """Whether the tenant has this mapping already, as after running MinIO's set-up script here."""
    mapping = find(name)
    if mapping is None or mapping.group.tenant_id != actor.tenant.id:
        return False
    return names.of_policies(mapping.group) == sorted(policies)


def refusal(actor: Actor, name: str) -> StoreError | None:
    """Why a new user mapping may not be made: it could take a person from another tenant."""
    kind, _, subject = name.partition(" ")
    others = IdentityMapping.objects.filter(source__kind="ldap").exclude(group__tenant=actor.tenant)
    if kind != "user" or find(name) or not others.exists():
        return None
    try:
        source = minio.directory_of(actor.tenant)
        if person := directory.ask(source, lambda one: one.by_dn(subject)):
            minio.require_mappable(actor, source, person)
    except StoreError as error:
        return error
    return None


def ensure(actor: Actor, name: str) -> str:
    """Create the mapping if it is missing, and return the name of its IAM group."""
    kind, _, subject = name.partition(" ")
    source = minio.directory_of(actor.tenant)
    group = mappings.put(actor.name, source, kind, subject, tenant=actor.tenant.name).group
    if _CLOSED in group.inline_policies:
        permissions.delete_inline(actor, IamGroup, group.name, _CLOSED)
    return group.name


def close(actor: Actor, name: str) -> None:
    """Deny a mapping's people everything, until `ensure` lifts that."""
    if mapping := find(name):
        permissions.put_inline(actor, IamGroup, mapping.group.name, _CLOSED, _DENY_ALL)


def remove(actor: Actor, name: str) -> None:
    """Delete a mapping."""
    if mapping := find(name):
        mappings.remove(actor.name, mapping)


def look_up(actor: Actor, parent: str) -> Person:
    """The directory is asked, because an export may be older than a departure."""
    subject = dn.normalize(parent)
    person = directory.ask(minio.directory_of(actor.tenant), lambda one: one.by_dn(subject))
    if person is None or person.is_disabled:
        raise NoSuchEntity(f"Its user {subject} has left the directory, or is disabled.")
    return person
