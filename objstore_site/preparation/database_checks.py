"""The checks of a start. A small store is checked whole, and a large one after it has started."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import psycopg

from objstore_core.base import notices
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import DatabaseDamaged, is_suspicious
from objstore_core.base.io import strict_paths
from objstore_site.embedded import default_databases, postgres_failure
from objstore_site.home.directory import Home
from objstore_site.schema import newer_release
from objstore_site.startup.facts import Facts, Server
from storage_nodes.journal.checking import database, findings, pages
from storage_nodes.journal.checking.sources import Directories
from storage_nodes.journal.rebuild.directories import opened

SMALL_DATABASE_BYTES = 100 << 20
# In a large database, this still covers the catalog and, as a rule, identities and policies.
SMALL_TABLE_BYTES = 2 << 20


def check_pages(facts: Facts, say: Callable[[str], None]) -> Facts:
    """Needs no particular schema, so that no migration runs on a damaged database."""
    signal = Home(facts.home.path).run / notices.DAMAGE_FILE
    with _reported(facts, say), findings.recording(), _connect(facts) as connection:
        with suppress(psycopg.Error):  # its damage is for that release to repair
            newer_release.refuse(connection)
        if facts.can_replace_database:
            findings.raise_recorded(connection)
        is_whole = strict_paths.exists(signal) or _is_small(connection)
        limit = None if is_whole else SMALL_TABLE_BYTES
        for line in (repairs := pages.verify(connection, max_table_bytes=limit)):
            say(line)
        if facts.can_replace_database:
            log = Home(facts.home.path).logs / "postgresql.log"
            default_databases.raise_known_damage(connection, log if facts.home.is_running else None)
        database.report_repairs(connection, repairs)
        if facts.home.is_running and (repairs or strict_paths.exists(signal)):
            # Writes may have trusted the index, and only the journal reveals an outdated row.
            connection.execute("SELECT metadata_suspect()")
        signal.unlink(missing_ok=True)
        return facts.with_database(has_intact_pages=is_whole)
    return facts


def check_rows(facts: Facts, say: Callable[[str], None]) -> None:
    """Compare the migrated database with the journal, if all its pages were checked."""
    if not facts.database.has_intact_pages:
        return
    with _reported(facts, say), opened(facts.present) as directories:
        for line in database.check(Directories(directories), with_pages=False).repairs:
            say(line)
        database.queue_scrub_for_bad_copies(Directories(directories))


def _is_small(connection: Connection) -> bool:
    try:
        [(size_bytes,)] = connection.execute("SELECT pg_database_size(current_database())")
    except psycopg.Error:
        return True  # the check finds out why
    return bool(size_bytes <= SMALL_DATABASE_BYTES)


def _connect(facts: Facts) -> Connection:
    log = Home(facts.home.path).logs / "postgresql.log"
    offset = log.stat().st_size if strict_paths.exists(log) else 0
    try:
        return database.connect()
    except psycopg.Error as error:
        sqlstate = error.sqlstate or postgres_failure.logged_sqlstate(log, offset)
        if facts.database.server is Server.EMBEDDED and is_suspicious(sqlstate, str(error)):
            raise DatabaseDamaged(" ".join(str(error).split())) from error
        raise


@contextmanager
def _reported(facts: Facts, say: Callable[[str], None]) -> Iterator[None]:
    """Only damage that this start can repair changes its course."""
    try:
        yield
    except DatabaseDamaged as damage:
        if facts.can_replace_database:
            raise
        say(f"The database is damaged. {damage} `objstore status` says what to do.")
    except (psycopg.Error, OSError) as error:
        say(f"The database could not be checked: {' '.join(str(error).split())}")
