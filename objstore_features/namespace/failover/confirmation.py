"""After downtime, finds out whether other cells have taken over this cell's buckets. Blocking.

Until a cell is confirmed, `routing` refuses requests for the buckets whose standby it holds.
"""

from __future__ import annotations

from collections.abc import Collection

from django.db.models import Count
from django.db.models.functions import Now

from buckets.models import NamespaceEntry
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from objstore_features.namespace import membership, reconcile
from objstore_features.namespace.directory import terms
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.models import Lease

EVERY_S = 0.5
_CLEAR = "UPDATE namespace_state SET unconfirmed = unconfirmed - %s::text[]"


def confirm_cells(here: Membership) -> None:
    """A lease confirms a cell, as does its own answer or a directory that has confirmed it."""
    if here.is_armed:
        leased = Lease.objects.filter(peer__in=here.unconfirmed, valid_until__gt=Now())
        _clear([lease.peer for lease in leased])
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


def override(cells: Collection[str], actor: str) -> None:
    """An operator has decided to carry on without these cells."""
    for cell in sorted(cells):
        audit.record(actor, "namespace.confirm", cell)
    _clear(cells)


def waiting_buckets(here: Membership) -> dict[str, int]:
    """How many buckets wait for each cell."""
    entries = NamespaceEntry.objects.filter(cell=here.cell, standby__in=here.unconfirmed)
    return dict(entries.values_list("standby").annotate(count=Count("*")).order_by("standby"))


def _clear(cells: Collection[str]) -> None:
    if cells:
        reconcile.close_replaced(membership.require())
        statements.changed(_CLEAR, list(cells))
