"""`manage.py migrate`: Django's own, wholly or not at all; then the database's functions.

Django notes a migration that has deferred SQL in a transaction after the one that made its tables;
a crash between the two leaves tables that no later run can make again.

Gateways go on working meanwhile: whoever waits for a table holds up everybody behind it, so nothing
is waited for longer than `_LOCK_TIMEOUT`, but tried again.
"""

from __future__ import annotations

import time
from typing import Any

from django.core.management.base import CommandError
from django.core.management.commands import migrate
from django.db import OperationalError, connections, transaction
from psycopg.errors import DeadlockDetected, LockNotAvailable

from objects.maintenance import indexes
from objstore_site import functions

_LOCK_TIMEOUT = "SET LOCAL lock_timeout = '2s'"
_ATTEMPTS = 30
_AGAIN_AFTER_S = 2.0


class Command(migrate.Command):
    """All migrations in one transaction: none of ours may be non-atomic."""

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
            super().handle(*args, **options)
            if options["app_label"] is None and not only_looks:
                functions.install()
                indexes.ensure()
