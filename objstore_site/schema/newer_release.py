"""Refuses a database that a newer release has migrated, whose rules this one would undo."""

from __future__ import annotations

from pathlib import Path

from django.apps import apps

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io import strict_paths
from objstore_core.base.isolation import PACKAGES
from objstore_core.base.version import VERSION

_RELEASE = """
SELECT substring(obj_description(to_regproc('functions_version'), 'pg_proc') FROM '^[0-9.]*[0-9]'),
       to_regclass('django_migrations') IS NOT NULL
"""


def refuse(connection: Connection) -> None:
    """Raises `ConfigurationError`."""
    [(release, has_migrations)] = connection.execute(_RELEASE)
    if release and _numbers(release) > _numbers(VERSION):
        raise _refusal(f"objstore {release}")
    # A release may have no new migration, and a development version no new number.
    own = {one.label: one for one in apps.get_app_configs() if one.name.split(".")[0] in PACKAGES}
    applied = (
        connection.execute("SELECT app, name FROM django_migrations") if has_migrations else ()
    )
    for label, name in applied:
        if label in own and not any(
            strict_paths.glob(Path(own[label].path, "migrations"), f"{name}.py*")
        ):
            raise _refusal(f"it has the migration {label}.{name}")


def _numbers(release: str) -> list[int]:
    return [int(part) for part in release.split(".") if part.isdigit()]


def _refusal(evidence: str) -> ConfigurationError:
    return ConfigurationError(
        f"The database belongs to a newer release ({evidence}) than this one, {VERSION}, so nothing"
        " was changed. Install that release, or restore a backup from before the upgrade."
    )
