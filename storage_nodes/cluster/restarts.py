"""Tells every gateway beforehand that a host's nodes are about to stop."""

from __future__ import annotations

from collections.abc import Collection
from datetime import timedelta

from django.db import transaction
from django.db.models.functions import Now

from objstore_core.base.errors import InvalidRequest
from objstore_core.django_helpers import statements
from objstore_core.tenants import audit
from storage_nodes.models import Drive, Node

# After this long, a node that was not restarted after all is used again.
NOTICE = timedelta(minutes=5)


@transaction.atomic
def announce(names: Collection[str], *, actor: str) -> None:
    """Count these nodes as down until they register again, although they still answer."""
    statements.rows("SELECT pg_advisory_xact_lock(hashtext('objstore restart'))")
    serving = Drive.objects.filter(state__in=[Drive.State.ACTIVE, Drive.State.DRAINING])
    others = Node.objects.filter(drive__in=serving).exclude(name__in=names).distinct()
    if down := sorted(node.name for node in others if node.state == Node.State.DOWN):
        raise InvalidRequest(
            f"Wait until {', '.join(down)} is up again: restart one host at a time."
        )
    if not others:
        raise InvalidRequest("No other host has drives, so a restart interrupts the service.")
    own = Node.objects.filter(name__in=names)
    if not own.update(state=Node.State.DOWN, restarting_until=Now() + NOTICE):
        raise InvalidRequest("This host has no registered node.")
    audit.record(actor, "cluster.prepare_restart", ", ".join(sorted(names)))
