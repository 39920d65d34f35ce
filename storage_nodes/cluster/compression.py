"""The store's setting for compression at rest, and its figures. For operators only."""

from __future__ import annotations

from typing import Any

from django.db import transaction

from objstore_core.base.config import config
from objstore_core.base.errors import InvalidRequest, OperationAborted
from objstore_core.base.version import COMPRESSION
from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import COMPRESS
from objstore_core.jobs.enqueue import enqueue
from objstore_core.tenants import audit
from storage_nodes.cluster import upgrades
from storage_nodes.models import Compression

# SQL over `segment`.
UNTRIED = "stored_size IS NULL AND NOT is_incompressible"
KEPT = "state IN ('open', 'sealed', 'stored')"

_TOTALS = f"""
SELECT sum(size) FILTER (WHERE stored_size IS NOT NULL), sum(stored_size),
       sum(size) FILTER (WHERE stored_size IS NULL AND is_incompressible),
       sum(size) FILTER (WHERE {UNTRIED})
  FROM segment WHERE {KEPT}
"""
_FIGURES = ("original_bytes", "stored_bytes", "incompressible_bytes", "pending_bytes")


def is_enabled() -> bool:
    return bool(statements.one("SELECT EXISTS (SELECT FROM compression WHERE enabled)"))


def describe() -> dict[str, Any]:
    """The setting, and sizes without parity or copies. It scans all segments."""
    totals = (int(value or 0) for value in statements.rows(_TOTALS)[0])
    return {"enabled": is_enabled(), **dict(zip(_FIGURES, totals, strict=True))}


def change(enabled: bool, *, actor: str) -> None:
    """Raises if a host runs an earlier release, or this one's next start would undo the change."""
    if config().coding.compression not in (None, enabled):
        raise InvalidRequest(
            "OBJSTORE_CODING_COMPRESSION or MINIO_COMPRESSION_ENABLE decides this. Change or"
            " remove the variable, and restart the store."
        )
    if enabled == is_enabled():
        return
    if enabled:
        upgrades.require_on_all_hosts(COMPRESSION, "cannot read compressed data")
    with transaction.atomic():
        Compression.objects.update_or_create(pk=1, defaults={"enabled": enabled})
        audit.record(actor, "store.compression", "store", enabled=enabled)
        if enabled:
            enqueue(COMPRESS)


def apply_setting(*, actor: str) -> list[str]:
    """Take over the host's variable at a start. Returns warnings."""
    if (enabled := config().coding.compression) is not None:
        try:
            change(enabled, actor=actor)
        except OperationAborted as error:
            return [f"Compression stays off. {error.message}"]
    return []
