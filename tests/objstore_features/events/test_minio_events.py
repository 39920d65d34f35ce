"""MinIO's event names for targets of either format, and the bounds on reads and listeners."""

from dataclasses import replace
from types import SimpleNamespace
from uuid import uuid4

import pytest

from objstore_core.base.config import config
from objstore_core.base.errors import ServiceUnavailable, SlowDown
from objstore_core.base.observability import metrics
from objstore_features.events import reads
from objstore_features.events.listening.hub import Hub, Mailbox
from objstore_features.events.models import Delivery, EventTarget
from storage_nodes.journal.format import Place
from tests.objstore_features.events.test_events import run
from tests.support.local_store import wait_for
from tests.support.webhook import webhook

VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


@pytest.fixture
def subscribe(operator, api, bucket):
    def to(*events, style="s3"):
        target = {"name": "hook", "url": hook.url, "format": style}
        operator.post("event-targets", target, expect=201)
        rules = {"rules": [{"target": "hook", "events": events}]}
        api.put(f"buckets/{bucket}/notifications", rules, expect=200)
        return hook

    with webhook() as hook:
        yield to
        EventTarget.objects.all().delete()


@pytest.mark.parametrize(
    ("style", "selected", "sent"),
    [
        ("s3", "s3:ObjectCreated:*", ["ObjectCreated:Put"]),
        ("s3", "s3:ObjectCreated:PutLegalHold", ["ObjectCreated:PutLegalHold"]),
        ("minio", "s3:ObjectTagging:*", ["s3:ObjectCreated:PutTagging"]),
        (
            "minio",
            "s3:ObjectCreated:*",
            [f"s3:ObjectCreated:Put{what}" for what in ("", "Tagging", "LegalHold")],
        ),
    ],
)
def test_the_format_decides_what_a_pattern_means(api, bucket, subscribe, style, selected, sent):
    api.s3("PUT", f"/{bucket}?versioning=", VERSIONING)
    api.put(f"buckets/{bucket}/object-lock", {"enabled": True}, expect=200)
    hook = subscribe(selected, style=style)
    api.put(f"buckets/{bucket}/objects/k", b"x", expect=200)
    api.put(f"buckets/{bucket}/object-tags/k", {"tags": {"a": "b"}}, expect=200)
    api.put(f"buckets/{bucket}/object-legal-hold/k", {"legal_hold": True}, expect=200)

    run(hook)

    assert [record["eventName"] for record in hook.records] == sent


def test_reads_are_dropped_while_their_target_has_a_full_queue(api, bucket, subscribe, monkeypatch):
    monkeypatch.setattr(reads, "MAX_BACKLOG", 1)
    hook = subscribe("s3:ObjectAccessed:*")
    api.put(f"buckets/{bucket}/objects/k", b"x", expect=200)
    api.get(f"buckets/{bucket}/objects/k").getvalue()
    wait_for(Delivery.objects.exists, "the first read's event")
    dropped = sum(metrics.read_events_dropped.values.values())

    api.get(f"buckets/{bucket}/objects/k").getvalue()

    wait_for(lambda: sum(metrics.read_events_dropped.values.values()) > dropped, "the drop")
    assert run(hook) == [("k", 1)]
    assert hook.records[0]["eventName"] == "ObjectAccessed:Get"


async def test_a_tenant_gets_half_of_the_listeners_and_a_stop_ends_them(monkeypatch):
    async def follow_nothing(hub):
        pass

    monkeypatch.setattr(Hub, "_follow_changes", follow_nothing)
    settings = replace(config(), events=replace(config().events, listeners=2))
    hub, (one, other, third) = Hub(SimpleNamespace(config=settings)), (uuid4() for _ in range(3))

    def join(tenant):
        hub.join(mailbox := Mailbox(uuid4(), tenant, Place(1, 0), wants_reads=False))
        return mailbox

    first = join(one)
    with pytest.raises(SlowDown):
        join(one)
    second = join(other)
    with pytest.raises(SlowDown):
        join(third)

    hub.leave(first)
    hub.stop()
    assert second.is_closed
    with pytest.raises(ServiceUnavailable):
        join(third)
    hub.leave(second)
