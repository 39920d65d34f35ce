"""Makes bulk jobs leave most of a hard disk's time to clients.

A limit in bytes cannot do that, because the job and the clients make each other seek. A worker sees
only the disks of its own host, and takes them as typical of the cluster.
"""

from __future__ import annotations

from storage_nodes.models import Drive
from storage_nodes.node.host import this_host
from storage_nodes.volumes import block_devices
from workers.runtime import repair_pacing

REST_FACTOR = 4
MAX_REST_S = 60.0
# Less work than this is added to the next.
MIN_BUSY_S = 0.5
# While it is busy, a hard disk that seeks stays below this.
_MAX_REQUESTS_PER_S = 600


class DiskShare:
    """Watches this host's disks while one job works."""

    def __init__(self) -> None:
        drives = Drive.objects.filter(node__host=this_host()).values_list("disks", flat=True)
        self._disks = {name for disks in drives for name in disks or ()}
        self._before = {name: block_devices.activity(name) for name in self._disks}

    def rest_s(self) -> float:
        """How long to rest now; 0 on fast disks, and without clients."""
        used = [block_devices.activity(name).since(before) for name, before in self._before.items()]
        if not (busy := [one for one in used if one.busy_s >= MIN_BUSY_S]):
            return 0.0
        self._before = {name: block_devices.activity(name) for name in self._disks}
        slow_s = [
            one.busy_s
            for one in busy
            if one.requests < _MAX_REQUESTS_PER_S * one.busy_s and not one.outruns_hard_disk
        ]
        if not slow_s or not repair_pacing.has_active_clients():
            return 0.0
        return min(REST_FACTOR * max(slow_s), MAX_REST_S)
