"""Addresses as those who connect want to read them: Django, the drivers."""

from __future__ import annotations

from typing import Any

from psycopg import ProgrammingError, conninfo

from core.config import Database
from core.conninfo import PRIMARY, SILENCE
from core.errors import ConfigurationError

_NO_SERVER = "postgresql:///objstore?host=/nonexistent"
# A process that freezes within a transaction holds up the journal for everybody. Commands and jobs
# may compute in between, on a busy machine for long: more patience than with the data path.
_ENDS_IDLE = "-c idle_in_transaction_session_timeout=60000"
_DJANGO_NAMES = {
    "dbname": "NAME",
    "user": "USER",
    "password": "PASSWORD",
    "host": "HOST",
    "port": "PORT",
}


def django_database(database: Database) -> dict[str, Any]:
    """Django's `DATABASES` entry; without a URL, one that no server answers."""
    try:
        parts = conninfo.conninfo_to_dict(database.url or _NO_SERVER)
    except ProgrammingError as why:
        raise ConfigurationError(f"DATABASE_URL cannot be read: {why}") from why
    entry: dict[str, Any] = {
        name: str(parts.pop(ours)) for ours, name in _DJANGO_NAMES.items() if ours in parts
    }
    parts["options"] = f"{_ENDS_IDLE} {parts.get('options') or ''}".strip()
    return {
        "ENGINE": "django.db.backends.postgresql",
        **entry,
        "CONN_MAX_AGE": None,
        "CONN_HEALTH_CHECKS": True,
        "OPTIONS": {
            "connect_timeout": int(database.connect_timeout_s) or 1,
            "target_session_attrs": PRIMARY,
            **SILENCE,
            **parts,
        },
    }
