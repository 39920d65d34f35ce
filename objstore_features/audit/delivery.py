"""Sends a trail's files to its destination, in order and at least once."""

from __future__ import annotations

from collections.abc import Iterator
from uuid import UUID

from django.db.models import F
from django.db.models.functions import Greatest

from objects import blocking
from objstore_core.base.errors import InvalidArgument, ServiceUnavailable, StoreError
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.jobs import instance
from objstore_features.audit import chaining, format, routing
from objstore_features.audit.models import Trail
from objstore_features.events import targets
from objstore_features.events.models import EventTarget
from objstore_features.events.senders import SendFailed


def deliver(trail: Trail) -> Iterator[int]:
    """Send what waits now, yielding each file's count of records. A failure drops nothing."""
    row, until = Trail.objects.filter(pk=trail.pk), statements.one("SELECT clock_timestamp()")
    while chain := chaining.next_file(trail, until):
        try:
            _send(trail, format.file_name(chain.id.hex, chain.delivered + 1), chain.unsent)
        except (StoreError, SendFailed) as error:
            reason = error.message if isinstance(error, StoreError) else str(error)
            row.update(last_error=reason)
            raise ServiceUnavailable(f"Could not deliver the trail of {trail}: {reason}") from error
        chaining.mark_delivered(chain)
        count = chain.length - chain.delivered
        row.update(last_error="", backlog=Greatest(F("backlog") - count, 0))
        metrics.audit_delivered.add(by=count)
        yield count


def find_event_target(name: str, tenant_id: UUID) -> EventTarget:
    """The target, if this tenant may use it."""
    target = EventTarget.objects.filter(name=name).first()
    if target is None or target.tenant_id not in (None, tenant_id):
        raise InvalidArgument(f"There is no event target {name}.", field="event_target")
    return target


def require_storing(target: EventTarget) -> None:
    """Refuse a target that is known to store nothing."""
    if target.kind == "nats" and not targets.settings(target)["jetstream"]:
        raise InvalidArgument(
            f"NATS stores nothing without JetStream. Turn it on for the target {target.name}.",
            field="event_target",
        )


def _send(trail: Trail, name: str, content: str) -> None:
    if target := trail.settings.event_target:
        instance.refuse_in_copy()
        with targets.connect_durably(find_event_target(target, trail.tenant_id)) as send:
            send({"AuditFile": {"Name": trail.folder + name, "Content": content}})
    else:
        blocking.call(routing.write, trail, name, content)
