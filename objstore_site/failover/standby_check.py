"""Checks this host's standby, and prints any damage. It fails if it could not finish."""

from __future__ import annotations

import sys
from importlib import import_module

import psycopg

from objstore_core.base.config import config
from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import DatabaseDamaged
from objstore_core.base.errors import StoreError
from objstore_site.embedded.postgres import USER
from objstore_site.home import membership
from storage_nodes.journal.checking.findings import JournalUnreachable

# A statement ends with this process, because it could delay a promotion.
_OPTIONS = "-c statement_timeout=0 -c jit=off -c client_connection_check_interval=1s"


def main(sockets: str) -> None:
    """`sockets` is the standby's directory of them."""
    membership.apply()
    import_module("objstore_site.processes.django_apps")
    if not config().database.url:
        sys.exit("The standby is checked once this host has reached the primary.")
    standby = import_module("storage_nodes.journal.checking.standby")
    scrubbing = import_module("workers.handlers.integrity.scrub_metadata")

    def connect() -> Connection:
        return psycopg.connect(
            host=sockets,
            port=5432,
            user=USER,
            dbname="objstore",
            application_name="objstore check",
            options=_OPTIONS,
            autocommit=True,
        )

    try:
        scrubbing.scrub_standby(connect)
    except DatabaseDamaged as damage:
        sys.stdout.write(str(damage))
    except (psycopg.Error, StoreError, JournalUnreachable, standby.StandbyBehind) as error:
        sys.exit(f"The standby could not be checked: {error}")


if __name__ == "__main__":
    main(sys.argv[1])
