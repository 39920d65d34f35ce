"""Compares this host's standby with the primary, and prints the outcome. See `stranded.py`.

The argument is the number of drives to mark if it has changes of its own. With 0, those wait.
"""

from __future__ import annotations

import sys
from importlib import import_module

import psycopg

from objstore_core.base.config import config
from objstore_core.base.db import conninfo
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.errors import QuorumNotMet, StoreError
from objstore_site.embedded import wal
from objstore_site.embedded.postgres import USER
from objstore_site.failover import clones
from objstore_site.failover.site import Site
from objstore_site.home import membership
from storage_nodes.journal.checking.findings import JournalUnreachable, JournalUnusable

_FOUND = "This standby has changes that the primary lacks, so its data directory is kept."
_REPLAYED = "SELECT (pg_last_wal_replay_lsn() - '0/0')::bigint"
_FLUSHED = "SELECT (pg_current_wal_flush_lsn() - '0/0')::bigint"
# The same bytes of a segment in each timeline that has it, the latest first.
_WAL_BYTES = """
SELECT pg_read_binary_file('pg_wal/' || name, %s, %s, true) FROM pg_ls_waldir()
 WHERE substr(name, 9) = %s ORDER BY name DESC
"""
_PAGE_BYTES = 8192


def _has_other_wal(standby: Connection, primary: Connection) -> bool:
    """Timelines do not show it if the primary has lost WAL, and written over its positions."""
    [(end,)], [(flushed,)] = standby.execute(_REPLAYED), primary.execute(_FLUSHED)
    if end > flushed:
        return True
    start = (end - 1) // _PAGE_BYTES * _PAGE_BYTES
    high, low = divmod(start, 1 << 32)
    segment, offset = divmod(low, wal.SEGMENT_BYTES)
    page = (offset, end - start, f"{high:08X}{segment:08X}")
    own = standby.execute(_WAL_BYTES, page).fetchone()
    theirs = primary.execute(_WAL_BYTES, page).fetchall()
    return bool(theirs) and own not in theirs


def _compare(site: Site, marks: int) -> str:
    changes = import_module("objstore_site.recovery.stranded_changes")
    with (
        conninfo.connect(config().database, "objstore check", autocommit=True) as primary,
        psycopg.connect(
            host=str(site.postgres_sockets),
            port=membership.POSTGRES_PORT,
            user=USER,
            dbname="objstore",
            options="-c statement_timeout=0 -c timezone=UTC",
        ) as standby,
    ):
        standby.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
        primary.execute("SET statement_timeout = 0")
        was_primary = not site.standby_file.exists()
        try:
            difference = changes.compare(standby, primary, site.name, was_primary)
            if not difference.needs_merge:
                if was_primary or not _has_other_wal(standby, primary):
                    return ""
                clones.keep_after_swap(site)
                return "This standby has diverged, but has no changes to merge. It is cloned again."
            clones.keep_after_swap(site)
            if not marks:
                raise QuorumNotMet("It has changes of its own, which wait for the silent hosts.")
            changes.journal(standby, primary, difference.superseded, marks)
        except JournalUnreachable:
            raise
        except (
            JournalUnusable,
            psycopg.errors.DataCorrupted,
            psycopg.errors.IndexCorrupted,
        ) as why:
            clones.keep_after_swap(site)
            return f"This standby's data directory is kept, and cannot be merged: {why}"
    merges = "the cluster merges" if marks > 1 else "`objstore reconcile` merges"
    return f"{_FOUND} They are in the journal now, and {merges} them."


def main() -> None:
    """Exits with 1 if the comparison should be repeated."""
    membership.apply()
    import_module("objstore_site.processes.django_apps")
    site = Site.of(config())
    assert site is not None
    if not config().database.url:
        sys.exit("The standby is compared once this host has reached the primary.")
    try:
        sys.stdout.write(_compare(site, int(sys.argv[1])))
    except (psycopg.Error, StoreError, JournalUnreachable, OSError) as error:
        sys.stdout.write(" ".join(str(error).split()))
        sys.exit(1)


if __name__ == "__main__":
    main()
