"""The interfaces through which a lower layer calls a higher one.

The Django setting of each interface's name has the dotted path of its implementation. That is
imported at the first call, so a feature that is not used loads nothing. ARCHITECTURE.md lists them.
"""

from __future__ import annotations

from dataclasses import dataclass
from importlib import import_module
from typing import Any

from django.conf import settings
from django.utils.module_loading import import_string


@dataclass(frozen=True)
class Interface:
    """`caller` is the one module that may use it, and defines what it expects of it."""

    setting: str
    caller: str
    is_module: bool = False

    def load(self) -> Any:
        """The implementation: a module, or else a function or class."""
        path = getattr(settings, self.setting)
        return import_module(path) if self.is_module else import_string(path)


# Makes the `Installation` that finds this host's PostgreSQL programs.
POSTGRES_INSTALLATION = Interface(
    "POSTGRES_INSTALLATION", "objstore_features.backup.postgres.programs"
)
# Returns the cluster's `Members`.
CLUSTER_MEMBERS = Interface("CLUSTER_MEMBERS", "objects.services.reports.availability")
# Takes a list of `Read`, and queues their events.
QUEUE_READ_EVENTS = Interface("QUEUE_READ_EVENTS", "objects.read_events")
# `OtherCells`: objects in buckets whose home is another cell.
NAMESPACE_OBJECTS = Interface("NAMESPACE_OBJECTS", "objects.services.other_cells", is_module=True)
# `Directory`: claims and releases of bucket names.
NAMESPACE_DIRECTORY = Interface("NAMESPACE_DIRECTORY", "buckets.directory", is_module=True)
# Takes the store and a warehouse, and returns its `Guard`.
TABLE_LOCATIONS = Interface("TABLE_LOCATIONS", "objects.services.table_guard")
# Runs a command's verb in the cell that it concerns, and returns its output.
COMMAND_RUNNER = Interface("COMMAND_RUNNER", "objstore_core.django_helpers.commands")
# Returns the names of the places that keep an owner record, and the errors of unreadable systems.
OUTSIDE_PLACES = Interface("OUTSIDE_PLACES", "objstore_core.jobs.instance")
# Returns the `Problem`s that status finds in the database and the home.
RECORDED_PROBLEMS = Interface("RECORDED_PROBLEMS", "objstore_features.health.acknowledgements")
# Takes the store, a version on MinIO's volume and a range, and returns a `Stream` of stored bytes.
SOURCE_STREAM = Interface("SOURCE_STREAM", "objects.tiers.stream")
