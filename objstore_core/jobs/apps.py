"""The Django application `jobs`."""

from typing import Any

from django.apps import AppConfig
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.signals import connection_created

from objstore_core.base.db.conninfo import reapply_options


class JobsConfig(AppConfig):
    """Work owed."""

    name = "objstore_core.jobs"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        connection_created.connect(_reapply_options)


def _reapply_options(connection: BaseDatabaseWrapper, **_: Any) -> None:
    connection.connection.execute(*reapply_options(connection.connection.info.options))
