"""All places outside the store that keep an owner record."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from importlib import import_module

from objects.tiers.registered import remote_names
from objstore_core.base.errors import StoreError
from objstore_features.backup import settings
from objstore_features.backup.destinations.opening import storage_destination, uses_drives
from objstore_features.replication.errors import Unavailable, reason_of
from objstore_features.replication.models import Link
from storage_nodes.ownership.places import Place
from storage_nodes.ownership.record import Phase
from workers.helpers.tier_place import TierPlace


def systems() -> list[str]:
    """The systems, each of which may be down alone: `tier:NAME`, `remote:NAME` and `backups`."""
    remotes = Link.objects.exclude(remote=None).values_list("remote__name", flat=True).distinct()
    found = [f"tier:{name}" for name in remote_names()] + [f"remote:{name}" for name in remotes]
    return found if uses_drives(settings.saved()) else [*found, "backups"]


def places(system: str) -> Iterator[Place]:
    """The places of a system. Listing them contacts none."""
    kind, _, name = system.partition(":")
    if kind == "tier":
        yield TierPlace(name)
    elif kind == "remote":
        # By name: it loads the HTTP client.
        owner_tag = import_module("objstore_features.replication.targets.owner_tag")
        links = Link.objects.filter(remote__name=name).select_related("remote").defer("report")
        for bucket, remote in {link.target_bucket: link.remote for link in links}.items():
            yield owner_tag.ReplicaPlace(remote, bucket)
    elif not uses_drives(saved := settings.saved()):
        with closing(storage_destination(saved)) as destination:
            yield destination.place


def place_names() -> tuple[list[str], dict[str, str]]:
    """The names of all places, and the error of each system whose settings cannot be read."""
    names, errors = [], {}
    for system in systems():
        try:
            names += [place.name for place in places(system)]
        except StoreError as error:
            errors[system] = error.message
    return names, errors


def renew(system: str, phase: Phase = Phase.RUNNING) -> Iterator[tuple[str, str]]:
    """Renew the system's records. Yields each place's name, and the error if it failed."""
    for place in places(system):
        try:
            place.renew(phase)
        except (StoreError, Unavailable) as error:
            yield place.name, reason_of(error)
        else:
            yield place.name, ""
