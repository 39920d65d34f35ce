"""Keeps a new store out of a database that another application uses."""

from __future__ import annotations

import re

from django.core.management.base import CommandError
from django.db.backends.base.base import BaseDatabaseWrapper

from objstore_core.base.config import config
from objstore_site.schema import recorded_sql

# Other applications have `auth_user` and `django_migrations` too, but not these.
_IS_A_STORE = (
    "SELECT to_regclass('retired_layout') IS NOT NULL AND to_regclass('drive') IS NOT NULL"
)
# An extension's tables, such as PostGIS's, may come with every new database.
_TABLES = """
SELECT c.oid::regclass::text FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition
  AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
  AND NOT EXISTS (
      SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e'
  )
ORDER BY 1
"""
_CREATED = re.compile(r'CREATE (?:UNLOGGED )?TABLE (?:IF NOT EXISTS )?"?(\w+)')


def refuse(connection: BaseDatabaseWrapper) -> None:
    """Raise CommandError unless the database is a store's, is unused, or was allowed."""
    if not config().database.allow_foreign_tables and (names := _find(connection)):
        raise CommandError(
            f"The database {connection.connection.info.dbname} holds tables of another application,"
            f" such as {', '.join(names[:3])}. Nothing was changed. Point DATABASE_URL at an empty"
            " database, unset it for the embedded one, or set"
            " OBJSTORE_DATABASE_ALLOW_FOREIGN_TABLES=true."
        )


def _find(connection: BaseDatabaseWrapper) -> list[str]:
    with connection.cursor() as cursor:
        cursor.execute(_IS_A_STORE)
        if cursor.fetchone() == (True,):
            return []
        cursor.execute(_TABLES)
        names = [name.strip('"') for (name,) in cursor.fetchall()]
        if "django_migrations" not in names:
            return names
        # `migrate APP` leaves a part of our tables. Another site's users would become our admins.
        own = {"django_migrations", *_CREATED.findall(recorded_sql.FILE.read_text())}
        if "auth_user" in names:
            cursor.execute("SELECT FROM auth_user LIMIT 1")
            if cursor.rowcount:
                own.remove("auth_user")
    return [name for name in names if name not in own]
