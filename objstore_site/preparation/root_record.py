"""Keeps the names of a cluster's first credentials in the audit log, which outlasts any home.

A listed host that was wiped, or succeeds the first host, needs them to retire what it replaces.
"""

from __future__ import annotations

from pathlib import Path

from django.db import transaction

from objstore_core.base.io.files import replace_durably
from objstore_core.tenants import audit, tokens
from objstore_core.tenants.models import ApiToken, Audit
from objstore_site.preparation.first_credentials import ACTOR

_ACTION, _SUBJECT = "cluster.set_credentials", "credentials.json"
_NAMES = ("access_key", "given_access_key", "admin_user")


def restore(known: dict[str, str], sources_file: Path) -> dict[str, str]:
    """Complete the entries of `credentials.json`, and write the list of sources if it is lost."""
    last = _last()
    if last.get("identity_sources") and not sources_file.exists():
        replace_durably(sources_file, last["identity_sources"])
    recorded = {name: last[name] for name in _NAMES if name in last}
    if last and not _valid_token(last):
        recorded["api_token"] = ""
    return recorded | known


@transaction.atomic
def save(known: dict[str, str], sources_file: Path) -> None:
    """Record what this start has applied, without secrets, and revoke a token that it replaced."""
    last, token = _last(), tokens.find(known["api_token"])
    entry = {name: known[name] for name in _NAMES if name in known}
    entry["token_id"] = str(token.pk) if token else ""
    entry["identity_sources"] = sources_file.read_text() if sources_file.exists() else ""
    if (former := _valid_token(last)) and former != token:
        tokens.revoke(former, ACTOR)
    if entry != last:
        audit.record(ACTOR, _ACTION, _SUBJECT, tenant_id=None, **entry)


def _last() -> dict[str, str]:
    entry = Audit.objects.filter(action=_ACTION, subject=_SUBJECT).last()
    return entry.detail if entry else {}


def _valid_token(entry: dict[str, str]) -> ApiToken | None:
    token = ApiToken.objects.filter(pk=entry["token_id"]).first() if entry.get("token_id") else None
    return token if token and tokens.is_valid(token) else None
