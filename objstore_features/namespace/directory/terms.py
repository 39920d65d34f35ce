"""Which cell holds the directory. Each promotion starts a new term, and the highest term wins."""

from __future__ import annotations

import logging
from typing import Any

from django.db import transaction

from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from objstore_features.namespace import membership
from objstore_features.namespace.directory import tables
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.models import LogEntry, Namespace, SyncState
from objstore_features.namespace.transport.calls import operation

log = logging.getLogger("objstore_namespace.directory.terms")


def describe(here: Membership) -> dict[str, Any]:
    return {"term": here.term, "directory": here.directory}


def adopt(term: int, directory: str) -> Membership:
    """Follow a newer term. A former directory refuses changes from this moment on."""
    here = membership.require()
    # This cell becomes the directory only by finishing its own promotion.
    if (term, directory) <= (here.term, here.directory) or directory == here.cell:
        return here
    with transaction.atomic():
        tables.lock_state()
        row = Namespace.objects.get()
        if (term, directory) > (row.term, row.directory):
            if row.directory == row.cell:
                _step_down()
            Namespace.objects.update(term=term, directory=directory)
            audit.record("system", "namespace.directory", directory, term=term)
            log.warning("The directory has moved", extra={"cell": directory, "term": term})
    return membership.require()


@operation
def exchange_terms(term: int, directory: str) -> dict[str, Any]:
    """Also says how far this cell's copy goes."""
    here = adopt(term, directory)
    state = SyncState.objects.get()
    return describe(here) | {"origin": state.origin, "position": state.position}


def _step_down() -> None:
    statements.changed("UPDATE namespace_state SET origin = namespace_origin(), synced = now()")
    LogEntry.objects.all().delete()
