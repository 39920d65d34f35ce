"""Moves the directory to this cell. An operator decides that; there is no election."""

from __future__ import annotations

import time
from typing import Any

from django.db import transaction

from objstore_core.base import namespace
from objstore_core.base.errors import InvalidRequest, OperationAborted
from objstore_core.base.io import bridge
from objstore_core.tenants import audit
from objstore_features.namespace import locks, membership
from objstore_features.namespace.directory import feed, propagation, replica, tables, terms
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.models import LogEntry, Namespace, SyncState
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

_COPY_TIMEOUT_S = 120.0


def promote(actor: str) -> dict[str, Any]:
    """A reachable directory hands over all its changes. Otherwise the newest copy is taken."""
    with locks.held(replica.LOCK):
        here = membership.require()
        if here.is_directory:
            raise InvalidRequest(f"The cell {here.cell} already holds the directory.")
        exchange = terms.exchange_terms.__name__
        seen = bridge.run(calls.call_all(here, here.others, exchange, **terms.describe(here)))
        term = 1 + max([here.term, *(answer["term"] for answer in seen.values())])
        # A directory that is told of the new term stops, so its copy is final from then on.
        seen = bridge.run(
            calls.call_all(here, list(seen), step_down.__name__, term=term, to=here.cell)
        )
        source = _newest(here, seen)
        if source != here.cell:
            copy = calls.call(
                here, source, feed.read_identities.__name__, timeout_s=_COPY_TIMEOUT_S
            )
            replica.replace_identities(here, copy)
            replica.replace_names(here, source)
        _take_over(here, term, actor)
    behind = propagation.propagate()
    time.sleep(2 * namespace.POLL_S)  # until every process sends its changes here
    return {
        "directory": here.cell,
        "former_directory": here.directory,
        "is_handed_over": here.directory in seen,
        "cells_behind": behind,
    }


@operation
def step_down(term: int, to: str) -> dict[str, Any]:
    answer = terms.exchange_terms(term, to)
    if (answer["term"], answer["directory"]) != (term, to):
        raise OperationAborted(f"The cell {answer['directory']} has been promoted meanwhile.")
    return answer


def _newest(here: Membership, seen: dict[str, Any]) -> str:
    state = SyncState.objects.get()
    copies: dict[str, Any] = seen | {
        here.cell: {"origin": state.origin, "position": state.position}
    }

    def order(cell: str) -> tuple[int, bool, int, bool]:
        term, _, rest = copies[cell]["origin"].partition("/")
        is_author = rest.startswith(f"{cell}/")
        return int(term or 0), is_author, copies[cell]["position"], cell == here.cell

    return max(copies, key=order)


@transaction.atomic
def _take_over(here: Membership, term: int, actor: str) -> None:
    tables.lock_state()
    if not Namespace.objects.filter(term=here.term, directory=here.directory).update(
        term=term, directory=here.cell
    ):
        raise OperationAborted("Another cell has been promoted meanwhile.")
    LogEntry.objects.all().delete()
    SyncState.objects.update(origin="", position=0, pruned=0)
    tables.advance_sequences()
    audit.record(actor, "namespace.promote", here.cell, term=term, former=here.directory)
