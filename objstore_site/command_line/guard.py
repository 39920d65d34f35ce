"""Refuses Django's destructive commands on a store that has data."""

from __future__ import annotations

from typing import Any

from django.apps import apps
from django.core.management.base import BaseCommand, CommandError
from django.db import connection

HARM = {
    "flush": "erase all metadata, and with it every object",
    "loaddata": "overwrite metadata without the store's checks",
    "remove_stale_contenttypes": "delete permissions that another release may need",
    "test": "create and drop databases on the store's server",
    "testserver": "create and drop databases on the store's server",
}
# Every bucket and credential belongs to a tenant, and every shard to a drive.
_ROOT_MODELS = ("tenants.Tenant", "storage_nodes.Drive")


def refuse_with_data(harm: str) -> None:
    """Raise `CommandError` unless the database is empty. Its schema may be of any release."""
    tables = connection.introspection.table_names()
    models = (apps.get_model(name) for name in _ROOT_MODELS)
    if any(one._meta.db_table in tables and one._base_manager.exists() for one in models):
        raise CommandError(
            f"Refused: this store has data, and {harm}. Nothing was changed. For an empty store,"
            " use a new home and database. For an earlier state, see `objstore help backup"
            " restore`."
        )


def guarded(name: str, command: type[BaseCommand]) -> type[BaseCommand]:
    """A subclass of one of the commands in `HARM` that runs only on an empty database."""

    def execute(self: BaseCommand, *args: Any, **options: Any) -> Any:
        refuse_with_data(f"`{name}` would {HARM[name]}")
        return command.execute(self, *args, **options)

    return type(command.__name__, (command,), {"execute": execute})
