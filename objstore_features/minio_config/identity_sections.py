"""The `identity_` subsystems. Their values are read from the sources, and not stored twice."""

from __future__ import annotations

from typing import Any

from objstore_core.base.errors import InvalidArgument, InvalidRequest
from objstore_core.tenants.iam.actors import Actor
from objstore_core.tenants.iam.external import IdentitySource
from objstore_features.identity import options, sources
from objstore_features.minio_config import identity
from objstore_features.minio_config.syntax import (
    DEFAULT_NAME,
    Section,
    Values,
    as_values,
    is_enabled,
)
from objstore_features.namespace import membership


def sections(subsystem: str) -> list[Section]:
    """Those that exist."""
    if (default := Section(subsystem)).kind == "ldap":
        return [default] if _find(default) else []
    return [
        default if one.name == "openid" else Section(subsystem, one.name.removeprefix("openid_"))
        for one in IdentitySource.objects.filter(kind="oidc").order_by("name")
    ]


def read(section: Section) -> Values | None:
    """Its values, including secrets."""
    source = _find(section)
    return None if source is None else _values(source)


def write(actor: Actor, section: Section, given: Values) -> None:
    """Create the source for the actor's tenant, or change the given keys."""
    if (here := membership.load()) is not None and not here.is_directory:
        raise InvalidRequest(f"Set {section} at the directory cell {here.directory}.")
    source, enabled = _find(section), is_enabled(given)
    current = _values(source) if source else {}
    _check_claim(current, given)
    if source is not None:
        # Only the difference is written, so options for which MinIO has no key stay.
        before, after = _settings(section, current), _settings(section, current | given)
        changes = {name: value for name, value in after.items() if value != before[name]}
        sources.update(actor.name, source.name, enabled=enabled, **changes)
    elif enabled or any(value for key, value in given.items() if key != "enable"):
        settings = _settings(section, given)
        settings.update(tenant=actor.tenant.name, enabled=enabled)
        if section.kind == "openid":
            settings["allowed_policies"] = ["*"]  # as at MinIO, a claim may name any policy
        sources.create(actor.name, _source_name(section), **settings)


def _check_claim(current: Values, given: Values) -> None:
    """The prefix is stored as part of the name, and a role policy replaces the claim."""
    if current and given.get("claim_prefix") and "claim_name" not in given:
        raise InvalidArgument("Give claim_name together with claim_prefix.")
    names_claim = given.get("claim_name", "") not in ("", "policy")
    if names_claim and (current | given).get("role_policy"):
        raise InvalidArgument("A provider has either role_policy or claim_name.")


def _source_name(section: Section) -> str:
    return section.kind if section.name == DEFAULT_NAME else f"openid_{section.name.lower()}"


def _find(section: Section) -> IdentitySource | None:
    if section.kind == "ldap":
        return IdentitySource.objects.filter(kind="ldap").first()
    rows = IdentitySource.objects.filter(kind="oidc")
    return rows.filter(name=_source_name(section)).first() or rows.filter(name=section.name).first()


def _settings(section: Section, values: Values) -> dict[str, Any]:
    (settings,) = identity.sources(section.variables(values)).values()
    return settings


def _values(source: IdentitySource) -> Values:
    reader = _ldap if source.kind == "ldap" else _openid
    stored = options.load(source.kind, source.options)
    return as_values(enable=source.enabled) | reader(stored, sources.secret_of(source))


def _ldap(stored: options.LdapOptions, secret: str) -> Values:
    scheme, _, address = stored.servers[0].partition("://")
    return as_values(
        server_addr=address,
        server_insecure=scheme == "ldap" and (stored.insecure or not stored.start_tls),
        server_starttls=scheme == "ldap" and stored.start_tls,
        tls_skip_verify=stored.skip_verify,
        lookup_bind_dn=stored.bind_dn,
        lookup_bind_password=secret,
        user_dn_search_base_dn=";".join(stored.user_bases),
        user_dn_search_filter=stored.user_filter,
        group_search_base_dn=";".join(stored.group_bases),
        group_search_filter=stored.group_filter if stored.group_bases else "",
    )


def _openid(stored: options.OidcOptions, secret: str) -> Values:
    return as_values(
        config_url=stored.discovery_url,
        client_id=stored.client_id,
        client_secret=secret,
        claim_name=stored.policy_claim,
        claim_userinfo=stored.userinfo,
        role_policy=",".join(stored.policies_for_all),
        display_name=stored.display_name,
        scopes=",".join(stored.scopes),
        redirect_uri=stored.redirect_uri,
    )
