"""Gives an import what it needs of the layers above it: notifications, and this cell's role."""

from __future__ import annotations

from collections.abc import Sequence

from objstore_core.base.errors import InvalidRequest
from objstore_core.jobs.models import Job
from objstore_features.events import importing as notifications
from objstore_features.importing import starting
from objstore_features.importing.services import Services
from objstore_features.namespace import membership
from objstore_features.replication.models import Import


def _require_directory() -> None:
    if (here := membership.load()) is not None and not here.is_directory:
        raise InvalidRequest(
            f"Identities belong to the directory cell {here.directory}. Import them there, and"
            " import without them here."
        )


SERVICES = Services(carry_notifications=notifications.carry, require_directory=_require_directory)


def start(
    remote: str,
    buckets: Sequence[str],
    tenant: str | None,
    actor: str,
    *,
    identities_file: bytes | None = None,
    **flags: bool,
) -> tuple[Import, Job]:
    """`starting.start`, which brings identities only in the directory cell."""
    if identities_file is not None or flags.get("identities"):
        _require_directory()
    return starting.start(remote, buckets, tenant, actor, identities_file=identities_file, **flags)
