"""Bringing the database's tables and functions up to this release."""

from __future__ import annotations

from contextlib import suppress

from django.core.management import call_command
from django.db import OperationalError, connection
from django.db.migrations.executor import MigrationExecutor

from objstore_core.jobs import partitions
from objstore_site.schema import functions, newer_release


def migrate() -> None:
    """Only where something is to be done: looking costs a tenth of trying."""
    executor = MigrationExecutor(connection)
    newer_release.refuse(connection.connection)
    is_behind = executor.migration_plan(executor.loader.graph.leaf_nodes())
    if is_behind or not functions.are_installed():
        call_command("migrate", interactive=False, verbosity=0, skip_checks=True)


def prepare_today() -> None:
    """Before the first row of today is written."""
    for table in partitions.BY_DAY:
        # In use, it is that of a store that runs, whose `partitions` job makes them.
        with suppress(OperationalError):
            partitions.prepare(table)
