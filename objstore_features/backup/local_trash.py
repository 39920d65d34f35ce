"""The trash on a file system of this host, as room for the backup jobs. It needs the database."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from objstore_core.base.errors import StoreError
from objstore_features.backup import scratch
from objstore_features.backup.destinations.drive_access import NodeClient, NodeDrive
from storage_nodes.models import Drive
from storage_nodes.node.host import this_host
from storage_nodes.volumes import volume

# For what others write meanwhile.
_MARGIN_BYTES = 4 << 20


def room_bytes(path: Path) -> int:
    """What would be free above the reserve without the trash."""
    return scratch.spare_bytes(path) + sum(one.trash_bytes for one in _drives(path))


@contextmanager
def as_scratch_space() -> Iterator[None]:
    """Within it, `scratch.require_space` purges trash before it refuses."""
    token = scratch.make_room.set(_make_room)
    try:
        yield
    finally:
        scratch.make_room.reset(token)


def _make_room(path: Path, size_bytes: int) -> None:
    """Purge trash until that much fits. Nothing is purged if even all of it is too little."""
    if room_bytes(path) < size_bytes:
        return
    for row in _drives(path):
        if scratch.spare_bytes(path) < size_bytes:
            # The next drive may have the rest, and the caller reports what is still missing.
            with suppress(StoreError), closing(NodeClient(row.node.address)) as node:
                NodeDrive(node, row.uuid, f"drive {row.pk}").make_room(size_bytes + _MARGIN_BYTES)


def _drives(path: Path) -> list[Drive]:
    here = Drive.objects.filter(node__host=this_host(), device=volume.describe(path).device)
    return list(here.filter(state__in=("active", "draining")).select_related("node"))
