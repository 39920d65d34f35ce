"""Registers the nodes and drives of this home in the database."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from uuid import UUID

from django.core.management.base import CommandError
from django.db import transaction

from objstore_core.base.config import Config
from objstore_core.base.errors import InvalidRequest
from objstore_core.base.io import strict_paths
from objstore_site.failover.site import Site
from objstore_site.home import location, membership
from objstore_site.home.drives import node_count, node_drives, remember_drives, remembered_drives
from objstore_site.hosts import removal
from objstore_site.preparation import drive_marks
from storage_nodes.cluster import policy_record, registration
from storage_nodes.models import Drive, Node
from storage_nodes.node import added_drives
from storage_nodes.node.disk import OwnedFd
from storage_nodes.node.identity import IDENTITY, DriveRefused, read_identity
from storage_nodes.node.keyfile import load_or_create
from storage_nodes.volumes import probe, volume


def register_nodes(config: Config, address: str, paths: Sequence[Path], *, actor: str) -> list[int]:
    """Register all nodes or none, and return the device number of each usable drive.

    `paths`, if any, replace the remembered ones. A new store gets a default policy that fits.
    """
    host = membership.read(config.home)
    layout = {1: list(paths)} if paths else _current_layout(config)
    _follow_moved_drives(paths or remembered_drives(config.home), config)
    layout = {number: _usable(drives, config) for number, drives in layout.items()}
    is_reinstalled = bool(config.cluster.listed_as) and location.read(config.home) is None
    for number, drives in () if is_reinstalled else layout.items():
        name = membership.node_name(config.home, number)
        added = probe.responsive(added_drives.read(config.home / "nodes" / name))
        if drives and registration.is_elsewhere(name, [*drives, *added]):
            raise CommandError(
                f"{name} is registered with other drives. Specify those drives or, if"
                " it belongs to another home, use a separate database or add this node with"
                " `objstore cluster join TOKEN DRIVE`."
            )
    if paths and not is_reinstalled:
        _refuse_omitted_drives(paths, config)
    present: list[int] = []
    own_node = Node.objects.filter(name=membership.node_name(config.home))
    with transaction.atomic():
        is_new_store = not Drive.objects.exists()
        is_joining = bool(host and host.node) and not own_node.exists()
        for number, drives in layout.items():
            name = membership.node_name(config.home, number)
            present += registration.register_node(
                zone=host.zone if host else registration.zone_of(name) or f"zone-{number}",
                name=name,
                address=address.format(number=number, port=config.nodes.port + number - 1),
                socket=(config.nodes.socket_dir / f"{name}.sock").absolute(),
                drives=drives,
            ).drives.values()
        if is_joining:
            own = list(own_node)
            # Drives whose data exists nowhere else stay listed, in case they can be mounted again.
            with suppress(InvalidRequest):
                removal.give_up(removal.replaced_nodes(Site.of(config), own), actor=actor)
        if is_new_store:
            policy_record.choose(actor=actor)
        if paths:
            remember_drives(config.home, paths)
    own_paths = [path for drives in layout.values() for path in drives]
    for number, path in _register_added(config, present).items():
        present.append(number)
        own_paths.append(path)
    drive_marks.compare(own_paths, load_or_create(config.nodes.key_file).cluster)
    unusable = [Drive.State.REMOVED, Drive.State.FENCED]
    usable = Drive.objects.filter(pk__in=present).exclude(state__in=unusable)
    return [drive.device or 0 for drive in usable]


def _register_added(config: Config, registered: Sequence[int]) -> dict[int, Path]:
    """Update the added drives that are present, and forget the paths from which they have moved."""
    paths = dict(identities(added_drives.of_home(config.home), config))
    rows = list(Drive.objects.filter(uuid__in=paths).exclude(pk__in=registered))
    for row in rows:
        registration.drive_row(row.node, paths[row.uuid], row.uuid, row.group)
    in_use = Drive.objects.exclude(state=Drive.State.REMOVED)
    for row in rows:
        former, state = Path(row.path), config.home / "nodes" / row.node.name
        is_vacant = former not in paths.values() and not in_use.filter(node=row.node, path=row.path)
        if is_vacant and former in (listed := added_drives.read(state)):
            added_drives.replace(state, [path for path in listed if path != former])
    return {row.pk: paths[row.uuid] for row in rows}


def _usable(paths: Sequence[Path], config: Config) -> list[Path]:
    """Without the paths that fail or hang, and the bare mount points of disks."""
    paths = probe.responsive(paths)
    present = location.formatted(paths)
    recorded = location.newest([config.home, *present])
    before = recorded.drives if recorded else {}
    return [
        path
        for path in paths
        if path in present or not (str(path) in before and before[str(path)].is_unmounted())
    ]


def _follow_moved_drives(paths: Sequence[Path], config: Config) -> None:
    """If the other drives have new paths, the missing ones get the paths that are left."""
    rows = Drive.objects.filter(node__name=membership.node_name(config.home))
    rows = rows.exclude(state=Drive.State.REMOVED).order_by("pk")
    if not paths or not rows.exists() or not strict_paths.exists(config.nodes.key_file):
        return
    found = dict(identities([*paths, *added_drives.of_home(config.home)], config))
    moved = {one.path: str(found[one.uuid]) for one in rows if one.uuid in found}
    if all(old == new for old, new in moved.items()):
        return
    free = [str(path) for path in paths if path not in found.values()]
    missing = [one for one in rows if one.uuid not in found]
    lost = dict.fromkeys(one.path for one in missing if one.path not in (*moved, *free))
    unclaimed = [path for path in free if all(one.path != path for one in missing)]
    moved |= dict(zip(lost, unclaimed, strict=False))
    for one in missing:
        rows.filter(pk=one.pk).update(path=moved.get(one.path, one.path))


def _current_layout(config: Config) -> dict[int, list[Path]]:
    if remembered := remembered_drives(config.home):
        # The empty mount point of a removed disk becomes a drive only when it is named again.
        rows = Drive.objects.filter(
            node__name=membership.node_name(config.home), state=Drive.State.REMOVED
        )
        removed = {Path(drive.path) for drive in rows} - _paths_in_use(config)
        return {1: [path for path in remembered if path not in removed]}
    return {
        number: [
            path
            for path in probe.responsive(node_drives(config, number))
            if not _is_left_over(path)
        ]
        for number in range(1, node_count(config) + 1)
    }


def _is_left_over(path: Path) -> bool:
    """Whether it has only the remains of a removed drive, and so cannot be formatted again."""
    if os.path.exists(path / IDENTITY):
        return False
    states = Drive.objects.filter(path=str(path.absolute())).values_list("state", flat=True)
    return (
        set(states) == {Drive.State.REMOVED}
        and strict_paths.is_dir(path)
        and bool(volume.entries(path))
    )


def _paths_in_use(config: Config, but: str = Drive.State.REMOVED) -> set[Path]:
    rows = Drive.objects.filter(node__name=membership.node_name(config.home)).exclude(
        state__in=[Drive.State.REMOVED, but]
    )
    return {Path(drive.path) for drive in rows}


def identities(paths: Sequence[Path], config: Config) -> Iterator[tuple[UUID, Path]]:
    """The UUID and the path of each of this store's drives among these."""
    cluster = load_or_create(config.nodes.key_file).cluster
    for path in probe.responsive(paths):
        with suppress(OSError, DriveRefused):
            root = OwnedFd(os.open(path, os.O_RDONLY | os.O_DIRECTORY))
            yield read_identity(root.fd, cluster).drive, path


def _refuse_omitted_drives(paths: Sequence[Path], config: Config) -> None:
    # A drive is named by its old path or, at a new mount point, found by its identity.
    served = {*paths, *added_drives.of_home(config.home)}
    moved = Drive.objects.filter(uuid__in=list(dict(identities(list(served), config))))
    # One that is gone cannot be removed while the store is stopped, so it need not be named.
    needed = _paths_in_use(config, but=Drive.State.GONE)
    if omitted := needed - served - {Path(drive.path) for drive in moved}:
        raise CommandError(
            f"The store also uses {', '.join(sorted(map(str, omitted)))}. Name all drives or"
            " none; to remove one, run `objstore drive remove DRIVE` first."
        )
