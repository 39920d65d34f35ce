"""Turns waiting records into a file. It is committed before it is sent, so a retry is identical."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from typing import Any
from uuid import UUID

from django.db import transaction

from objstore_core.base import clock
from objstore_core.django_helpers import statements
from objstore_features.audit import format
from objstore_features.audit.models import Chain, Trail

_MAX_RECORDS = 4000
# A file ends with the record that reaches this size. Brokers commonly take 1 MB.
_FILE_BYTES, _MESSAGE_BYTES = 2 << 20, 256 << 10


@transaction.atomic
def next_file(trail: Trail, until: datetime) -> Chain | None:
    """A chain with an `unsent` file, or None if no record from before `until` waits."""
    statements.one("SELECT pg_advisory_xact_lock(lock_key(%s, 'chain'))", trail.id)
    chains = trail.chain_set.order_by("extended")
    if unsent := chains.exclude(unsent="").first():
        return unsent
    records = list(trail.record_set.order_by("position")[:_MAX_RECORDS])
    if not records or until < records[0].at <= statements.one("SELECT clock_timestamp()"):
        return None
    run, lines = statements.one("SELECT audit_database_run()"), []
    if (chain := chains.filter(database_run=run).first()) is None:
        chain, last = Chain(trail=trail, database_run=run), chains.last()
        follows = last and {"chain": last.id.hex, "number": last.length, "hash": last.head}
        detail = {"follows": follows, "cell": own_cell()}
        start = {"type": "chain", "action": "start", "detail": detail}
        lines.append(_append(trail, chain, chain.id, records[0].at, start))
    room, taken = _MESSAGE_BYTES if trail.settings.event_target else _FILE_BYTES, []
    for record in records:
        lines.append(_append(trail, chain, record.id, record.at, json.loads(record.body)))
        taken.append(record.id)
        if (room := room - len(lines[-1])) <= 0:
            break
    statements.changed("DELETE FROM audit_record WHERE id = ANY (%s)", taken)
    chain.unsent, chain.extended = "".join(lines), clock.now()
    chain.save()
    return chain


def mark_delivered(chain: Chain) -> None:
    """Forget the file that `next_file` returned, unless another worker has gone on since."""
    Chain.objects.filter(pk=chain.pk, length=chain.length).update(
        unsent="", delivered=chain.length, delivered_head=chain.head
    )


def own_cell() -> str | None:
    """This store's name in its namespace, if it has joined one."""
    name: str | None = statements.one("SELECT cell FROM namespace")
    return name


def _append(trail: Trail, chain: Chain, record_id: UUID, at: datetime, body: dict[str, Any]) -> str:
    chain.length += 1
    place = {
        "format": format.VERSION,
        "bucket": trail.name,
        "chain": chain.id.hex,
        "number": chain.length,
        "previous": chain.head,
        "id": record_id.hex,
        "time": at.astimezone(UTC).isoformat(timespec="microseconds"),
    }
    chain.head, line = format.encode(body | place)
    return line
