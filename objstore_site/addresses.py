"""Addresses as those who connect want to read them: Django, the drivers."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from objstore_core.base.config import Database
from objstore_core.base.db import conninfo

_NO_SERVER = "postgresql:///objstore?host=/nonexistent"
# A process that freezes within a transaction holds up the journal for everybody. Commands and jobs
# may compute in between, on a busy machine for long: more patience than with the data path.
_ENDS_IDLE = {"idle_in_transaction_session_timeout": 60_000}
_DJANGO_NAMES = {
    "dbname": "NAME",
    "user": "USER",
    "password": "PASSWORD",
    "host": "HOST",
    "port": "PORT",
}


def django_database(database: Database) -> dict[str, Any]:
    """Django's `DATABASES` entry; without a URL, one that no server answers."""
    fixed = replace(database, url=database.url or _NO_SERVER, hosts_file=None)
    parts = conninfo.parameters(fixed, "objstore django", defaults=_ENDS_IDLE)
    entry: dict[str, Any] = {
        name: str(parts.pop(ours)) for ours, name in _DJANGO_NAMES.items() if ours in parts
    }
    return {
        "ENGINE": "objstore_core.django_helpers.postgresql",
        **entry,
        "CONN_MAX_AGE": None,
        "CONN_HEALTH_CHECKS": True,
        "OPTIONS": parts,
    }
