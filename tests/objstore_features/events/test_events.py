"""Order, retries, dead letters and replay of events."""

import threading
from contextlib import suppress

import pytest
from django.db.models.functions import Now
from kombu import Connection, Queue

from objstore_core.base import config
from objstore_core.jobs.step import NotYet
from objstore_core.tenants.models import Audit
from objstore_features.events import delivery, dispatch, senders
from objstore_features.events.models import Delivery, EventTarget
from storage_nodes.journal import feed
from tests.support import sftp_clients
from tests.support.commands import run_json
from tests.support.dripping import HTTP_BODY, HTTP_HEAD, dripping
from tests.support.in_process.sftp import running_sftp
from tests.support.journals import settle
from tests.support.local_store import free_ports, wait_for
from tests.support.rabbitmq import SERVER, rabbitmq
from tests.support.webhook import webhook
from workers.handlers.notifications.deliver import deliver
from workers.handlers.notifications.events import events

RULES = {"rules": [{"target": "hook", "events": ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"]}]}


@pytest.fixture
def hook(operator, api, bucket, monkeypatch):
    monkeypatch.setattr(dispatch, "OVERTAKE_AFTER_S", 60)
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
    Delivery.objects.exclude(retry_at=None).update(retry_at=Now())
    settle()
    list(events("", None, None))
    with suppress(NotYet):
        list(deliver("hook", None, None))
    return [(r["s3"]["object"]["key"], r["s3"]["object"].get("size")) for r in hook.records]


def test_changes_by_sftp_have_events(api, bucket, hook):
    with (
        running_sftp(api.site.store) as server,
        sftp_clients.connected(server.port, api.key.access_key, api.key.secret_key) as sftp,
    ):
        sftp.chdir(bucket)
        sftp_clients.put(sftp, "a", b"x")
        sftp.rename("a", "b")
        sftp.utime("b", (7, 7))
        sftp.remove("b")
    run(hook)
    assert sorted((one["s3"]["object"]["key"], one["eventName"]) for one in hook.records) == [
        ("a", "ObjectCreated:Put"),
        ("a", "ObjectRemoved:Delete"),
        ("b", "ObjectCreated:Copy"),
        ("b", "ObjectCreated:Copy"),
        ("b", "ObjectRemoved:Delete"),
    ]
    assert {one["requestParameters"]["sourceIPAddress"] for one in hook.records} == {"127.0.0.1"}


def test_a_failing_event_holds_back_only_its_own_key(api, bucket, hook):
    hook.status_for = lambda body: 500 if b'"size":0' in body else 200
    write(api, bucket, "a", "a", "b")
    assert run(hook) == [("b", 2)]

    hook.status_for = lambda body: 200
    assert run(hook) == [("b", 2), ("a", 0), ("a", 1)]


@pytest.mark.parametrize("status", [408, 429, 503])
def test_events_that_look_like_an_outage_hold_back_no_other_key(
    operator, api, bucket, hook, status
):
    hook.status_for = lambda body: status if b'"key":"bad' in body else 200
    write(api, bucket, "bad-1", "bad-2", "first")
    assert run(hook) == [("first", 2)]
    write(api, bucket, "bad-1", "second")
    assert run(hook) == [("first", 2), ("second", 1)]

    shown = operator.get("event-targets/hook").json()
    assert (shown["queued"], shown["failing"]) == (3, 2)
    assert shown["last_error"].startswith(f"{bucket}/bad-")
    assert [one["key"] for one in run_json("events", "failing", "hook")] == ["bad-1", "bad-2"]
    assert len(operator.get("event-targets/hook/failing").json()["results"]) == 2


def test_other_keys_overtake_slow_events(api, bucket, hook, monkeypatch):
    monkeypatch.setattr(senders, "TIMEOUT_S", 60)
    monkeypatch.setattr(dispatch, "OVERTAKE_AFTER_S", 0.05)
    has_arrived = threading.Event()

    def status_for(body):
        if b'"key":"fine' in body:
            has_arrived.set()
        return 200 if has_arrived.wait(60) else 500

    hook.status_for = status_for
    write(api, bucket, "slow-1", "slow-2", "slow-1", "fine")

    received = run(hook)
    assert sorted(received) == [("fine", 3), ("slow-1", 0), ("slow-1", 2), ("slow-2", 1)]
    assert received.index(("slow-1", 0)) < received.index(("slow-1", 2))


def test_many_failing_events_pause_their_retries_but_not_new_events(api, bucket, hook, monkeypatch):
    tried = []
    hook.status_for = lambda body: 200 if b'"key":"new' in body else tried.append(body) or 500
    write(api, bucket, *"abcdefghij")
    run(hook)
    monkeypatch.setattr(dispatch, "OUTAGE_FAILURES", 2)
    monkeypatch.setattr(dispatch, "OUTAGE_WAIT_S", 300)
    run(hook)
    assert len(tried) < 20
    tried.clear()

    write(api, bucket, "new")
    assert (run(hook), tried) == ([("new", 0)], [])


def test_a_target_that_fails_every_event_backs_off(api, bucket, hook, monkeypatch):
    monkeypatch.setattr(dispatch, "OUTAGE_FAILURES", 2)
    hook.status_for = lambda body: 503
    write(api, bucket, *"abcd")
    settle()
    list(events("", None, None))

    with pytest.raises(NotYet, match="503"):
        list(deliver("hook", None, None))
    assert Delivery.objects.filter(attempts=0).count() == 2


@pytest.mark.parametrize(
    ("kind", "scheme", "start"),
    [
        ("webhook", "http", HTTP_HEAD),
        ("webhook", "http", HTTP_BODY),
        ("redis", "redis", b"+"),
        ("celery", "redis", b"+"),
        ("celery", "amqp", b"\x01\x00\x00\x00\x01\x00\x00"),
    ],
)
def test_a_target_that_drips_its_answer_is_cut_off(
    operator, api, bucket, hook, monkeypatch, kind, scheme, start
):
    monkeypatch.setattr(senders, "TIMEOUT_S", 0.5)
    with dripping(start) as peer:
        url = f"{scheme}://127.0.0.1:{peer.port}"
        operator.put("event-targets/hook", {"kind": kind, "url": url, "task": "t"}, expect=200)
        write(api, bucket, "a")
        run(hook)

        assert Delivery.objects.get().attempts == 1
        wait_for(lambda: not peer.connected(), "the connection to be closed")


@pytest.mark.skipif(not SERVER.exists(), reason="NOT TESTED: rabbitmq-server is not installed")
def test_a_celery_target_uses_the_users_queue_as_it_is(
    operator, api, bucket, hook, tmp_path, monkeypatch
):
    monkeypatch.setattr(senders, "TIMEOUT_S", 60)
    with rabbitmq(tmp_path) as url, Connection(url) as broker:
        target = {"kind": "celery", "url": url, "task": "app.uploaded", "queue": "uploads"}
        operator.put("event-targets/hook", target, expect=200)
        write(api, bucket, "a")
        run(hook)
        assert "no queue uploads" in Delivery.objects.get().last_error

        queue = Queue("uploads", queue_arguments={"x-queue-type": "quorum"})(broker.channel())
        queue.declare()
        run(hook)

        assert not Delivery.objects.exists()
        message = wait_for(lambda: queue.get(accept=["json"]), "the task")
        assert message.headers["task"] == "app.uploaded"
        assert message.payload[0][0]["Records"][0]["s3"]["object"]["key"] == "a"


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


def test_swift_writes_send_events(api, bucket, hook):
    api.swift("PUT", f"/{bucket}/a", b"x", expect=201)
    api.swift("POST", f"/{bucket}/a", expect=202)
    api.swift("COPY", f"/{bucket}/a", headers={"destination": f"{bucket}/a"}, expect=201)
    api.swift("DELETE", f"/{bucket}/a", expect=204)
    run(hook)
    names = [record["eventName"].partition(":")[2] for record in hook.records]
    assert names == ["Put", "Copy", "Copy", "Delete"]
