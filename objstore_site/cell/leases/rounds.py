"""What a cell does under automatic failover: it renews its lease, and takes over from lost cells.

`objstore_features.namespace.failover.leases` has the rules. Each round is blocking.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from contextlib import suppress
from datetime import timedelta
from time import monotonic
from typing import Any, TypeVar

import aiohttp
from django.db.models import Q
from django.db.models.functions import Greatest, Now

from buckets.models import NamespaceEntry
from objstore_core.base.errors import StoreError
from objstore_core.base.io import bridge
from objstore_core.base.lease_service import LeaseService
from objstore_core.base.wording import counted
from objstore_core.django_helpers import statements
from objstore_features.namespace import membership, notices, reconcile, upkeep
from objstore_features.namespace.directory import own_address, promotion, terms
from objstore_features.namespace.failover import leases, plan, sightings
from objstore_features.namespace.membership import Membership
from objstore_features.namespace.models import AutoFailover, Lease
from objstore_features.namespace.transport import calls
from objstore_site.cell.leases.client import Client, View
from objstore_site.failover.etcd import EtcdError

T = TypeVar("T")

RENEW_EVERY_S, DECIDE_EVERY_S, PROBE_EVERY_S = 2.0, 1.0, 3.0
# Buckets that could not fail over are looked at again this often.
_RETRY_AFTER_S = 10.0
_ASKED_RECENTLY = timedelta(seconds=5)


class Rounds:
    def __init__(self, service: LeaseService, cell: str, session: aiohttp.ClientSession) -> None:
        self._service = service
        sites = sorted(service.members, key=lambda site: site != cell)
        addresses = [service.client_address(site) for site in sites]
        self._etcd = Client(session, addresses)
        self._sites = {site: Client(session, [service.client_address(site)]) for site in sites}
        self._retry_at: dict[str, float] = {}

    def renew_lease(self, here: Membership) -> None:
        """Without etcd, the promises of the other cells do as well."""
        if here.lease_service != self._service.id:
            return  # a renewal would tell the others that this cell still depends on it
        own_address.refuse_in_copy()
        asked_at = statements.one("SELECT clock_timestamp()")
        own, view = (here.term, here.directory), _ask(self._etcd.renew(here.cell, leases.TTL_S))
        # A cell that went back may take itself for the home of a bucket that has moved since.
        if not terms.check_history(here) or membership.require().is_rejoining:
            return
        held = set()
        if view is not None:
            held = {peer for peer in here.others if (here.cell, peer) not in view.fences}
            held |= {Lease.DIRECTORY} if here.is_directory and view.directory <= own else set()
            leases.extend(held, asked_at)
        if missing := [peer for peer in here.others if peer not in held]:
            asked_at = statements.one("SELECT clock_timestamp()")
            named = {"cell": here.cell, "lease_service": self._service.id}
            answers = calls.ask_all(here, missing, leases.promise, timeout_s=2.0, **named)
            held = {peer for peer, answer in answers.items() if answer}
            if here.is_directory and all(answers.get(peer) == list(own) for peer in here.others):
                held.add(Lease.DIRECTORY)
            leases.extend(held, asked_at)

    def probe_sites(self, here: Membership) -> None:
        """For status, and to begin once everything works."""

        async def probe() -> list[bool]:
            return await asyncio.gather(*(one.is_up() for one in self._sites.values()))

        up = [site for site, is_up in zip(self._sites, bridge.run(probe()), strict=True) if is_up]
        view = _ask(self._etcd.view()) if up else None
        without_lease = sorted(here.cells.keys() - view.leases) if view else []
        report = {"id": self._service.id, "up": up, "without_lease": without_lease}
        revision, renewals = (view.revision, view.renewals) if view else (None, {})
        sightings.save_report(here, report, revision, renewals)
        is_whole = view is not None and len(up) == len(self._sites) and not without_lease
        if is_whole and here.is_directory and not here.is_armed:
            AutoFailover.objects.filter(pk=self._service.id).update(is_armed=True)
            leases.follow_setting(membership.require())
            reconcile.announce_homes([])

    def take_over(self, here: Membership) -> None:
        is_in_use = here.is_armed and here.lease_service == self._service.id
        if not is_in_use or not terms.check_history(here):
            return
        own_address.refuse_in_copy()
        view = _ask(self._etcd.view())
        if view is not None:
            here = self._follow_directory(here, view)
        for peer in here.others:
            # The failure of one step must not hold up those for other cells.
            with suppress(StoreError, EtcdError):
                self._watch(membership.require(), peer, view)
        reconcile.follow_homes(here, [entry.name for entry in reconcile.unopened(here)])

    def _follow_directory(self, here: Membership, view: View) -> Membership:
        """The lease service and the cells agree on the highest term."""
        term, cell = view.directory
        if (term, cell) > (here.term, here.directory):
            if cell != here.cell:
                return terms.adopt(term, cell)
            self._promote(here, term)
        elif here.is_directory and (term, cell) != (here.term, here.cell):
            _ask(self._etcd.claim_directory(view, here.term, here.cell))
        return membership.require()

    def _watch(self, here: Membership, peer: str, view: View | None) -> None:
        row = Lease.objects.filter(peer=peer)
        standbys = NamespaceEntry.objects.filter(cell=peer, standby=here.cell)
        is_fenced = row.filter(fenced_at__isnull=False).exists()
        revision = view.fences.get((peer, here.cell)) if view else None
        has_lease = view is not None and peer in view.leases
        if is_fenced or revision:
            is_asking = row.filter(asked_at__gt=Now() - _ASKED_RECENTLY).exists()
            if (has_lease or is_asking) and self._lift_fence(here, peer, revision):
                return
        else:
            is_lost = not has_lease and not row.filter(promised_until__gt=Now()).exists()
            if not (is_lost and (peer == here.directory or standbys.exists())):
                return
        if view is None or here.cell not in view.leases:
            return
        self._fence(here, peer, is_in_etcd=bool(revision))
        if not leases.is_stopped(peer) or view.is_retired or peer not in sightings.seen_cells(here):
            return
        if peer == here.directory and not has_lease:
            term = max(here.term, view.directory[0]) + 1
            if bridge.run(self._etcd.claim_directory(view, term, here.cell, lost=peer)):
                self._promote(here, term)
        elif standbys.exists() and monotonic() >= self._retry_at.get(peer, 0):
            self._fail_over(here, peer)

    def _fence(self, here: Membership, peer: str, *, is_in_etcd: bool) -> None:
        leases.begin_fence(peer)
        row = Lease.objects.filter(peer=peer)
        if not is_in_etcd or row.filter(safe_at=None).exists():
            # A lease that it has now may be from before the fence.
            has_lease = peer in bridge.run(self._etcd.fence(peer, here.cell)).leases
            ends = Now() + timedelta(seconds=leases.TTL_S if has_lease else 0)
            row.filter(~Q(fenced_at=None)).update(safe_at=Greatest(ends, "promised_until"))

    def _lift_fence(self, here: Membership, peer: str, revision: int | None) -> bool:
        """Once that cell has closed every bucket that was taken from it."""
        with leases.fence_held(peer), suppress(StoreError):
            known = terms.describe(here) | terms.own_copy()
            if here.is_rejoining or not reconcile.is_in_step(here):
                return False
            if calls.call(here, peer, upkeep.catch_up_homes.__name__, timeout_s=10.0, **known):
                Lease.objects.filter(peer=peer).update(fenced_at=None, safe_at=None)
                if revision:
                    _ask(self._etcd.lift_fence(peer, here.cell, revision))
                return True
        return False

    def _promote(self, here: Membership, term: int) -> None:
        outcome = promotion.promote("system", instead_of=here, at_least_term=term)
        former = outcome["former_directory"]
        text = f"The directory moved here from {former}, which had lost its lease."
        notices.add(notices.Kind.FAILOVER, former, text, term)
        reconcile.follow_homes(membership.require())

    def _fail_over(self, here: Membership, peer: str) -> None:
        named = {"cell": peer, "actor": "system", "automatic_to": here.cell}
        outcome = calls.call_directory(here, plan.fail_over_buckets, 60.0, **named)
        self._retry_at[peer] = monotonic() + _RETRY_AFTER_S * bool(outcome["incomplete"])
        occasion = Lease.objects.get(peer=peer).fenced_at
        if count := outcome["buckets"]:
            text = (
                f"{counted(count, 'bucket')} failed over from {peer}, which had lost its lease."
                f" Writes of up to {outcome['max_lag_s']:.0f} s before may be missing until it"
                f" returns. Then run `objstore namespace failback {peer}`."
            )
            notices.add(notices.Kind.FAILOVER, peer, text, occasion)
            calls.call_directory(here, reconcile.announce_homes, 60.0, names=None)
        plan.report_incomplete(peer, outcome, occasion)


def _ask(request: Coroutine[Any, Any, T]) -> T | None:
    """None if the lease service does not answer."""
    try:
        return bridge.run(request)
    except EtcdError:
        return None
