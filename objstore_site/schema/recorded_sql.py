"""Applies migrations from their recorded SQL, which `recording.py` writes.

Django spends seconds on deriving that SQL, between the statements. A new store would wait for it,
and during an upgrade so would every request for a table that an earlier statement has locked.
"""

from __future__ import annotations

import re
from functools import partial
from pathlib import Path

from django.apps import apps
from django.conf import settings
from django.contrib.auth.management import create_permissions
from django.core.management.sql import emit_post_migrate_signal, emit_pre_migrate_signal
from django.db import transaction
from django.db.migrations import Migration, RenameModel
from django.db.migrations.executor import MigrationExecutor

FILE = Path(__file__).with_name("migrations.sql")
HEADING = "-- migration "


def parse(script: str) -> dict[str, str]:
    """The SQL of each migration, by `APP.NAME`."""
    parts = re.split(f"^{HEADING}(.+)\n", script, flags=re.MULTILINE)
    return dict(zip(parts[1::2], parts[2::2], strict=True))


def apply(executor: MigrationExecutor, pending: list[Migration]) -> list[Migration]:
    """Apply those that do not need Django, and return them. Call it in a transaction."""
    recorded, connection = parse(FILE.read_text()), executor.connection
    chosen = _choose(executor, pending, recorded)
    if not chosen:
        return []
    is_new = not executor.loader.applied_migrations
    announce = partial(emit_post_migrate_signal, 0, False, connection.alias, apps=apps, plan=[])
    emit_pre_migrate_signal(0, False, connection.alias, apps=apps, plan=[])
    if not is_new:
        # Before any table is locked, which leaves nothing for Django's own signal handlers to do.
        for app in apps.get_app_configs():
            create_permissions(app, verbosity=0, using=connection.alias)
        transaction.on_commit(announce, using=connection.alias)
    recorder = executor.recorder
    recorder.ensure_schema()
    recorder.migration_qs.bulk_create(
        recorder.Migration(app=one.app_label, name=one.name) for one in chosen
    )
    with connection.cursor() as cursor:
        cursor.execute("".join(recorded[str(one)] for one in chosen))
    if is_new and chosen == pending:
        announce()
    return chosen


def _choose(
    executor: MigrationExecutor, pending: list[Migration], recorded: dict[str, str]
) -> list[Migration]:
    """A user's own app, or a newer release of a library, may have migrations without a record."""
    if str(settings.AUTH_USER_MODEL) != "auth.User":
        return []
    known = [one for one in pending if str(one) in recorded and not one.replaces]
    if executor.loader.applied_migrations:
        return pending if known == pending and all(map(_is_only_sql, pending)) else []
    # In an empty database, Python operations would find no rows to change.
    chosen: dict[tuple[str, str], Migration] = {}
    for one in known:
        key = (one.app_label, one.name)
        if all(parent.key in chosen for parent in executor.loader.graph.node_map[key].parents):
            chosen[key] = one
    return list(chosen.values())


def _is_only_sql(migration: Migration) -> bool:
    """Permissions and content types are rows that Django's Python code maintains."""
    return migration.app_label not in ("auth", "contenttypes") and all(
        step.reduces_to_sql and not isinstance(step, RenameModel) for step in migration.operations
    )
