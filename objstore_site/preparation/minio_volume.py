"""The step of a start for a store that lies on MinIO's drives, or once did."""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module

from objstore_features.replication.models import MinioVolume
from objstore_features.switching import folders
from objstore_site.startup.facts import DriveState, Facts


def attach(facts: Facts, say: Callable[[str], None], progress: Callable[[str], None]) -> bool:
    """False for any other store, which makes one query here and imports nothing more."""
    unusable = (DriveState.FAILING, DriveState.NOT_NAMED)
    own = [one.path for one in facts.drives if one.state not in unusable]
    drives = folders.minio_drives([facts.home.path, *own])
    if not (drives or MinioVolume.objects.exists()):
        return False
    import_module("objstore_features.switching.starting").Start(
        drives=drives,
        accepted_unreadable=facts.invocation.accepted_unreadable,
        ignores_changes=facts.invocation.ignores_minio_changes,
        say=say,
        progress=progress,
    ).run()
    return True
