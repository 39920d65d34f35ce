"""The identity sources that MINIO_IDENTITY_LDAP_* and MINIO_IDENTITY_OPENID_* describe."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from objstore_core.base.complaint import Complaint

_LDAP = re.compile(
    r"MINIO_IDENTITY_LDAP_(ENABLE|SERVER_(?:ADDR|INSECURE|STARTTLS)|TLS_SKIP_VERIFY"
    r"|LOOKUP_BIND_(?:DN|PASSWORD)|(?:USER_DN|GROUP)_SEARCH_(?:BASE_DN|FILTER))()"
)
# The rest of the name is that of the provider.
_OPENID = re.compile(
    r"MINIO_IDENTITY_OPENID_(ENABLE|CONFIG_URL|CLIENT_(?:ID|SECRET)|CLAIM_(?:NAME|PREFIX|USERINFO)"
    r"|ROLE_POLICY|DISPLAY_NAME|SCOPES|REDIRECT_URI_DYNAMIC|REDIRECT_URI)(_.+|)"
)
# These protect nothing, or MinIO itself no longer reads them.
_HARMLESS = re.compile(
    r"MINIO_IDENTITY_(LDAP|OPENID)_(COMMENT|USER_DN_ATTRIBUTES|STS_EXPIRY|GROUP_NAME_ATTRIBUTE"
    r"|USERNAME_(FORMAT|SEARCH)|JWKS_URL|USER_(READABLE|ID)_CLAIM)(_.+)?"
)
_SWITCH = dict.fromkeys(("on", "true", "yes", "1", "t", "enabled"), True) | dict.fromkeys(
    ("off", "false", "no", "0", "f", "disabled"), False
)


class _Section:
    """The variables of one directory or provider."""

    def __init__(self, variables: Mapping[str, str], kind: str, suffix: str) -> None:
        self._variables, self._kind, self._suffix = variables, kind, suffix

    def _name(self, key: str) -> str:
        return f"MINIO_IDENTITY_{self._kind}_{key}{self._suffix}"

    def get(self, key: str) -> str:
        return self._variables.get(self._name(key), "").rstrip("\r\n")

    def required(self, key: str) -> str:
        if value := self.get(key):
            return value
        raise Complaint(f"{self._name(key)} is missing.")

    def is_on(self, key: str, default: str = "off") -> bool:
        if (value := self.get(key).strip().lower() or default) not in _SWITCH:
            raise Complaint(f"{self._name(key)} must be on or off.")
        return _SWITCH[value]


def is_used(name: str) -> bool:
    """Whether a source is made from this variable."""
    return bool(_LDAP.fullmatch(name) or _OPENID.fullmatch(name))


def is_accepted(name: str) -> bool:
    """Whether the store may start with this variable."""
    return is_used(name) or bool(_HARMLESS.fullmatch(name))


def sources(variables: Mapping[str, str]) -> dict[str, dict[str, Any]]:
    """The kind and settings of each enabled source, by its name."""
    found = {}
    ldap = _Section(variables, "LDAP", "")
    if ldap.is_on("ENABLE", "on" if ldap.get("SERVER_ADDR") else "off"):
        found["ldap"] = _ldap(ldap)
    for suffix in sorted({match[2] for name in variables if (match := _OPENID.fullmatch(name))}):
        given = _Section(variables, "OPENID", suffix)
        is_described = given.get("CONFIG_URL") or given.get("CLIENT_ID")
        if given.is_on("ENABLE", "on" if is_described else "off"):
            found[f"openid{suffix.lower()}"] = _openid(given)
    return found


def _ldap(given: _Section) -> dict[str, Any]:
    address = given.required("SERVER_ADDR").strip()
    insecure, start_tls = given.is_on("SERVER_INSECURE"), given.is_on("SERVER_STARTTLS")
    scheme = "ldap" if insecure or start_tls else "ldaps"
    has_groups = given.get("GROUP_SEARCH_BASE_DN") or given.get("GROUP_SEARCH_FILTER")
    of_groups = given.required if has_groups else given.get
    return {
        "kind": "ldap",
        "servers": [address if "://" in address else f"{scheme}://{address}"],
        "insecure": insecure,
        "start_tls": start_tls,
        "skip_verify": given.is_on("TLS_SKIP_VERIFY"),
        "bind_dn": given.required("LOOKUP_BIND_DN"),
        "secret": given.required("LOOKUP_BIND_PASSWORD"),
        "user_bases": given.required("USER_DN_SEARCH_BASE_DN").split(";"),
        "user_filter": given.required("USER_DN_SEARCH_FILTER"),
        "group_bases": of_groups("GROUP_SEARCH_BASE_DN").split(";"),
        "group_filter": of_groups("GROUP_SEARCH_FILTER"),
    }


def _openid(given: _Section) -> dict[str, Any]:
    url, for_all = given.required("CONFIG_URL").strip(), given.get("ROLE_POLICY")
    claim = given.get("CLAIM_PREFIX") + (given.get("CLAIM_NAME") or "policy")
    return {
        "kind": "oidc",
        "issuer": url,
        "insecure": url.startswith("http://"),
        "client_id": given.required("CLIENT_ID"),
        "secret": given.get("CLIENT_SECRET"),
        "display_name": given.get("DISPLAY_NAME"),
        "scopes": [given.get("SCOPES") or "openid,profile,email"],
        "redirect_uri": "" if given.is_on("REDIRECT_URI_DYNAMIC") else given.get("REDIRECT_URI"),
        "policy_claim": "" if for_all else claim,
        "policies_for_all": [for_all],
        "userinfo": given.is_on("CLAIM_USERINFO"),
    }
