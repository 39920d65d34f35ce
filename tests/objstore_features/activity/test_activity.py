"""The history of requests and capacity."""

from datetime import timedelta
from uuid import uuid4

import pytest
from asgiref.sync import async_to_sync, sync_to_async

from buckets import control
from objstore_core.base import clock
from objstore_core.django_helpers import statements
from objstore_core.tenants import accounts
from objstore_features.activity import capacity, recorder, traffic
from objstore_features.activity.models import CapacitySample, FailedRequest, TrafficSample
from objstore_features.activity.recorder import WHOLE_STORE, Failure, Recorder


def flush(process):
    async_to_sync(process.flush)(sync_to_async(statements.rows))


def fail(process, tenant_id, **given):
    texts = dict.fromkeys(
        ("operation", "resource", "code", "reason", "principal", "address", "request_id"), ""
    )
    process.count(tenant_id, 403, 0.01, 0, 0)
    process.add_failure(Failure(tenant_id=tenant_id, status=403, **texts | given))


def test_processes_add_up_and_idle_ones_write_nothing(db, django_assert_num_queries):
    tenant = uuid4()
    for process in (Recorder(), Recorder()):
        for _ in range(9):
            process.count(tenant, 200, 0.01, 5, 7)
        process.count(None, 503, 3.0, 0, 0)
        flush(process)
    with django_assert_num_queries(0):
        flush(process)
    for step_s in recorder.STEPS_S:
        [own], [whole] = (
            [point for point in traffic.history(one, step_s, 9) if point.requests]
            for one in (tenant, WHOLE_STORE)
        )
        assert (own.requests, own.bytes_in, own.bytes_out, own.server_errors) == (18, 90, 126, 0)
        assert (whole.requests, whole.server_errors) == (20, 2)
        assert traffic.latency_s([whole], 0.5) == pytest.approx(0.01, rel=0.42)
        assert traffic.latency_s([whole], 0.99) == pytest.approx(3, rel=0.42)


def test_history_is_bounded_for_each_tenant(db, monkeypatch):
    monkeypatch.setattr(recorder, "KEPT_FAILURES", 5)
    process, quiet, noisy = Recorder(), uuid4(), uuid4()
    for code in range(200):
        fail(process, noisy, code=str(code))
    fail(process, quiet)
    flush(process)
    assert FailedRequest.objects.count() == 5 + 1
    long_ago = clock.now() - timedelta(days=31)
    for model in (TrafficSample, FailedRequest):
        model.objects.update(at=long_ago)
    fail(process, noisy)
    flush(process)
    assert {row.tenant_id for row in TrafficSample.objects.filter(at=long_ago)} == {quiet}
    traffic.expire()
    assert (TrafficSample.objects.count(), FailedRequest.objects.count()) == (6, 1)


def test_anonymous_failures_are_merged_and_go_to_the_bucket_owner(db):
    process, tenant = Recorder(), accounts.create_tenant("acme").tenant
    control.create(tenant.id, "photos", region="us-east-1")
    for _ in range(3):
        fail(process, None, bucket="photos", resource="\0\ud800" * 999)
    flush(process)
    row = FailedRequest.objects.get()
    assert (row.tenant_id, row.count, row.resource) == (tenant.id, 3, "?" * 300)


def test_the_forecast_follows_growth_and_ignores_added_disks():
    now = clock.now()

    def forecast(pairs):
        return capacity.forecast(
            [
                CapacitySample(at=now + timedelta(days=day), used_bytes=used, size_bytes=size)
                for day, (used, size) in enumerate(pairs)
            ]
        )

    assert forecast([(1, 100), (50, 100)]) is None
    assert forecast([(10 * day, 100) for day in range(6)]).full_at == now + timedelta(days=10)
    assert forecast([(10, 100)] * 3 + [(60, 200)] * 3).full_at is None
