"""Whether the sources are being synchronized."""

from __future__ import annotations

from objstore_core.base import clock
from objstore_core.base.observability import metrics
from objstore_core.tenants.iam.external import SyncStatus


def problems() -> list[tuple[str, str]]:
    """Each enabled source whose last synchronization in this cell failed, with the reason."""
    failed = SyncStatus.objects.filter(source__enabled=True).exclude(error="")
    return list(failed.values_list("source__name", "error"))


def measure() -> None:
    """Set the gauge."""
    rows = SyncStatus.objects.filter(source__enabled=True)
    metrics.identity_sync_age.values = {
        (name,): (clock.now() - (succeeded or created)).total_seconds()
        for name, succeeded, created in rows.values_list(
            "source__name", "succeeded", "source__created"
        )
    }
