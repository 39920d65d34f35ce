"""How many database connections a store opens."""

from objstore_core.base.config import Config

# Look-ups of configuration by the ORM, per gateway worker.
ORM_CONNECTIONS = 2
# A Celery child: its ORM connection, its lanes, its lease renewal.
WORKER_CONNECTIONS = 6
# Processes of the worker that only writes the journal: two, so that a snapshot is in nobody's way.
JOURNAL_WORKERS = 2
# Celery's parent (watchdog), dispatcher with its health loop, beat, an operator's commands.
OTHER_CONNECTIONS = 12


def connections_needed(config: Config, *, at_peak: bool = True) -> int:
    """How many connections the processes of this configuration open at most.

    The console and the job workers open an object store's connections only when they need them.
    """
    stores = config.s3.workers + (2 + config.jobs.workers if at_peak else 0)
    external = config.jobs.external_threads + WORKER_CONNECTIONS if at_peak else 0
    database = config.database
    per_gateway = (
        database.lookup_connections
        + database.commit_connections
        + database.waiting_connections
        + database.listing_connections
        + database.misc_connections
        + ORM_CONNECTIONS
    )
    return (
        stores * per_gateway
        + config.console.threads
        + (config.jobs.workers + JOURNAL_WORKERS) * WORKER_CONNECTIONS
        + external
        + OTHER_CONNECTIONS
    )
