"""An import as commands and the REST API show it."""

from __future__ import annotations

from dataclasses import asdict
from datetime import datetime
from typing import Any

from django.db.models import Sum

from objstore_core.base import clock
from objstore_features.importing import (
    findings,
)
from objstore_features.replication.formats.inventory import Report
from objstore_features.replication.models import Import


def describe(run: Import) -> dict[str, Any]:
    shown = ("id", "buckets", "copied_versions", "copied_bytes", "created", "finished")
    is_open = run.finished is None
    synced = run.state.get("synced")
    synced_at = datetime.fromisoformat(synced) if synced else None
    report = Report(**(run.state.get("last_report", run.report) if is_open else run.report))
    is_dry = run.mode == Import.Mode.DRY_RUN
    return {
        "remote": run.remote.name,
        "tenant": run.tenant.name,
        **{name: getattr(run, name) for name in shown},
        **asdict(report),
        "mode": run.mode,
        "pending_bytes": (is_open and run.items.aggregate(all=Sum("size"))["all"]) or 0,
        "plan": [{"bucket": name, **one} for name, one in run.state.get("plan", {}).items()],
        "synced_at": synced_at,
        "behind_s": (clock.now() - synced_at).total_seconds() if synced_at and is_open else None,
        "finish_requested": run.finish_requested,
        "is_data_complete": None
        if is_open or is_dry
        else not findings.concern_data(report.problems),
        "identities": run.identities.get("counts"),
    }
