"""Requests and bytes by day."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest
from django.http import StreamingHttpResponse

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.request_context import RequestContext
from objstore_core.django_helpers import statements
from objstore_features.activity.models import DailyTraffic
from objstore_features.activity.recorder import Recorder
from objstore_site.console.application import Console
from objstore_site.management.commands import flush_journal
from tests.support.commands import run_json
from tests.support.in_process.logins import logged_in
from tests.support.work import perform
from workers.handlers.housekeeping.daily_traffic import daily_traffic


def totals(api, **query):
    """By bucket, over all days: a test may pass midnight."""
    sums = {}
    for row in api.get("usage/daily", expect=200, **query).json()["results"]:
        counts = (row["requests"], row["bytes_in"], row["bytes_out"])
        sums[row["bucket"]] = tuple(
            map(sum, zip(sums.get(row["bucket"], (0, 0, 0)), counts, strict=True))
        )
    return sums


def add(api, day, bucket, requests=1):
    return DailyTraffic.objects.create(
        day=day,
        tenant_id=api.tenant.id,
        bucket=bucket,
        requests=requests,
        bytes_in=10,
        bytes_out=2**40,
    )


def test_requests_count_for_the_buckets_tenant_unless_they_are_denied(site, api, other, bucket):
    api.s3("PUT", f"/{bucket}/public", b"12345", {"x-amz-acl": "public-read"})
    site.flush_activity()
    assert other.s3("GET", f"/{bucket}/public", headers={"range": "bytes=0-2"}).status == 206
    assert other.s3("HEAD", f"/{bucket}").status == 403
    site.flush_activity()

    assert totals(api) == {bucket: (2, 5, 3)}
    assert totals(other) == {"": (1, 0, 0)}
    assert totals(other, tenant=api.tenant.name) == {}


def test_days_are_paged_filtered_summed_and_exported(api, operator):
    for day in ("2026-03-01", "2026-03-02"):
        for bucket in ("", "a-bucket", "b-bucket"):
            add(api, day, bucket)
    name, seen, cursor = api.tenant.name, [], ""
    while cursor is not None:
        page = api.get("usage/daily", limit=2, cursor=cursor).json()
        seen, cursor = seen + page["results"], page["next_cursor"]

    assert [(row["day"][-1], row["bucket"][:1]) for row in seen] == [
        (day, bucket) for day in "12" for bucket in ("", "a", "b")
    ]
    assert totals(api, since="2026-03-02", bucket="a-bucket") == {"a-bucket": (1, 10, 2**40)}
    exported = operator.get("usage/daily.csv", tenant=name, by="tenant", until="2026-03-01")
    assert exported.getvalue().decode().splitlines() == [
        "day,tenant,bucket,requests,bytes_in,bytes_out",
        f"2026-03-01,{name},,3,30,{3 * 2**40}",
    ]
    assert run_json("usage", "daily", "--tenant", name) == seen
    assert "a-bucket" in logged_in(api).get("/ui/access/usage/?since=2026-03-01").text


@pytest.mark.parametrize(
    "query", [{"since": "March"}, {"since": "2026-03-02", "until": "2026-03-01"}, {"cursor": "x"}]
)
def test_a_wrong_period_or_cursor_is_refused(api, query):
    api.get("usage/daily", expect=400, **query)


def test_the_hourly_job_journals_counts_and_keeps_thirteen_months(api, monkeypatch):
    monkeypatch.setattr(clock, "now", lambda: datetime(2027, 1, 15, tzinfo=UTC))
    kept = add(api, datetime(2025, 12, 1, tzinfo=UTC).date(), "kept")
    add(api, kept.day - timedelta(days=1), "expired")
    DailyTraffic.objects.filter(pk=kept.pk).update(requests=7)
    journaled = """SELECT (body -> 'row' ->> 'requests')::integer FROM change
        WHERE body ->> 'table' = 'daily_traffic' AND body -> 'row' ->> 'id' = %s ORDER BY id"""
    assert statements.rows(journaled, str(kept.pk)) == [(1,)]

    perform(daily_traffic)
    perform(daily_traffic)

    assert statements.rows(journaled, str(kept.pk)) == [(1,), (7,)]
    assert totals(api).keys() == {"kept"}


@pytest.fixture
def counted(monkeypatch):
    """The bytes in, bytes out and bucket of each request that is counted."""
    calls = []
    monkeypatch.setattr(Recorder, "count", lambda _, *arguments: calls.append(arguments[3:]))
    return calls


def test_a_swift_bulk_delete_counts_for_no_bucket(api, bucket, counted):
    api.swift("PUT", f"/{bucket}/key", b"12345", expect=201)
    assert counted[-1][2].name == bucket

    api.swift("POST", "?bulk-delete", f"{bucket}/key".encode(), expect=200)

    assert counted[-1][2] is None


def test_rest_counts_transferred_bytes_and_not_declared_lengths(counted):
    def respond(*_):
        response = StreamingHttpResponse([b"abc"], headers={"Content-Length": 2**30})
        response.request_context = RequestContext(
            operation="test", principal="", request_id="", source_address="", origin="rest"
        )
        return response

    async def exchange():
        incoming, outgoing = asyncio.Queue(), asyncio.Queue()
        for more_body in (True, False):
            incoming.put_nowait({"type": "http.request", "body": b"12345", "more_body": more_body})
        scope = {
            "method": "POST",
            "path": "/api/v1/users",
            "raw_path": b"/api/v1/users",
            "query_string": b"",
            "headers": [(b"transfer-encoding", b"chunked")],
            "client": None,
            "server": ("127.0.0.1", 1),
            "http_version": "1.1",
            "scheme": "http",
        }
        await Console(respond, config())(scope, incoming.get, outgoing.put)

    asyncio.run(exchange())

    assert counted == [(10, 3, None)]


def test_a_clean_stop_journals_the_counts_before_it_flushes(api, monkeypatch):
    row, journaled = add(api, "2026-03-01", "stopped", requests=5), []

    def flush():
        journaled.append(DailyTraffic.objects.get(pk=row.pk).journaled_requests)

    monkeypatch.setattr(flush_journal, "flush", flush)
    flush_journal.Command().handle()

    assert journaled == [5]
