"""After downtime, finds out whether other cells have taken over this cell's buckets. Blocking.

Until a cell is confirmed, `routing` refuses requests for the buckets of which it has a copy.
"""

from __future__ import annotations

from collections.abc import Collection

from django.db.models.functions import Now

from objstore_core.base.errors import InvalidRequest
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from objstore_features.namespace import downtime, membership, reconcile
from objstore_features.namespace.directory import terms
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.models import Lease

EVERY_S = 0.5
_IS_RUNNING = "SELECT running_at > now() - make_interval(secs => %s) FROM namespace_state"
_CLEAR = f"""
UPDATE namespace_state s SET running_at = now(), unconfirmed = {downtime.UNCONFIRMED} - %s::text[]
"""


def confirm_cells(here: Membership) -> None:
    """A lease confirms a cell, as does its own answer or a directory that has confirmed it."""
    if here.is_armed:
        leased = Lease.objects.filter(peer__in=here.unconfirmed, valid_until__gt=Now())
        _clear([lease.peer for lease in leased])
    _ask(here)


def confirm(cell: str, actor: str) -> int:
    """An operator's decision to stop waiting for a cell. Returns how many buckets waited."""
    here = membership.require()
    if here.find(cell).name not in here.unconfirmed:
        raise InvalidRequest(f"This cell is not waiting for {cell}.")
    if not statements.one(_IS_RUNNING, downtime.MAX_GAP_S):
        raise InvalidRequest("Start this cell first, because a start undoes the confirmation.")
    count = waiting_buckets(here).get(cell, 0)
    if differing := _ask(here) & {cell, here.directory}:
        raise InvalidRequest(
            f"The cell {min(differing)} answers, and its copy of the directory differs from this"
            " one. Make sure that this cell's port runs. If the directory is lost, run"
            " `objstore namespace promote`."
        )
    override([cell], actor)
    return count


def override(cells: Collection[str], actor: str) -> None:
    for cell in sorted(cells):
        audit.record(actor, "namespace.confirm", cell)
    _clear(cells)


def waiting_buckets(here: Membership) -> dict[str, int]:
    """How many buckets wait for each cell."""
    if not here.unconfirmed:
        return {}
    return dict(statements.rows(downtime.COUNTS, list(here.unconfirmed)))


def _ask(here: Membership) -> set[str]:
    """Confirm what the answers allow. Returns the cells whose copies may be newer."""
    answers = terms.exchange_with(here, sorted({*here.unconfirmed, here.directory} - {here.cell}))
    here, own = membership.require(), terms.own_copy()
    confirmed = {
        cell
        for cell, theirs in answers.items()
        if theirs["origin"] == own["origin"] != "" and theirs["position"] <= own["position"]
    }
    if here.directory in confirmed:
        # A directory of 0.4.0 does not say whom it has confirmed.
        confirmed |= here.unconfirmed - {*answers[here.directory].get("unconfirmed", here.cells)}
    _clear(confirmed & here.unconfirmed)
    return answers.keys() - confirmed


def _clear(cells: Collection[str]) -> None:
    if cells:
        reconcile.follow_homes(membership.require())
        statements.changed(_CLEAR, list(cells))
