"""Which disks the drives are on, for the start banner's statement of durability."""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from objstore_core.base.config import config
from objstore_core.django_helpers import statements
from objstore_site.home import membership
from objstore_site.hosts.durability import UnknownDisk
from storage_nodes.cluster.inventory import DRIVES, drive_views
from storage_nodes.models import Drive
from storage_nodes.node.host import this_host


def in_service(own: Sequence[int]) -> Sequence[Hashable]:
    """The disk of each drive in service: those of all hosts, if there are others.

    `own` has the device number of each usable drive of this host.
    """
    views = drive_views(statements.rows(DRIVES))
    disks = {one.file_system: one.disk if one.disks else UnknownDisk(one.disk) for one in views}
    active = [one for one in views if one.state == Drive.State.ACTIVE]
    if membership.read(config().home) is None or len(active) <= len(own):
        return [disks.get((this_host(), device), UnknownDisk(device)) for device in own]
    return [disks[one.file_system] for one in active]
