"""Nodes of hosts that were removed or replaced. Their rows stay, because drives refer to them."""

from __future__ import annotations

from django.db.models import Exists, OuterRef, QuerySet

from storage_nodes.models import Drive, Node


def current_nodes() -> QuerySet[Node]:
    """All nodes but those that are down and whose drives have all been removed."""
    drives = Drive.objects.filter(node=OuterRef("pk"))
    in_use = drives.exclude(state=Drive.State.REMOVED)
    return Node.objects.exclude(Exists(drives), ~Exists(in_use), state=Node.State.DOWN)
