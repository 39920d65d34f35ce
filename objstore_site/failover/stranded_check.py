"""Compares this host's standby with the primary, and prints the outcome. See `stranded.py`."""

from __future__ import annotations

import sys
from importlib import import_module

import psycopg

from objstore_core.base.config import config
from objstore_core.base.db import conninfo
from objstore_core.base.errors import StoreError
from objstore_site.embedded.postgres import USER
from objstore_site.failover import clones
from objstore_site.failover.site import Site
from objstore_site.home import membership
from storage_nodes.journal.checking.findings import JournalUnreachable, JournalUnusable

_FOUND = "This standby has changes that the primary lacks, so its data directory is kept."


def _compare(site: Site) -> str:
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
        try:
            if not changes.are_missing(standby, primary, site.name):
                return ""
            clones.keep_after_swap(site)
            changes.journal(standby, primary)
        except JournalUnreachable:
            raise
        except (
            JournalUnusable,
            psycopg.errors.DataCorrupted,
            psycopg.errors.IndexCorrupted,
        ) as why:
            clones.keep_after_swap(site)
            return f"This standby's data directory is kept, and cannot be merged: {why}"
    return f"{_FOUND} They are in the journal now, and the cluster merges them."


def main() -> None:
    """Exits with 1 if the comparison should be repeated."""
    membership.apply()
    import_module("objstore_site.processes.django_apps")
    site = Site.of(config())
    assert site is not None
    if not config().database.url:
        sys.exit("The standby is compared once this host has reached the primary.")
    try:
        sys.stdout.write(_compare(site))
    except (psycopg.Error, StoreError, JournalUnreachable, OSError) as error:
        sys.stdout.write(" ".join(str(error).split()))
        sys.exit(1)


if __name__ == "__main__":
    main()
