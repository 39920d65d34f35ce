"""`manage.py migrate`: Django's own, wholly or not at all; then the database's functions.

Django notes a migration that has deferred SQL in a transaction after the one that made its tables;
a crash between the two leaves tables that no later run can make again.

Gateways go on working meanwhile: whoever waits for a table holds up everybody behind it, so nothing
is waited for longer than `_LOCK_TIMEOUT`, but tried again.
"""

from __future__ import annotations

import time
from typing import Any

from django.core.management.base import CommandError, CommandParser
from django.core.management.commands import migrate
from django.db import OperationalError, connections, transaction
from django.db.migrations.exceptions import AmbiguityError
from django.db.migrations.executor import MigrationExecutor
from psycopg.errors import DeadlockDetected, LockNotAvailable

from objects.maintenance import indexes
from objstore_core.django_helpers.commands import StoreCommand
from objstore_site.command_line.guard import refuse_with_data
from objstore_site.schema import foreign_tables, functions, newer_release, recorded_sql

_LOCK_TIMEOUT = "SET LOCAL lock_timeout = '2s'"
_ATTEMPTS = 30
_AGAIN_AFTER_S = 2.0
_NEED_DJANGO = (
    "app_label", "check_unapplied", "fake", "fake_initial", "plan", "prune", "run_syncdb",
)  # fmt: skip
_HELP = {
    "app_label": "Migrate only this application; default: all.",
    "migration_name": "Stop after this migration. A store with data cannot go backward.",
    "plan": "List the pending migrations without applying them.",
    "check_unapplied": "Only check: exit with status 1 if migrations are pending.",
}


class Command(StoreCommand, migrate.Command):
    """All migrations in one transaction: none of ours may be non-atomic."""

    help = "Update the database's schema and functions. `objstore run` does this at every start."
    hidden_options = StoreCommand.hidden_options | {
        "--database",
        "--fake",
        "--fake-initial",
        "--noinput",
        "--prune",
        "--run-syncdb",
    }

    def add_arguments(self, parser: CommandParser) -> None:
        super().add_arguments(parser)
        for action in parser._actions:
            action.help = _HELP.get(action.dest, action.help)

    def handle(self, *args: Any, **options: Any) -> None:
        for _ in range(_ATTEMPTS):
            try:
                self._migrate(*args, **options)
                return
            except OperationalError as why:
                if not isinstance(why.__cause__, LockNotAvailable | DeadlockDetected):
                    raise
            time.sleep(_AGAIN_AFTER_S)
        raise CommandError(
            "Could not lock a table. Retry when long transactions and backups have finished."
        )

    def _migrate(self, *args: Any, **options: Any) -> None:
        only_looks = options["plan"] or options["check_unapplied"]
        with transaction.atomic(using=options["database"]):
            with connections[options["database"]].cursor() as cursor:
                functions.be_alone(cursor)
                cursor.execute(_LOCK_TIMEOUT)
            if options["prune"] or not only_looks:
                foreign_tables.refuse(connections[options["database"]])
                newer_release.refuse(connections[options["database"]].connection)
            if harm := _harm(options, only_looks):
                refuse_with_data(harm)
            if not self._apply_recorded_sql(options):
                super().handle(*args, **options)
            if options["app_label"] is None and not only_looks:
                functions.install()
                indexes.ensure()

    def _apply_recorded_sql(self, options: dict[str, Any]) -> bool:
        """Whether that has left nothing for Django to do."""
        if any(options[name] for name in _NEED_DJANGO):
            return False
        executor = MigrationExecutor(connections[options["database"]])
        executor.loader.check_consistent_history(executor.connection)
        pending = [one for one, _ in executor.migration_plan(executor.loader.graph.leaf_nodes())]
        applied = recorded_sql.apply(executor, pending)
        if options["verbosity"]:
            for migration in applied:
                self.stdout.write(f"  Applying {migration}... OK")
        return bool(applied) and applied == pending


def _harm(options: dict[str, Any], only_looks: bool) -> str:
    """What these options would destroy; empty for a forward migration."""
    # Django prunes even with --plan or --check.
    if options["prune"]:
        return "`migrate --prune` would delete records of applied migrations"
    if only_looks:
        return ""
    if options["fake"] or options["fake_initial"]:
        return "a fake migration would make the schema differ from its record"
    if options["migration_name"] and _goes_backward(options):
        return "a backward migration would drop tables or columns"
    return ""


def _goes_backward(options: dict[str, Any]) -> bool:
    app, prefix = options["app_label"], options["migration_name"]
    executor = MigrationExecutor(connections[options["database"]])
    try:
        name = (
            None if prefix == "zero" else executor.loader.get_migration_by_prefix(app, prefix).name
        )
    except AmbiguityError, KeyError:
        return False  # Django reports the name, and changes nothing.
    return any(is_backward for _, is_backward in executor.migration_plan([(app, name)]))
