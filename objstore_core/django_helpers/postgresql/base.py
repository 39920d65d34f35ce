"""Looks up the database's hosts for each new connection, and waits out a failover."""

from __future__ import annotations

import time
from typing import Any

import psycopg
from django.db.backends.postgresql import base, features

from objstore_core.base.config import config
from objstore_core.base.db import conninfo
from objstore_core.base.db.failover import RETRY_EVERY_S, Outage

_OUTAGE = Outage()


class DatabaseFeatures(features.DatabaseFeatures):
    # Django requires 15, but the stores of earlier releases may run on 14 and must still open.
    minimum_database_version = (14,)
    supports_nulls_distinct_unique_constraints = False


class DatabaseWrapper(base.DatabaseWrapper):
    features_class = DatabaseFeatures

    def get_new_connection(self, conn_params: dict[str, Any]) -> Any:
        settings = config().database
        while True:
            try:
                made = super().get_new_connection(conn_params | conninfo.current_hosts(settings))
            except psycopg.OperationalError:
                if not _OUTAGE.may_wait(settings.failover_wait_s):
                    raise
                time.sleep(RETRY_EVERY_S)
            else:
                _OUTAGE.end()
                return made
