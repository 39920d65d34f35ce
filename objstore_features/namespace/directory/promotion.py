"""Moves the directory to this cell. An operator or the lease service decides that."""

from __future__ import annotations

import time
from typing import Any

from django.db import transaction

from objstore_core.base import namespace
from objstore_core.base.errors import InvalidRequest, OperationAborted
from objstore_core.tenants import audit
from objstore_features.namespace import locks, membership, rejoin
from objstore_features.namespace.directory import (
    feed,
    marks,
    propagation,
    replica,
    tables,
    terms,
    unsent,
)
from objstore_features.namespace.failover import confirmation
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.models import LogEntry, Namespace, SyncState
from objstore_features.namespace.transport import calls
from objstore_features.namespace.transport.calls import operation

_COPY_TIMEOUT_S = 120.0


def promote(
    actor: str, *, instead_of: Membership | None = None, at_least_term: int = 0
) -> dict[str, Any]:
    """A reachable directory hands over all its changes. Otherwise the newest copy is taken.

    A directory that has gone back in time promotes itself in this way, before anybody follows it.
    With `instead_of`, it gives way to a promotion that has happened since that membership.
    """
    with locks.held(replica.LOCK):
        here = membership.require()
        seen = terms.exchange_with(here, here.others)
        here = membership.require()
        if instead_of and terms.describe(instead_of) != terms.describe(here):
            raise OperationAborted("Another cell has been promoted meanwhile.")
        if here.is_directory and not here.is_rejoining:
            raise InvalidRequest(f"The cell {here.cell} already holds the directory.")
        term = max(at_least_term, 1 + max([here.term, *(one["term"] for one in seen.values())]))
        # A directory that is told of the new term stops, so its copy is final from then on.
        seen = calls.ask_all(here, list(seen), step_down, term=term, to=here.cell)
        copies = seen | {here.cell: terms.own_copy()}
        source, forked_at, own = _newest(here, copies), SyncState.objects.get().forked_at, []
        if source != here.cell:
            own = [] if forked_at is None else unsent.logged_after(forked_at)
            copy = calls.call(
                here, source, feed.read_identities.__name__, timeout_s=_COPY_TIMEOUT_S
            )
            replica.replace_identities(here, copy)
            replica.replace_names(here, source)
        _take_over(here, term, copies[source], own, actor)
        if instead_of is None and (here.is_directory or here.directory not in seen):
            # The operator has accepted that the silent cells may have changes which this one lacks.
            confirmation.override(here.unconfirmed - seen.keys(), actor)
    behind = propagation.propagate()
    time.sleep(2 * namespace.POLL_S)  # until every process sends its changes here
    return {
        "directory": here.cell,
        "former_directory": here.directory,
        "is_handed_over": here.directory in copies,
        "cells_behind": behind,
    }


def unheard_cells() -> list[str]:
    """The cells that do not answer, unless the directory can hand over all its changes."""
    here = membership.require()
    seen = terms.exchange_with(here, here.others)
    here = membership.require()
    if here.directory in seen or (here.is_directory and not here.is_rejoining):
        return []
    return [cell for cell in here.others if cell not in seen]


@operation
def step_down(term: int, to: str) -> dict[str, Any]:
    answer = terms.exchange_terms(term, to)
    if (answer["term"], answer["directory"]) != (term, to):
        raise OperationAborted(f"The cell {answer['directory']} has been promoted meanwhile.")
    return answer


def _newest(here: Membership, copies: dict[str, Any]) -> str:
    def order(cell: str) -> tuple[int, int, bool]:
        return terms.term_of(copies[cell]["origin"]), copies[cell]["position"], cell == here.cell

    return max(copies, key=order)


@transaction.atomic
def _take_over(
    here: Membership, term: int, copy: dict[str, Any], own: list[unsent.Change], actor: str
) -> None:
    """`own` are this cell's changes that the copy lacks."""
    tables.lock_state()
    if not Namespace.objects.filter(term=here.term, directory=here.directory).update(
        term=term, directory=here.cell
    ):
        raise OperationAborted("Another cell has been promoted meanwhile.")
    LogEntry.objects.all().delete()
    base = {"term": terms.term_of(copy["origin"]), "position": copy["position"]}
    SyncState.objects.update(origin="", position=0, pruned=0, base=base, forked_at=None)
    # Whoever promotes it without the other cells has accepted what it has.
    SyncState.objects.update(checked=marks.own()["history"])
    tables.advance_sequences()
    if here.is_rejoining:
        rejoin.finish()
    if own:
        tables.allow_changing_the_copy()  # every cell compares its whole copy with a new term's
        unsent.apply(here.cell, own, is_successor=True)
    audit.record(actor, "namespace.promote", here.cell, term=term, former=here.directory)
