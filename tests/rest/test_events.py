"""Order, retries, dead letters and replay of events."""

from contextlib import suppress

import pytest

from core import config
from events import delivery
from events.models import Delivery, EventTarget
from jobs.step import NotYet
from journal import feed
from tenants.models import Audit
from tests.support.journals import settle
from tests.support.local_store import free_ports
from tests.support.webhook import webhook
from workers.deliver import deliver
from workers.events import events

RULES = {"rules": [{"target": "hook", "events": ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]}]}


@pytest.fixture
def hook(operator, api, bucket):
    with webhook() as hook:
        operator.post("event-targets", {"name": "hook", "url": hook.url}, expect=201)
        api.put(f"buckets/{bucket}/notifications", RULES, expect=200)
        yield hook
        EventTarget.objects.all().delete()


def write(api, bucket, *keys):
    for size, key in enumerate(keys):
        api.put(f"buckets/{bucket}/objects/{key}", b"x" * size, expect=200)


def run(hook):
    """One round, without waiting for back-offs; the keys and sizes received so far."""
    Delivery.objects.update(retry_at=None)
    settle()
    list(events("", None, None))
    with suppress(NotYet):
        list(deliver("hook", None, None))
    return [(r["s3"]["object"]["key"], r["s3"]["object"].get("size")) for r in hook.records]


def test_a_failing_event_holds_back_only_its_own_key(api, bucket, hook):
    hook.status_for = lambda body: 500 if b'"size":0' in body else 200
    write(api, bucket, "a", "a", "b")
    assert run(hook) == [("b", 2)]

    hook.status_for = lambda body: 200
    assert run(hook) == [("b", 2), ("a", 0), ("a", 1)]


@pytest.mark.parametrize(
    ("kind", "scheme"),
    [("webhook", "http"), ("redis", "redis"), ("celery", "redis"), ("celery", "amqp")],
)
def test_nothing_is_lost_while_a_target_is_down(operator, api, bucket, hook, kind, scheme):
    url = f"{scheme}://user:hunter2@127.0.0.1:{free_ports(1)[0]}"
    operator.put("event-targets/hook", {"kind": kind, "url": url, "task": "t"}, expect=200)
    write(api, bucket, "a", "b")
    assert run(hook) == []
    shown = operator.get("event-targets/hook")
    assert shown.json()["queued"] == 2
    assert "refused" in shown.json()["last_error"]
    assert "hunter2" not in shown.text

    operator.put("event-targets/hook", {"url": hook.url}, expect=200)
    assert run(hook) == [("a", 0), ("b", 1)]


@pytest.mark.parametrize(("status", "retry_s"), [(400, 1000), (503, 0)])
def test_rejected_and_overdue_events_become_dead_letters(
    operator, api, bucket, hook, status, retry_s
):
    hook.status_for = lambda body: status
    write(api, bucket, "a")
    with config.override(events={"retry_s": retry_s}):
        for _ in range(delivery.MAX_REJECTIONS):
            run(hook)
    hook.status_for = lambda body: 200

    assert run(hook) == []
    assert len(operator.get("event-targets/hook/dead-letters").json()["results"]) == 1
    operator.post("event-targets/hook/dead-letters/retry", expect=200)
    assert run(hook) == [("a", 0)]


def test_events_meet_the_rules_of_their_time_and_outlive_their_bucket(api, hook):
    bucket = api.new_bucket()
    write(api, bucket, "a")
    api.put(f"buckets/{bucket}/notifications", RULES, expect=200)
    api.delete(f"buckets/{bucket}/objects/a", expect=204)
    api.delete(f"buckets/{bucket}", expect=204)

    assert run(hook) == [("a", None)]
    assert hook.records[0]["s3"]["bucket"]["name"] == bucket


def test_a_failover_loses_no_event(api, bucket, hook):
    write(api, bucket, "a")
    feed.expire_all()

    assert run(hook) == [("a", 0)]
    assert Audit.objects.filter(action="events.gap").exists()


def test_a_target_serves_only_its_tenant_and_is_not_removed_while_in_use(
    operator, api, other, hook
):
    operator.put(
        "event-targets/hook", {"url": hook.url, "tenant": api.user.tenant.name}, expect=200
    )

    other.put(f"buckets/{other.new_bucket()}/notifications", RULES, expect=400)
    operator.delete("event-targets/hook", expect=409)


def test_the_feed_replays_one_bucket_from_a_cursor(api, other, bucket):
    write(api, bucket, "before")
    settle()
    url = f"buckets/{bucket}/events"
    cursor = api.get(url, cursor="now").json()["next_cursor"]
    write(other, other.new_bucket(), "foreign")
    write(api, bucket, "a", "b", "c")
    settle()

    first = api.get(url, cursor=cursor, limit=2).json()
    second = api.get(url, cursor=first["next_cursor"]).json()

    assert [[r["s3"]["object"]["key"] for r in page["results"]] for page in (first, second)] == [
        ["a", "b"],
        ["c"],
    ]
    assert len(api.get(url).json()["results"]) == 4
    api.get(url, cursor="-1-1-1", expect=410)
