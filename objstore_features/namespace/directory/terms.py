"""Which cell holds the directory. Each promotion starts a new term, and the highest term wins."""

from __future__ import annotations

import logging
from typing import Any

from django.db import transaction

from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from objstore_features.namespace import membership
from objstore_features.namespace.directory import marks, tables
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.models import Namespace, SyncState
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

log = logging.getLogger("objstore_namespace.directory.terms")

_TIMEOUT_S = 5.0
_OWN_COPY = """
SELECT CASE WHEN n.directory = n.cell THEN namespace_origin() ELSE s.origin END,
       coalesce(s.forked_at, s.position)
  FROM namespace n, namespace_state s
"""
_RECORD_ORIGIN = """
UPDATE namespace_state SET origin = namespace_origin(), synced = now()
 WHERE EXISTS (SELECT FROM namespace WHERE directory = cell)
"""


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
            # The log stays until the next directory has been given what it lacks of it.
            record_origin()
            Namespace.objects.update(term=term, directory=directory)
            audit.record("system", "namespace.directory", directory, term=term)
            log.warning("The directory has moved", extra={"cell": directory, "term": term})
    return membership.require()


@operation
def exchange_terms(term: int, directory: str) -> dict[str, Any]:
    """Also says how far this cell's copy goes, and what it last heard of each cell."""
    here = adopt(term, directory)
    heard = {"marks": marks.last_seen(), "unconfirmed": sorted(here.unconfirmed)}
    return describe(here) | own_copy() | heard | {"history": marks.own()["history"]}


def own_copy() -> dict[str, Any]:
    """The origin and position of this cell's copy, up to where it agrees with the others'."""
    [(origin, position)] = statements.rows(_OWN_COPY)
    return {"origin": origin, "position": position}


def term_of(origin: str) -> int:
    """0 for a copy that is being replaced."""
    return int(origin.partition("/")[0] or 0)


def exchange_with(here: Membership, cells: list[str]) -> dict[str, Any]:
    """Learn of a newer term, or that this cell has gone back. Returns the cells' answers."""
    answers = calls.ask_all(here, cells, exchange_terms, timeout_s=_TIMEOUT_S, **describe(here))
    for answer in answers.values():
        marks.compare(answer.get("marks", {}).get(here.cell, ()))
        adopt(answer["term"], answer["directory"])
    return answers


def check_history(here: Membership) -> bool:
    """Once after each start of the database, ask whether it went back. False if nobody answers."""
    history = marks.own()["history"]
    if SyncState.objects.filter(checked=history).exists():
        return True
    if here.others and not exchange_with(here, here.others):
        return False
    SyncState.objects.update(checked=history)
    return True


@transaction.atomic
def record_origin() -> bool:
    """Mark this cell's copy as that of the current term, unless it no longer holds the directory.

    A copy that is marked with the successor's term would not hand in its last changes.
    """
    tables.lock_state()
    return bool(statements.changed(_RECORD_ORIGIN))
