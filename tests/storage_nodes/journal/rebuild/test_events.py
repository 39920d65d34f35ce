"""A rebuild queues undelivered events again, or says which it cannot."""

from datetime import timedelta

import psycopg
import pytest

from buckets import control
from buckets.configuration.notifications import NotificationRule, Notifications, target_arn
from buckets.models import Bucket
from objstore_core.django_helpers import statements
from objstore_features.events import checkpoint, targets
from objstore_features.events.models import Checkpoint, Delivery, SavedDelivery
from objstore_features.events.senders import Destination
from tests.support.journals import copy_changes, settle
from tests.support.rebuilding import take_snapshot
from tests.support.work import perform
from workers.handlers.notifications.events import events


@pytest.fixture
def space(source, monkeypatch):
    monkeypatch.setattr(checkpoint, "EVERY", timedelta(seconds=-1))
    space = source.bucket("")
    targets.add("hook", "webhook", Destination(url="http://127.0.0.1:1/"), actor="test")
    notify(space, "")
    return space


def notify(space, prefix):
    rule = NotificationRule(arn=target_arn("hook"), events=["s3:ObjectCreated:*"], prefix=prefix)
    document = Notifications([rule], bucket=space.bucket, owner="owner")
    control.put_document(Bucket.objects.get(name=space.bucket).id, document.KIND, document.dumps())


def put(source, space, *keys):
    for key in keys:
        source.run(space.put(key, b"x"))


def queue_and_save():
    for _ in range(2):
        settle()
        perform(events)


def rebuilt(source):
    copy_changes()
    report = source.rebuild()
    with psycopg.connect(source.target) as target:
        rows = target.execute("SELECT key, dead, record FROM event_delivery ORDER BY id").fetchall()
        assert target.execute("SELECT count(*) FROM event_saved").fetchone() == (len(rows),)
    return report, rows


def test_exactly_the_undelivered_events_come_back(source, space):
    put(source, space, "delivered", "queued", "dead")
    queue_and_save()
    take_snapshot()
    Delivery.objects.filter(key="delivered").delete()
    Delivery.objects.filter(key="dead").update(dead=True)
    put(source, space, "delivered later")
    settle()
    perform(events)
    Delivery.objects.filter(key="delivered later").delete()
    queue_and_save()
    put(source, space, "not yet saved")
    notify(space, "wanted")
    put(source, space, "unwanted", "wanted")
    copy_changes()

    report, rows = rebuilt(source)

    assert [row[0] for row in rows] == ["queued", "dead", "not yet saved", "wanted"]
    assert (report.events_queued, report.events_lost) == (3, [])
    queue_and_save()
    assert rows == list(Delivery.objects.order_by("id").values_list("key", "dead", "record"))


def test_events_that_only_a_snapshot_covers_are_reported_as_lost(source, space):
    queue_and_save()
    until = Checkpoint.objects.get().complete_until
    put(source, space, "while the job was paused")
    take_snapshot()
    put(source, space, "after")

    report, rows = rebuilt(source)

    assert [row[0] for row in rows] == ["after"]
    (lost,) = report.events_lost
    assert lost.startswith("hook: ")
    assert until.isoformat() in lost


def test_a_journal_without_checkpoints_sends_all_since_its_snapshot(source, space):
    put(source, space, "before")
    take_snapshot()
    put(source, space, "after")

    report, rows = rebuilt(source)

    assert ([row[0] for row in rows], len(report.events_lost)) == (["after"], 1)


def test_a_target_that_keeps_up_and_an_idle_store_cost_the_journal_nothing(source, space):
    put(source, space, "a")
    settle()
    perform(events)
    Delivery.objects.all().delete()
    queue_and_save()
    changes = statements.one("SELECT count(*) FROM change")

    queue_and_save()

    assert statements.one("SELECT count(*) FROM change") == changes
    saved = "SELECT count(*) FROM change WHERE body ->> 'table' = %s"
    assert statements.one(saved, SavedDelivery._meta.db_table) == 0
