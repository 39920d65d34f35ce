"""How far each trail has been delivered."""

from __future__ import annotations

from typing import Any

from django.db.models import Sum

from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_features.audit.models import Trail

_BACKLOGS = """
SELECT name, max(backlog / (document ->> 'max_backlog')::float8),
       coalesce(extract(epoch FROM now() - min(least(
           (SELECT at FROM audit_record WHERE trail_id = t.id ORDER BY position LIMIT 1),
           (SELECT min(extended) FROM audit_chain WHERE trail_id = t.id AND delivered < length)
       )))::float8, 0)
  FROM audit_trail t GROUP BY name ORDER BY 3 DESC LIMIT 1000
"""


def describe(trail: Trail) -> dict[str, Any]:
    """The fields are an interface of the command and of REST."""
    sums = trail.chain_set.aggregate(all=Sum("length", default=0), sent=Sum("delivered", default=0))
    return {
        "destination": trail.destination,
        "folder": trail.folder,
        "delivered": sums["sent"],
        "waiting": trail.record_set.count() + sums["all"] - sums["sent"],
        "last_error": trail.last_error,
    }


def measure() -> None:
    """Set the gauges."""
    rows = statements.rows(_BACKLOGS)
    metrics.audit_backlog.values = {(name,): used for name, used, _ in rows}
    metrics.audit_lag.values = {(name,): lag_s for name, _, lag_s in rows}
