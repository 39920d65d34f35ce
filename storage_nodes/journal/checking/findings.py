"""What a check can find, and its record in `metadata_check`."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import psycopg

from objstore_core.base import notices
from objstore_core.base.config import config
from objstore_core.base.db import conninfo
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import DatabaseDamaged, WrongAnswers, is_damage
from storage_nodes.journal.access_tables import IDENTITIES

log = logging.getLogger(__name__)

# A request takes a missing row of these tables for an answer.
ANSWERING = {
    *IDENTITIES, "tenant", "bucket", "bucket_document", "version", "iam_session", "django_session",
}  # fmt: skip
_RECORD = """
INSERT INTO metadata_check AS known (damage, is_wrong, origin, checked)
VALUES (%s, %s, journal_origin(), now())
    ON CONFLICT (single) DO UPDATE
   SET damage = excluded.damage, origin = excluded.origin, checked = excluded.checked,
       is_wrong = excluded.is_wrong OR known.is_wrong AND known.origin = excluded.origin
"""
_RECORDED = """
SELECT damage, is_wrong FROM metadata_check WHERE damage <> '' AND origin = journal_origin()
"""


class JournalUnusable(Exception):
    """The journal cannot say what the database should hold, and needs a new snapshot."""


class JournalUnreachable(JournalUnusable):
    """The missing part of the journal may be on a drive that does not answer."""


def lost_rows(table: str, what: str) -> DatabaseDamaged:
    """The finding for a table whose rows are wrong, although they can be read."""
    kind = WrongAnswers if table in ANSWERING else DatabaseDamaged
    return kind(f"The table {table} {what}.")


@contextmanager
def recording() -> Iterator[None]:
    """Record any damage that the block meets, and raise it as `DatabaseDamaged`."""
    try:
        try:
            yield
        except psycopg.Error as error:
            message = error.diag.message_primary or " ".join(str(error).split())
            if not is_damage(error.sqlstate or "", message):
                raise
            raise DatabaseDamaged(f"PostgreSQL reports: {message}.") from error
    except DatabaseDamaged as damage:
        record(damage)
        raise


def record(damage: DatabaseDamaged) -> None:
    """Hold collection, and tell this host's runner, even if the database takes no writes."""
    log.error("The database is damaged", extra={"why": str(damage)})
    with (
        suppress(psycopg.Error),
        conninfo.connect(config().database, "objstore check") as connection,
    ):
        connection.execute(_RECORD, (str(damage), isinstance(damage, WrongAnswers)))
    notices.signal_damage(config().home)


def raise_recorded(connection: Connection) -> None:
    """Raises `DatabaseDamaged` if a check has found damage in this server's files."""
    with suppress(psycopg.Error):  # the table may be damaged, or not created yet
        [(has_table,)] = connection.execute("SELECT to_regclass('metadata_check') IS NOT NULL")
        for damage, is_wrong in connection.execute(_RECORDED) if has_table else ():
            raise WrongAnswers(damage) if is_wrong else DatabaseDamaged(damage)
