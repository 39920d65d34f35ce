"""Creating, changing and deleting identity sources. Only operators may reach these services."""

from __future__ import annotations

import json
import re
from dataclasses import asdict, fields
from typing import Any

from django.db import transaction

from objstore_core.base.errors import (
    EntityAlreadyExists,
    InvalidRequest,
    NoSuchEntity,
    ValidationError,
)
from objstore_core.base.version import (
    IDENTITY_SOURCES,
)
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants import audit
from objstore_core.tenants.accounts import find_tenant
from objstore_core.tenants.iam import limits
from objstore_core.tenants.iam.external import IdentitySource, SyncStatus
from objstore_core.tenants.keyring import keyring
from objstore_features.identity import accounts, options
from storage_nodes.cluster import upgrades

MAX_SOURCES = 20
# In the report of a cell whose release has these tables.
CELL_FEATURE = "has_identity_sources"
_NAME = re.compile(r"[a-z0-9][a-z0-9_-]{0,31}")


def find(name: str) -> IdentitySource:
    """The source of this name."""
    found = IdentitySource.objects.filter(name=name).first() if _NAME.fullmatch(name) else None
    if found is None:
        raise NoSuchEntity(f"There is no identity source {name[:64]!r}.")
    return found


def enabled(kind: str) -> list[IdentitySource]:
    """The sources of a kind that people can log in with."""
    return list(IdentitySource.objects.filter(kind=kind, enabled=True).order_by("name"))


def require_directory() -> IdentitySource:
    """The enabled LDAP source."""
    if found := enabled("ldap"):
        return found[0]
    raise InvalidRequest("No LDAP directory is enabled. See `objstore identity --help`.")


def secret_of(source: IdentitySource) -> str:
    """The service account's password, or the client secret."""
    return sealed_column(IdentitySource, "secret").open(source.secret, source.id).decode()


def settings_of(source: IdentitySource) -> dict[str, Any]:
    """What can be set, except for the secret."""
    tenant = source.tenant.name if source.tenant else ""
    return {"enabled": source.enabled, "tenant": tenant} | _as_json(
        options.load(source.kind, source.options)
    )


def describe(source: IdentitySource) -> dict[str, Any]:
    """The source as REST and the command show it."""
    status = SyncStatus.objects.filter(source=source).first() or SyncStatus()
    state = {"synchronized": status.succeeded, "problem": status.error}
    return {"name": source.name, "kind": source.kind} | settings_of(source) | state


@transaction.atomic
def create(actor: str, name: str, kind: str, **given: Any) -> IdentitySource:
    """`given` has options of the kind, and `secret`, `tenant` and `enabled`."""
    accounts.lock()
    if not _NAME.fullmatch(name):
        message = "A source's name has 1 to 32 lower-case letters, digits, - or _."
        raise ValidationError(message, field="name")
    if IdentitySource.objects.filter(name=name).exists():
        raise EntityAlreadyExists(f"There is already an identity source {name}.", field="name")
    if kind == "ldap" and (other := IdentitySource.objects.filter(kind=kind).first()):
        raise EntityAlreadyExists(f"A store has one LDAP source. Change {other} instead.")
    limits.check_count("identity sources", IdentitySource.objects.count() + 1, MAX_SOURCES)
    if older := upgrades.cells_without(IDENTITY_SOURCES):
        raise InvalidRequest(f"Upgrade these cells first: {', '.join(older)}.")
    source = IdentitySource(name=name, kind=kind)
    _assign(source, {"secret": "", **given})
    source.save()
    audit.record(actor, "identity_source.create", name, kind=kind, **settings_of(source))
    return source


@transaction.atomic
def update(actor: str, name: str, **given: Any) -> IdentitySource:
    """What is not given stays. The rights of the source's people follow at once."""
    accounts.lock()
    source = find(name)
    before, secret = settings_of(source), secret_of(source)
    _assign(source, given)
    changes = {key: new for key, new in settings_of(source).items() if new != before[key]}
    if secret != secret_of(source):
        changes["has_new_secret"] = True
    if changes:
        source.save()
        audit.record(actor, "identity_source.change", name, **changes)
        accounts.reconcile_all(source.accounts.all())
    return source


@transaction.atomic
def delete(actor: str, name: str) -> None:
    """Delete a source with its mappings, and its people's users, keys and sessions."""
    accounts.lock()
    source = find(name)
    for account in source.accounts.all():
        accounts.delete(account)
    for mapping in source.mappings.all():
        mapping.group.delete()
    source.delete()
    audit.record(actor, "identity_source.delete", name)


def _assign(source: IdentitySource, given: dict[str, Any]) -> None:
    source.enabled = given.pop("enabled", source.enabled)
    if (tenant := given.pop("tenant", None)) is not None:
        source.tenant = find_tenant(tenant) if tenant else None
    if (secret := given.pop("secret", None)) is not None:
        if source.kind == "ldap" and not secret:
            raise ValidationError("The service account's password is required.", field="secret")
        limits.check_text("secret", secret, options.MAX_TEXT_LENGTH)
        keyring().prepare()
        source.secret = sealed_column(IdentitySource, "secret").seal(secret.encode(), source.id)
    for name in sorted(given.keys() - {one.name for one in fields(options.KINDS[source.kind])}):
        raise ValidationError(f"An {source.kind} source has no option {name}.", field=name)
    changes = {name: _trimmed(name, value) for name, value in given.items()}
    source.options |= _as_json(options.load(source.kind, source.options | changes).cleaned())
    grants = source.options.get("allowed_policies") or source.options.get("policies_for_all")
    if grants and source.tenant is None and source.enabled:
        raise ValidationError("Name the tenant whose policies the issuer grants.", field="tenant")


def _trimmed(name: str, value: Any) -> Any:
    if isinstance(value, list | tuple):
        limits.check_count(f"items in {name}", len(value), options.MAX_ITEMS)
        return [_trimmed(name, one) for one in value if one.strip()]
    if isinstance(value, str):
        longest = options.MAX_PEM_LENGTH if name == "ca_certificates" else options.MAX_TEXT_LENGTH
        return limits.check_text(name, value.strip(), longest)
    return value


def _as_json(settings: Any) -> dict[str, Any]:
    return dict(json.loads(json.dumps(asdict(settings))))
