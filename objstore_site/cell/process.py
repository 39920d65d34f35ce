"""`objstore serve cell`: waits until the store has joined a namespace, and then serves its port."""

from __future__ import annotations

import logging
import time
from importlib import import_module

import django
from django.db import Error as DatabaseError
from django.db import connections

from objstore_core.base import namespace
from objstore_core.base.config import Config
from objstore_site.processes import gateway

log = logging.getLogger(__name__)


def serve(config: Config) -> None:
    django.setup()
    # By name: models cannot be imported before Django's registry is filled.
    membership = import_module("objstore_features.namespace.membership")
    trust = import_module("objstore_features.namespace.transport.trust")
    while True:
        try:
            if (here := membership.load()) is not None:
                break
        except DatabaseError as error:
            log.warning("The database cannot be read", extra={"why": str(error)})
        finally:
            connections.close_all()  # workers are forked from this process
        time.sleep(namespace.UNJOINED_POLL_S)
    import_module("objstore_site.urls")
    host, workers = config.namespace.host or config.s3.host, config.namespace.workers
    application = "objstore_site.cell.application"
    import_module(application).app.tls = tls = trust.server_context(here)
    gateway.run(config, application, host, config.cell_port, workers, tls)
