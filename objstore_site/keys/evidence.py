"""Checks a version of a key file against the database, which is independent of all its copies."""

from __future__ import annotations

from django.contrib.auth.models import User
from django.db import DatabaseError

from objstore_core.base import crypto, key_files
from objstore_core.base.config import config
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io.damaged_files import json_object
from objstore_core.base.key_files import KeyFile, Kind
from objstore_core.django_helpers.sealed_columns import sealed_column
from objstore_core.tenants import tokens
from objstore_core.tenants.models import AccessKey
from objstore_site.keys.arbitration import CREDENTIALS, KINDS
from storage_nodes.models import Node


def from_database(name: str, text: str) -> dict[str, bool]:
    """See `arbitration.Evidence`. A database that is new, lost or damaged gives no verdict."""
    try:
        if name == CREDENTIALS:
            return _of_credentials(text)
        if name not in KINDS:
            return {}
        keys = key_files.parse(KINDS[name], text)
        return _of_master_key(keys) if KINDS[name] is Kind.MASTER else _of_node_key(keys)
    except DatabaseError, ConfigurationError:
        return {}


def _of_master_key(keys: KeyFile) -> dict[str, bool]:
    oldest = AccessKey.objects.order_by("created").values_list("id", flat=True).first()
    return {"secrets": _secret_of(oldest, keys) is not None} if oldest else {}


def _of_node_key(keys: KeyFile) -> dict[str, bool]:
    known = set(Node.objects.exclude(key_fingerprint="").values_list("key_fingerprint", flat=True))
    return {"nodes": not known.isdisjoint(keys.fingerprints)} if known else {}


def _of_credentials(text: str) -> dict[str, bool]:
    stored, verdicts = json_object(text), {}
    if access_key := stored.get("access_key"):
        keys = key_files.read(Kind.MASTER, config().crypto.master_key_file)
        expected = str(stored.get("secret_key")).encode()
        verdicts["root key"] = _secret_of(str(access_key), keys) == expected
    if token := stored.get("api_token"):
        verdicts["token"] = tokens.find(str(token)) is not None
    if hashed := stored.get("admin_password_hash"):
        name = stored.get("admin_user") or "admin"
        verdicts["admin"] = User.objects.filter(username=name, password=hashed).exists()
    return verdicts


def _secret_of(access_key: str, keys: KeyFile) -> bytes | None:
    sealed = AccessKey.objects.filter(pk=access_key).values_list("secret", flat=True).first()
    purpose = sealed_column(AccessKey, "secret").purpose.format(access_key)
    return crypto.open_with(keys, bytes(sealed or b""), purpose)
