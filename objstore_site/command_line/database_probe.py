"""Decides between a home's embedded database and the one that DATABASE_URL names.

The store may have been moved to that server and left its embedded database behind. Starting from
the outdated one would lose objects.
"""

from __future__ import annotations

import psycopg

from objstore_core.base.config import Config
from objstore_core.base.db import conninfo
from objstore_core.base.errors import ConfigurationError
from objstore_site.system.complaint import Complaint

_IS_MIGRATED = "SELECT 1 FROM django_migrations WHERE app = 'storage_nodes' LIMIT 1"
_HAS_DRIVES = "SELECT 1 FROM drive LIMIT 1"


def holds_store(config: Config) -> bool:
    """Whether the configured database has a store's drives. Changes nothing in it."""
    try:
        with conninfo.connect(config.database, "objstore probe", autocommit=True) as connection:
            return all(connection.execute(one).fetchone() for one in (_IS_MIGRATED, _HAS_DRIVES))
    except psycopg.errors.UndefinedTable:
        return False
    except (psycopg.Error, ConfigurationError) as error:
        raise Complaint(
            f"{config.home} has an embedded database, but DATABASE_URL names another, which cannot"
            f" be checked ({' '.join(str(error).split())}). If it is an application's, set"
            " DATABASE_URL to an empty value for this store."
        ) from None
