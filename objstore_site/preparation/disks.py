"""Which disks the drives are on, for the start banner's statement of durability."""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from objstore_core.base.config import config
from objstore_site.home import membership
from storage_nodes.models import Drive


def in_service(own: Sequence[int]) -> Sequence[Hashable]:
    """The disk of each drive in service: those of all hosts, if there are others."""
    active = Drive.objects.filter(state=Drive.State.ACTIVE)
    rows = list(active.values_list("pk", "node__host", "device"))
    if membership.read(config().home) is None or len(rows) <= len(own):
        return own
    return [(host, -pk if device is None else device) for pk, host, device in rows]
