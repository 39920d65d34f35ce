"""The test of a source, which changes nothing."""

from __future__ import annotations

from functools import partial
from typing import Any

from objstore_core.base.errors import IDPCommunicationError, NoSuchEntity, ValidationError
from objstore_core.tenants.iam.external import IdentitySource
from objstore_core.tenants.iam.models import IamGroup
from objstore_core.tenants.minio import names
from objstore_core.tenants.models import Tenant
from objstore_features.identity import accounts, directory, web_identities
from objstore_features.identity.people import Person


def probe(source: IdentitySource, username: str = "") -> dict[str, Any]:
    """Contact the source. With a name or DN, also say what that person would get."""
    if source.kind == "oidc":
        if username:
            raise ValidationError("An issuer cannot be asked about a person.", field="username")
        return {"message": web_identities.issuers().Issuer(source).test()}
    person = directory.ask(source, partial(_search, username))
    if not username:
        return {"message": "The directory accepts the service account, and each base has entries."}
    if person is None:
        raise NoSuchEntity(f"The user filter does not find {username[:200]!r}.")
    grant = accounts.preview(source, person)
    tenant = Tenant.objects.get(pk=grant.tenant_id).name if grant.tenant_id else ""
    groups = IamGroup.objects.filter(pk__in=grant.group_ids)
    outcome = f"is mapped to the tenant {tenant}" if tenant else "has no mapping"
    return {
        "message": f"{person.name} {'is disabled' if person.is_disabled else outcome}.",
        "subject": person.subject,
        "groups": list(person.groups),
        "tenant": tenant,
        "policies": sorted({name for group in groups for name in names.of_policies(group)}),
        "role": grant.role,
    }


def _search(username: str, found: directory.Directory) -> Person | None:
    if username:
        return found.by_name_or_dn(username)
    for base in found.options.user_bases:
        if not found.shows_users(base):
            raise IDPCommunicationError(f"The user filter finds nobody in {base}.")
    for base in found.options.group_bases:
        if not found.shows_groups(base):
            raise IDPCommunicationError(f"The group filter finds no group in {base}.")
    return None
