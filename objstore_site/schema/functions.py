"""The SQL functions of the database: code that lives there, and is replaced with ours.

Tables are made by migrations, each once; what one has done is never changed, but by another. The
functions belong to the version that calls them: every file of an application's `sql/` holds nothing
else, and `manage.py migrate` runs all of them again. What migrations run once is in `sql/once/`.

A function whose parameters, columns or meaning change gets another name: gateways that have not
been restarted yet go on calling the one they know.
"""

from __future__ import annotations

from hashlib import sha256
from pathlib import Path

from django.apps import apps
from django.db import ProgrammingError, connection, transaction
from django.db.backends.utils import CursorWrapper

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.io import strict_paths
from objstore_core.base.version import VERSION
from storage_nodes.journal import registry, triggers

# Any number: whoever installs is alone in doing so.
_LOCK = 0x0B7EC7
# Releases up to 0.5.0 would install their own functions over these. Their start calls this function
# first, and their migration fails at replacing it, because they have another return type.
_REFUSE_OLDER_RELEASES = f"""
DROP FUNCTION IF EXISTS functions_version();
CREATE FUNCTION functions_version() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    RAISE feature_not_supported USING MESSAGE = 'The database belongs to objstore {VERSION}.'
        || ' Install that release, or restore a backup from before the upgrade.';
END
$$;
COMMENT ON FUNCTION functions_version IS '{VERSION}'
"""
# If someone has dropped that function, an older release may have installed its own since.
_DIGEST = """
SELECT functions_digest() FROM pg_proc
 WHERE oid = to_regproc('functions_version') AND prorettype = 'void'::regtype
"""


def install() -> None:
    """Make the database's functions and journal triggers those of this version."""
    with transaction.atomic(), connection.cursor() as cursor:
        be_alone(cursor)
        # They call one another, whatever the order.
        cursor.execute("SET LOCAL check_function_bodies = off")
        for file in _files():
            cursor.execute(file.read_text())
        with connection.wrap_database_errors:
            triggers.install(connection.connection)
        cursor.execute(
            "CREATE OR REPLACE FUNCTION functions_digest() RETURNS text LANGUAGE sql IMMUTABLE"
            f" AS $$ SELECT '{_version()}' $$"
        )
        cursor.execute(_REFUSE_OLDER_RELEASES)


def be_alone(cursor: CursorWrapper) -> None:
    """Until this transaction ends, nobody else prepares the database."""
    cursor.execute("SELECT pg_advisory_xact_lock(%s)", [_LOCK])


def are_installed() -> bool:
    """Whether the database has the functions of this very version."""
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.execute(_DIGEST)
            return bool(cursor.fetchone() == (_version(),))
    except ProgrammingError:
        return False


def are_installed_in(other: Connection) -> bool:
    """The same for a database that is not the configured one."""
    [(is_known,)] = other.execute("SELECT to_regproc('functions_digest') IS NOT NULL")
    return is_known and other.execute(_DIGEST).fetchone() == (_version(),)


def _files() -> list[Path]:
    folders = [Path(app.path) / "sql" for app in apps.get_app_configs()]
    return [file for folder in folders for file in sorted(strict_paths.glob(folder, "*.sql"))]


def _version() -> str:
    """A digest of all that `install` runs."""
    sources = [file.read_bytes() for file in [*_files(), Path(triggers.__file__)]]
    return sha256(b"\0".join([*sources, repr((VERSION, registry.TABLES)).encode()])).hexdigest()
