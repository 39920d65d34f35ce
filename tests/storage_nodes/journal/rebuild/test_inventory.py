"""Inventory configurations and the usage by day survive a rebuild."""

from datetime import UTC, datetime

import pytest

from buckets import control
from objstore_core.tenants import accounts
from objstore_features.activity import daily
from objstore_features.activity.models import DailyTraffic
from objstore_features.inventory import schedule
from objstore_features.inventory.configuration import Report
from objstore_features.inventory.models import InventoryReport
from tests.support import session
from tests.support.journals import copy_changes
from tests.support.rebuilding import take_snapshot


@pytest.mark.parametrize("save", [copy_changes, take_snapshot])
def test_reports_keep_their_schedule_and_days_their_counts(source, save):
    tenant, noon = accounts.create_tenant("counted").tenant, datetime(2026, 3, 6, 12, tzinfo=UTC)
    bucket = control.create(tenant.id, "listed", region="us-east-1")
    report = Report(id="r", destination_bucket="listed", optional_fields=("Size",))
    InventoryReport.objects.create(
        bucket_id=bucket.id, name="r", settings=report.to_json(), destination_tenant_id=tenant.id
    )
    InventoryReport.objects.update(last_started=noon)
    counts = {
        "tenant_id": tenant.id,
        "day": noon.date(),
        "requests": 1,
        "bytes_in": 0,
        "bytes_out": 0,
    }
    DailyTraffic.objects.create(bucket="listed", **counts)
    DailyTraffic.objects.update(requests=9, bytes_out=2**40)
    daily.journal_counts()
    save()

    source.rebuild()

    with session.pointed_at(source.target):
        assert InventoryReport.objects.get().report == report
        assert not schedule.due(noon).exists()
        assert DailyTraffic.objects.values_list("requests", "bytes_out").get() == (9, 2**40)
        DailyTraffic.objects.create(bucket="another", **counts)
