"""Which reports are due: daily ones from midnight UTC, and weekly ones from Sunday's."""

from __future__ import annotations

from datetime import UTC, datetime, time, timedelta

from django.db.models import Q, QuerySet

from buckets.models import Bucket
from objstore_core.base.clock_jumps import latest_plausible
from objstore_core.base.observability import metrics
from objstore_features.inventory.configuration import DAILY
from objstore_features.inventory.models import InventoryReport


def due(now: datetime) -> QuerySet[InventoryReport]:
    today = datetime.combine(now.astimezone(UTC).date(), time(), UTC)
    sunday = today - timedelta(days=today.isoweekday() % 7)
    return _enabled().filter(
        Q(last_started=None)
        | Q(last_started__gt=latest_plausible(now))
        | Q(last_started__lt=sunday)
        | Q(last_started__lt=today, settings__frequency=DAILY)
    )


def measure() -> None:
    metrics.inventory_waiting.set(_enabled().exclude(last_error="").count())


def _enabled() -> QuerySet[InventoryReport]:
    return InventoryReport.objects.filter(settings__enabled=True, bucket__in=Bucket.objects.all())
