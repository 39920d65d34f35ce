"""The options of each kind of source. REST, the command, the forms and `apply` derive from them."""

from __future__ import annotations

import importlib
import ipaddress
import re
import ssl
from contextlib import suppress
from dataclasses import dataclass, field, fields, replace
from typing import Any
from urllib.parse import urlsplit

from objstore_core.base.errors import ValidationError
from objstore_features.identity import dn, filters

MAX_ITEMS, MAX_TEXT_LENGTH, MAX_PEM_LENGTH, MAX_DAYS = 100, 2048, 65_536, 3650
WELL_KNOWN = "/.well-known/openid-configuration"


def option(default: object, label: str, text: str) -> Any:
    """The type of the default is that of the option."""
    return field(default=default, metadata={"label": label, "help": text})


def _insecure() -> Any:
    return option(False, "Allow plain text", "Allow connections without TLS to other machines.")


@dataclass(frozen=True, kw_only=True)
class LdapOptions:
    """How to reach and search a directory."""

    servers: tuple[str, ...] = option(
        (), "Servers", "URLs such as ldaps://ldap.example.org, which are tried in order."
    )
    bind_dn: str = option("", "Service account", "The DN of the account that looks people up.")
    user_bases: tuple[str, ...] = option((), "User bases", "The DNs below which people are.")
    user_filter: str = option("(uid=%s)", "User filter", "Finds a person. %s is the typed name.")
    group_bases: tuple[str, ...] = option((), "Group bases", "The DNs below which groups are.")
    group_filter: str = option(
        "(member=%d)", "Group filter", "Finds a person's groups. %s is the name and %d the DN."
    )
    nested_groups: bool = option(True, "Nested groups", "Include the groups of a person's groups.")
    identify_by_dn: bool = option(
        False, "Identify by DN", "Treat a new entry with a former person's DN as that person."
    )
    start_tls: bool = option(False, "StartTLS", "Use StartTLS with ldap:// servers.")
    ca_certificates: str = option("", "CA certificates", "Further authorities to trust, as PEM.")
    skip_verify: bool = option(False, "Skip verification", "Accept any server certificate.")
    insecure: bool = _insecure()

    def cleaned(self) -> LdapOptions:
        """The options in their stored form, or `ValidationError`."""
        _require(self, "servers", "bind_dn", "user_bases", "user_filter")
        for url in self.servers:
            check_url("servers", url, "ldap", insecure=self.insecure or self.start_tls)
        if self.ca_certificates:
            _check_certificates(self.ca_certificates)
        user_filter = _filter("user_filter", self.user_filter)
        if not filters.name_attributes(user_filter) or "%d" in user_filter:
            message = "The user filter needs a clause such as (uid=%s), and cannot use %d."
            raise ValidationError(message, field="user_filter")
        return replace(
            self,
            user_bases=tuple(map(dn.normalize, self.user_bases)),
            group_bases=tuple(map(dn.normalize, self.group_bases)),
            user_filter=user_filter,
            group_filter=_filter("group_filter", self.group_filter or LdapOptions.group_filter),
        )


@dataclass(frozen=True, kw_only=True)
class OidcOptions:
    """How to reach an issuer, and what its claims may grant."""

    issuer: str = option("", "Issuer", "The URL of the issuer or of its discovery document.")
    client_id: str = option("", "Client id", "The store's client id at the issuer.")
    display_name: str = option("", "Display name", "The name on the log-in page.")
    scopes: tuple[str, ...] = option(("openid", "profile"), "Scopes", "What a log-in asks for.")
    redirect_uri: str = option("", "Redirect URI", "By default, /oauth_callback on the console.")
    groups_claim: str = option("groups", "Groups claim", "The claim that lists a person's groups.")
    policy_claim: str = option("policy", "Policy claim", "The claim that names policies.")
    allowed_policies: tuple[str, ...] = option(
        (), "Allowed policies", "The policies that the claim may grant. * matches any text."
    )
    policies_for_all: tuple[str, ...] = option(
        (), "Policies for everyone", "The policies of everyone whom the issuer authenticates."
    )
    userinfo: bool = option(False, "Use UserInfo", "Also read claims from the UserInfo endpoint.")
    confirm_days: int = option(
        30, "Days without a log-in", "Suspend an account after so many days. 0 means never."
    )
    insecure: bool = _insecure()

    def cleaned(self) -> OidcOptions:
        """The options in their stored form, or `ValidationError`."""
        _require(self, "issuer", "client_id")
        check_url("issuer", self.issuer, "http", insecure=self.insecure)
        if self.redirect_uri:
            check_url("redirect_uri", self.redirect_uri, "http", insecure=True)
        if not 0 <= self.confirm_days <= MAX_DAYS:
            raise ValidationError(f"Give 0 to {MAX_DAYS} days.", field="confirm_days")
        return replace(
            self,
            scopes=_words("openid", *self.scopes),
            allowed_policies=_policy_names("allowed_policies", self.allowed_policies),
            policies_for_all=_policy_names("policies_for_all", self.policies_for_all),
        )

    @property
    def discovery_url(self) -> str:
        """Where the issuer describes itself."""
        return self.issuer if WELL_KNOWN in self.issuer else self.issuer.rstrip("/") + WELL_KNOWN


KINDS: dict[str, type[LdapOptions | OidcOptions]] = {"ldap": LdapOptions, "oidc": OidcOptions}
FIELDS = {one.name: one for kind in KINDS.values() for one in fields(kind)}


def load(kind: str, stored: dict[str, Any]) -> Any:
    """The options of a source. Those of a later release are left out."""
    known = {one.name for one in fields(KINDS[kind])}
    return KINDS[kind](**{name: stored[name] for name in known & stored.keys()})


def check_url(name: str, url: str, scheme: str, *, insecure: bool) -> None:
    """Raise unless the URL has this scheme, with TLS unless it is on loopback or `insecure`."""
    try:
        parts = urlsplit(url)
        is_valid = parts.scheme in (scheme, f"{scheme}s") and parts.hostname and parts.port != 0
    except ValueError:
        is_valid = False
    if not is_valid or re.search(r"[@\s]", parts.netloc):
        raise ValidationError(f"{name} must look like {scheme}s://HOST[:PORT].", field=name)
    if parts.scheme == scheme and not (insecure or _is_loopback(parts.hostname or "")):
        message = f"{url} would receive secrets without TLS. Use TLS, or set `insecure`."
        raise ValidationError(message, field=name)


def _is_loopback(host: str) -> bool:
    with suppress(ValueError):
        return ipaddress.ip_address(host).is_loopback
    return host == "localhost"


def _require(options: object, *names: str) -> None:
    for name in names:
        if not getattr(options, name):
            raise ValidationError(f"The option {name} is required.", field=name)


def _words(*items: str) -> tuple[str, ...]:
    return tuple(dict.fromkeys(" ".join(items).replace(",", " ").split()))


def _policy_names(option_name: str, items: tuple[str, ...]) -> tuple[str, ...]:
    for name in re.split(r"[,\n]", ",".join(items)):
        if len(name.split()) > 1:
            message = f"{name.strip()!r} is not a policy's name. Separate names with commas."
            raise ValidationError(message, field=option_name)
    return _words(*items)


def _check_certificates(pem: str) -> None:
    with suppress(ssl.SSLError, TypeError, ValueError):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=pem)
        if "PRIVATE KEY" not in pem:
            return
    raise ValidationError("Give PEM certificates, without a private key.", field="ca_certificates")


def _filter(name: str, text: str) -> str:
    text = text if text.startswith("(") else f"({text})"
    # By name, so that only a store with a directory loads the library.
    connection = importlib.import_module("objstore_features.identity.ldap_connection")
    if not re.search("%[sd]", text) or not connection.is_filter(filters.fill(text, "a", "a")):
        raise ValidationError(f"{name} must be an LDAP filter with %s or %d.", field=name)
    return text
