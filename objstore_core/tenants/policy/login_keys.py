"""MinIO's `jwt:` and `ldap:` condition keys, which describe the person behind a credential."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

from objstore_core.base.errors import ValidationError
from objstore_core.tenants.policy import dn
from objstore_core.tenants.policy.patterns import Unknown, Unstated

JWT_CLAIMS = (
    "address", "aud", "birthdate", "client_id", "email", "family_name", "gender", "given_name",
    "groups", "iss", "jti", "middle_name", "name", "nickname", "phone_number", "picture",
    "preferred_username", "profile", "scope", "sub", "upn", "website",
)  # fmt: skip
JWT_KEYS = tuple(f"jwt:{name}" for name in JWT_CLAIMS)
DN_KEYS = ("ldap:user", "ldap:groups")
KEYS = frozenset({*JWT_KEYS, *DN_KEYS, "ldap:username"})
# What `ldap:username` means in a MinIO policy, where it is also the name of a local user.
LOGIN_NAME = "objstore:loginname"
# The same as a variable. MinIO has no local users beside a directory. Here, both can have one name,
# and the folder belongs to the one whose user has it.
FOLDER_NAME = "objstore:foldername"
_USER_NAME = re.compile(r"[\w+=,.@-]{1,64}", re.ASCII)

# Condition keys as they are stored. None is a value that cannot be known.
Stored = dict[str, list[str] | None]
_USABLE = re.compile(r"[^\x00\ud800-\udfff]{1,2048}")


def is_withheld(claims: Mapping[str, Any], name: str) -> bool:
    """Whether a token says that it omits values of a claim, as Entra ID does for many groups."""
    elsewhere = claims.get("_claim_names")
    if isinstance(elsewhere, Mapping) and elsewhere.keys() & {name, name.partition(".")[0]}:
        return True
    has_more = claims.get("hasgroups") not in (None, False, "false") or "groups:src1" in claims
    return name == "groups" and has_more


def of_token(claims: Mapping[str, Any]) -> Stored:
    """The keys of a verified token, whose e-mail address was removed unless it is verified."""
    keys: Stored = {"jwt:email": None}
    for name, key in zip(JWT_CLAIMS, JWT_KEYS, strict=True):
        if is_withheld(claims, name):
            keys[key] = None
        elif (value := claims.get(name)) not in (None, "", []):
            values = value if isinstance(value, list) else [value]
            keys[key] = values if all(_is_usable(name, one) for one in values) else None
    return keys


def of_account(account: Mapping[str, Any]) -> Stored:
    """The keys of a person, given their account's columns and the `kind` of their source."""
    subject, groups = [account["subject"]], account["groups"]
    if account["kind"] == "ldap":
        name = None if "/" in account["name"] else [account["name"]]
        return {
            "ldap:user": subject,
            "ldap:groups": groups,
            "ldap:username": name,
            LOGIN_NAME: name,
            **({} if _USER_NAME.fullmatch(account["name"]) else {FOLDER_NAME: name}),
        }
    # Release 0.4.0 did not record claims, so the others are unknown until the next log-in.
    recorded: Stored = account["claims"]
    return recorded or dict.fromkeys(JWT_KEYS) | {"jwt:sub": subject, "jwt:groups": groups}


def load(stored: Mapping[str, Sequence[str] | None]) -> dict[str, Sequence[str]]:
    """Stored keys as the evaluator takes them."""
    keys: dict[str, Sequence[str]] = {}
    if "jwt:sub" in stored:
        keys = dict.fromkeys(JWT_KEYS, Unstated())
    return keys | {key: Unknown() if values is None else values for key, values in stored.items()}


def normalize_dn(pattern: str) -> str:
    """A policy's DN, or pattern for DNs, in the spelling of a person's."""
    try:
        return dn.normalize(pattern)
    except ValidationError:
        return re.sub(r" *([,=]) *", r"\1", pattern.lower().replace("\\,", "\\2c"))


def _is_usable(name: str, value: object) -> bool:
    if not (isinstance(value, str) and _USABLE.fullmatch(value)):
        return False
    # The name `ann/private` would lead into the folder of `ann`.
    return name != "preferred_username" or "/" not in value
