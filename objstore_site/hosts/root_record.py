"""Keeps the names of a cluster's first credentials in the audit log, which outlasts any home.

A listed host that was wiped, or succeeds the first host, needs them to retire what it replaces.
`remove-host` needs them to revoke what the removed host knew.
"""

from __future__ import annotations

import hashlib
from pathlib import Path

from django.contrib.auth.models import User
from django.db import transaction

from objstore_core.base.config import config
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_core.tenants import audit, tokens
from objstore_core.tenants.models import ApiToken, Audit
from objstore_site.home import membership
from objstore_site.hosts.first_credentials import ACTOR, NEEDS_PASSWORD

SOURCES_FILE = "minio-identity-sources"
_ACTION, _SUBJECT = "cluster.set_credentials", "credentials.json"
_NAMES = ("access_key", "given_access_key", "admin_user")


def restore(known: dict[str, str], sources_file: Path) -> dict[str, str]:
    """Complete the entries of `credentials.json`, and write the list of sources if it is lost."""
    record = last()
    if record.get("identity_sources") and not strict_paths.exists(sources_file):
        replace_durably(sources_file, record["identity_sources"])
    recorded = {name: record[name] for name in _NAMES if name in record}
    revoked = record.get("revoked", "").split()  # by a removal, and therefore to be replaced
    if record and not valid_token(record) and "api_token" not in revoked:
        recorded["api_token"] = ""
    if "admin_password" in revoked:
        admin = User.objects.filter(username=record["admin_user"]).first()
        if admin and digest(admin.password) == record["generated_login"]:
            recorded[NEEDS_PASSWORD] = "yes"
    return recorded | known


@transaction.atomic
def save(known: dict[str, str], sources_file: Path, *, is_key_given: bool = False) -> None:
    """Record what this start has applied, without secrets, and revoke a token that it replaced."""
    record, token = last(), tokens.find(known["api_token"])
    entry = {name: known[name] for name in _NAMES if name in known}
    entry["token_id"] = str(token.pk) if token else ""
    entry["identity_sources"] = (
        sources_file.read_text() if strict_paths.exists(sources_file) else ""
    )
    given = config().cluster
    entry |= {"host": membership.node_name(config().home), "tenant": given.tenant}
    entry |= {"generated_key": "", "generated_login": ""}
    if known.get("secret_key", "") not in ("", given.secret_key) and not is_key_given:
        entry["generated_key"] = known["access_key"]
    if known.get("admin_password", "") not in ("", given.admin_password):
        entry["generated_login"] = digest(known["admin_password_hash"])
    if (former := valid_token(record)) and former != token:
        tokens.revoke(former, ACTOR)
    if entry != record:
        write(entry, ACTOR)


def write(entry: dict[str, str], actor: str) -> None:
    """Make this entry the current record."""
    audit.record(actor, _ACTION, _SUBJECT, tenant_id=None, **entry)


def digest(password_hash: str) -> str:
    """Recognizes a password's hash. It omits the salt, so it cannot be used to test guesses."""
    return hashlib.sha256(password_hash.encode()).hexdigest()


def last() -> dict[str, str]:
    """The current record, which is empty if no host has written one."""
    entry = Audit.objects.filter(action=_ACTION, subject=_SUBJECT).last()
    return entry.detail if entry else {}


def valid_token(entry: dict[str, str]) -> ApiToken | None:
    """The record's operator token, unless it is revoked or expired."""
    token = ApiToken.objects.filter(pk=entry["token_id"]).first() if entry.get("token_id") else None
    return token if token and tokens.is_valid(token) else None
