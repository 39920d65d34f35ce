"""Reading the archive of `mc admin cluster iam export`. Errors never quote its content."""

from __future__ import annotations

import io
import json
import re
import zipfile
import zlib
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from objstore_core.base.errors import InvalidArgument, ValidationError
from objstore_features.identity import dn

MAX_ARCHIVE_BYTES = 16 << 20
MAX_UNPACKED_BYTES = 64 << 20
MAX_IDENTITIES = 50_000

_FILES = (
    "policies", "users", "groups", "svcaccts", "user_mappings", "group_mappings", "stsuser_mappings"
)  # fmt: skip
_MEMBER = re.compile(rf"(?:[^/]+/)?iam-assets/({'|'.join(_FILES)})\.json")
# Service accounts of people who log in elsewhere have one of these claims.
_EXTERNAL_CLAIMS = {"ldapUser", "ldapUsername", "ldapActualUser", "sub", "iss", "roleArn"}
_NOT_AN_EXPORT = "This is not an archive of `mc admin cluster iam export`"


@dataclass(frozen=True, kw_only=True)
class User:
    secret: str = field(repr=False)
    is_enabled: bool
    policies: tuple[str, ...]


@dataclass(frozen=True, kw_only=True)
class Group:
    is_enabled: bool
    members: tuple[str, ...]
    policies: tuple[str, ...]


@dataclass(frozen=True, kw_only=True)
class ServiceAccount:
    parent: str
    secret: str = field(repr=False)
    is_enabled: bool
    # JSON text; empty if it has all of its parent's rights.
    policy: str
    name: str
    description: str
    expires_at: datetime | None
    is_external: bool


@dataclass(frozen=True, kw_only=True)
class Export:
    """Each is by name or access key. `external` are OpenID names that have policies."""

    policies: dict[str, str]
    users: dict[str, User]
    groups: dict[str, Group]
    service_accounts: dict[str, ServiceAccount]
    external: list[str]
    # Policy names, by `group DN` or `user DN`.
    ldap_mappings: dict[str, set[str]] = field(default_factory=dict)
    # The service accounts whose parent is a DN.
    ldap_keys: frozenset[str] = frozenset()


def parse(archive: bytes) -> Export:
    """`InvalidArgument` unless the archive is whole, and within the limits."""
    files = _unpack(archive)
    if sum(map(len, files.values())) > MAX_IDENTITIES:
        raise InvalidArgument(f"An export can have at most {MAX_IDENTITIES:,} entries.")
    try:
        return from_files(files)
    except KeyError, TypeError, ValueError, AttributeError, RecursionError:
        raise InvalidArgument(f"{_NOT_AN_EXPORT}: an entry is not valid.") from None


def _unpack(archive: bytes) -> dict[str, dict[str, Any]]:
    if len(archive) > MAX_ARCHIVE_BYTES:
        raise InvalidArgument(f"An export can have at most {MAX_ARCHIVE_BYTES >> 20} MiB.")
    files, left_bytes = {}, MAX_UNPACKED_BYTES
    try:
        with zipfile.ZipFile(io.BytesIO(archive)) as opened:
            for member in opened.infolist():
                if not (match := _MEMBER.fullmatch(member.filename)):
                    continue
                # zipfile does not bound what the other methods unpack in one step.
                is_plain = member.compress_type in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED)
                if match[1] in files or not is_plain:
                    raise ValueError
                with opened.open(member) as stream:
                    content = stream.read(left_bytes + 1)
                if (left_bytes := left_bytes - len(content)) < 0:
                    raise InvalidArgument(
                        f"An export can unpack to at most {MAX_UNPACKED_BYTES >> 20} MiB."
                    )
                files[match[1]] = _typed(json.loads(content) or {}, dict)
    except zipfile.BadZipFile, zlib.error, EOFError, RuntimeError, TypeError, ValueError:
        raise InvalidArgument(f"{_NOT_AN_EXPORT}, or it is damaged.") from None
    # Without one of them, a user could lose a Deny.
    if missing := [name for name in _FILES[:-1] if name not in files]:
        raise InvalidArgument(f"{_NOT_AN_EXPORT}: it has no {missing[0]}.json.")
    return files


def from_files(files: dict[str, dict[str, Any]]) -> Export:
    """The archive's parsed files, by their names without `.json`."""

    def attached(file: str, name: str) -> tuple[str, ...]:
        listed = files[file].get(name, {}).get("policy", "").split(",")
        return tuple(sorted({one.strip() for one in listed} - {""}))

    users = {
        name: User(
            secret=_typed(user["secretKey"], str),
            is_enabled=_is_on(user["status"]),
            policies=attached("user_mappings", name),
        )
        for name, user in files["users"].items()
    }
    groups = {
        name: Group(
            is_enabled=_is_on(group["status"]),
            members=tuple(sorted({_typed(one, str) for one in group.get("members") or ()})),
            policies=attached("group_mappings", name),
        )
        for name, group in files["groups"].items()
    }
    external = set()
    ldap_mappings: dict[str, set[str]] = {}
    for file, kind, local in (
        ("user_mappings", "user", set(users)),
        ("stsuser_mappings", "user", set[str]()),
        ("group_mappings", "group", set(groups)),
    ):
        for name in sorted(files.get(file, {}).keys() - local):
            try:
                held = ldap_mappings.setdefault(f"{kind} {dn.normalize(name)}", set())
                held.update(attached(file, name))
            except ValidationError:
                external.add(name)
    return Export(
        policies={name: _policy_text(policy) for name, policy in files["policies"].items()},
        users=users,
        groups=groups,
        service_accounts={name: _account(one) for name, one in files["svcaccts"].items()},
        external=sorted(external),
        ldap_mappings={name: held for name, held in ldap_mappings.items() if held},
        ldap_keys=frozenset(
            key for key, one in files["svcaccts"].items() if "ldapUser" in (one.get("claims") or {})
        ),
    )


def _account(given: dict[str, Any]) -> ServiceAccount:
    claims, policy = given.get("claims") or {}, given.get("sessionPolicy")
    if policy is None and claims.get("sa-policy") == "embedded-policy":
        raise ValueError("the policy is missing")
    expires_at = datetime.fromisoformat(given.get("expiration") or "1970-01-01")
    return ServiceAccount(
        parent=_typed(given["parent"], str),
        secret=_typed(given["secretKey"], str),
        is_enabled=_is_on(given["status"]),
        policy="" if policy is None else _policy_text(policy),
        name=_typed(given.get("name") or "", str),
        description=_typed(given.get("description") or "", str),
        expires_at=(
            expires_at.replace(tzinfo=expires_at.tzinfo or UTC) if expires_at.year > 1970 else None
        ),
        is_external=not _EXTERNAL_CLAIMS.isdisjoint(claims),
    )


def _policy_text(policy: object) -> str:
    """MinIO lists actions, resources and values in another order each time."""

    def ordered(value: Any) -> Any:
        if isinstance(value, dict):
            return {name: ordered(value[name]) for name in sorted(value)}
        if isinstance(value, list) and all(isinstance(one, dict) for one in value):
            return list(map(ordered, value))
        return sorted(value, key=repr) if isinstance(value, list) else value

    return json.dumps(ordered(_typed(policy, dict)))


def _is_on(status: str) -> bool:
    return status in ("on", "enabled")


def _typed(value: Any, kind: type) -> Any:
    if not isinstance(value, kind):
        raise TypeError(kind)
    return value
