"""The service behind MinIO's ListenBucketNotification and ListenNotification.

A listener gets every change that commits after it has begun, in order for each key. Its rights are
checked again before each batch, and every few seconds.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import groupby
from time import monotonic
from typing import Any, NamedTuple

import orjson
import psycopg

from buckets.configuration.notifications import READ_EVENTS, check_events, is_selected
from objects.access import auditing, authorization
from objects.access.listening import require_listening
from objects.access.parameters import NO_PARAMETERS, Parameters
from objects.access.requester import Requester
from objects.metadata.found import Found
from objects.services.listings import details
from objects.store import Store
from objstore_core.base import namespace
from objstore_core.base.db.pools import LISTING, MISC
from objstore_core.base.errors import (
    AccessDenied,
    InvalidArgument,
    NoSuchBucket,
    OperationNotImplemented,
    StoreError,
)
from objstore_core.base.names import MAX_KEY_BYTES
from objstore_core.base.request_context import RequestContext
from objstore_features.events import minio_records, reads, records
from objstore_features.events.listening import hub
from objstore_features.events.listening.hub import Mailbox
from storage_nodes.journal import changes
from storage_nodes.journal.changes import Change, ObjectChange, RowChange
from storage_nodes.journal.format import Place

log = logging.getLogger("objstore_events.listening.listener")

Record = dict[str, Any]

AUTHORIZE_EVERY_S = 5.0
_BATCH = 500
_BUCKET_EVENTS = {"insert": minio_records.BUCKET_CREATED, "delete": minio_records.BUCKET_REMOVED}
_START = "SELECT change_horizon()::text::bigint, pg_current_snapshot()::text"
# Changes of other buckets count towards the limit, so that a read is bounded. The snapshot leaves
# out what had committed before the listener began.
_READ = """
SELECT c.xid::text::bigint, c.id, b.name, CASE
    WHEN pg_visible_in_snapshot(c.xid, %(began)s::pg_snapshot) THEN NULL
    WHEN c.kind = ANY (%(kinds)s) AND %(watched)s::uuid IN (c.bucket_id, b.tenant_id)
      OR c.kind = 'configuration' AND c.body ->> 'table' = 'bucket'
     AND c.body #>> '{row,tenant_id}' = %(watched)s::uuid::text
    THEN json_build_object('kind', c.kind, 'at', c.at, 'bucket', c.bucket_id, 'key', c.key,
                           'seq', c.seq, 'context', c.context, 'body', c.body - 'extents')::text END
  FROM (SELECT * FROM change
         WHERE (xid, id) > (%(xid)s::text::xid8, %(id)s) AND xid < %(horizon)s::text::xid8
         ORDER BY xid, id LIMIT %(limit)s) c
  LEFT JOIN bucket b ON b.id = c.bucket_id
 ORDER BY c.xid, c.id
"""


@dataclass(frozen=True, kw_only=True)
class Selection:
    """Which events a client wants. None stands for a prefix that the request left out."""

    events: Sequence[str]
    prefix: str | None = None
    suffix: str = ""

    def __post_init__(self) -> None:
        of_objects = [event for event in self.events if event not in _BUCKET_EVENTS.values()]
        if of_objects or not self.events:
            check_events(of_objects)
        if max(len(self.prefix or ""), len(self.suffix)) > MAX_KEY_BYTES:
            raise InvalidArgument(f"A prefix or suffix has at most {MAX_KEY_BYTES} characters.")

    @property
    def has_reads(self) -> bool:
        return any(is_selected(event, self.events) for event in READ_EVENTS)

    def name_of(self, change: Change) -> str | None:
        """MinIO's name for the change, if it is selected."""
        if isinstance(change, RowChange):
            name = _BUCKET_EVENTS.get(change.operation)
            return name if name in self.events else None
        assert isinstance(change, ObjectChange)
        if not (change.key.startswith(self.prefix or "") and change.key.endswith(self.suffix)):
            return None
        names = minio_records.event_name(change), records.event_name(change)
        return names[0] if any(name and is_selected(name, self.events) for name in names) else None


class _Event(NamedTuple):
    bucket: str
    name: str
    change: Change


async def listen(
    store: Store, who: Requester, bucket: str | None, selection: Selection
) -> Listener:
    """Listen to one bucket, or without one to all that the caller's tenant has. Close it."""
    found = await _authorize(store, who, bucket, selection.prefix)
    if found.bucket is not None:
        watched, tenant_id = found.bucket.id, found.bucket.tenant_id
    elif namespace.shared is not None:
        raise OperationNotImplemented("In a namespace of cells, listen to each bucket by itself.")
    else:
        assert found.caller is not None
        watched = tenant_id = found.caller.tenant_id
    [(horizon, began)] = await store.lanes.fetch(MISC, _START)
    mailbox = Mailbox(watched, tenant_id, Place(horizon, 0), selection.has_reads)
    return Listener(store, who, found, selection, mailbox, began)


async def _authorize(store: Store, who: Requester, bucket: str | None, prefix: str | None) -> Found:
    operation = "ListenNotification" if bucket is None else "ListenBucketNotification"
    parameters = Parameters(prefix=prefix)
    found = await authorization.authorize(store, who, operation, bucket, None, parameters)
    if bucket is not None:
        require_listening(found, who, operation, prefix)
    return found


class Listener:
    def __init__(
        self,
        store: Store,
        who: Requester,
        found: Found,
        selection: Selection,
        mailbox: Mailbox,
        began: str,
    ) -> None:
        self._store, self._selection, self._mailbox, self._began = store, selection, mailbox, began
        self._who = Requester(who.credential, who.client, confined_to=mailbox.watched)
        self._bucket = found.question.bucket
        self._secret = found.caller and found.caller.secret
        self._authorized_at = monotonic()
        self._hub = hub.of(store)
        self._hub.join(mailbox)

    async def receive(self, timeout_s: float) -> list[Record] | None:
        """The next records, or none after about `timeout_s`. None when the stream has ended.

        It ends when the caller loses its right, the bucket goes away or the process stops.
        """
        mailbox = self._mailbox
        if not (mailbox.reads or self._can_read()):
            with suppress(TimeoutError):
                await asyncio.wait_for(mailbox.wake_up.wait(), timeout_s)
        mailbox.wake_up.clear()
        if mailbox.is_closed:
            return None
        try:
            return await self._next_records()
        except (StoreError, psycopg.Error) as error:
            if isinstance(error, StoreError) and error.status < 500:
                return None
            # The position has not moved, so nothing is lost while the database is away.
            log.warning("Could not read events for a listener", extra={"why": str(error)})
            await asyncio.sleep(min(timeout_s, 1))
            return []

    def close(self) -> None:
        self._hub.leave(self._mailbox)

    def _can_read(self) -> bool:
        return self._mailbox.is_behind and self._mailbox.position.xid < self._hub.horizon

    async def _next_records(self) -> list[Record]:
        mailbox = self._mailbox
        is_due = monotonic() - self._authorized_at >= AUTHORIZE_EVERY_S
        if not (is_due or mailbox.reads or self._can_read()):
            return []
        async with self._hub.readers:
            pending = [mailbox.reads.popleft() for _ in range(min(len(mailbox.reads), _BATCH))]
            found_changes, end = await self._read_changes() if self._can_read() else ([], None)
            found_changes += [(one["bucket_name"], reads.as_change(one)) for one in pending]
            events = [
                _Event(bucket, name, change)
                for bucket, change in found_changes
                if (name := self._selection.name_of(change))
            ]
            shown = await self._authorized_records(events) if events or is_due else []
        if end is not None:
            mailbox.position = end
            mailbox.is_behind = end.xid < self._hub.horizon
        return shown

    async def _read_changes(self) -> tuple[list[tuple[str, Change]], Place]:
        """The next changes with the names of their buckets, and where they end."""
        horizon, mailbox = self._hub.horizon, self._mailbox
        values = mailbox.position._asdict() | {
            "began": self._began,
            "watched": mailbox.watched,
            "kinds": list(records.KINDS),
            "horizon": horizon,
            "limit": _BATCH,
        }
        rows = await self._store.lanes.fetch(LISTING, _READ, values)
        found: list[tuple[str, Change]] = []
        for xid, change_id, bucket, entry in rows:
            if entry is not None:
                change = changes.parse(Place(xid, change_id), orjson.loads(entry))
                found.append(
                    (change.row["name"] if isinstance(change, RowChange) else bucket, change)
                )
        return found, Place(*rows[-1][:2]) if len(rows) == _BATCH else Place(horizon, 0)

    async def _authorized_records(self, events: list[_Event]) -> list[Record]:
        own = await _authorize(self._store, self._who, self._bucket, self._selection.prefix)
        if (own.caller and own.caller.secret) != self._secret:
            raise AccessDenied()
        self._authorized_at = monotonic()
        shown: list[Record] = []
        for (bucket, is_of_bucket), group in groupby(events, _group_of):
            if is_of_bucket:
                shown += self._bucket_records(own, list(group))
            elif found := own if self._bucket else await self._find_listenable(bucket):
                shown += await self._object_records(found, list(group))
        return shown

    async def _find_listenable(self, bucket: str) -> Found | None:
        try:
            found = await authorization.find(self._store, self._who, bucket)
            require_listening(found, self._who, "ListenNotification", self._selection.prefix)
        except AccessDenied, NoSuchBucket:
            return None
        prefix = self._selection.prefix
        await auditing.read(self._store, self._who, found, "ListenNotification", prefix)
        return found

    def _bucket_records(self, own: Found, events: list[_Event]) -> list[Record]:
        if own.caller is None or not self._allows(own, "ListBuckets"):
            return []
        owner = own.caller.canonical_id
        return [
            minio_records.envelope(replace(change, context=None), name, bucket, owner, {"key": ""})
            for bucket, name, change in events
        ]

    async def _object_records(self, found: Found, events: list[_Event]) -> list[Record]:
        """Metadata needs the right to read the object, and who acted the right to see the rules."""
        bucket, who = found.bucket, replace(self._who, found=found)
        assert bucket is not None
        of_bucket = [
            (name, change)
            for _, name, change in events
            if isinstance(change, ObjectChange) and change.bucket_id == bucket.id
        ]
        subjects = [minio_records.describe_object(change) for _, change in of_bucket]
        names = [(subject["key"], subject.get("versionId")) for subject in subjects]
        described = await details.describe(self._store, who, bucket.name, names)
        shows_actor = self._allows(found, "GetBucketNotificationConfiguration")
        shown: list[Record] = []
        for (name, change), subject, version in zip(of_bucket, subjects, described, strict=True):
            if version.headers is not None and not name.startswith("s3:ObjectRemoved:"):
                subject.update(
                    minio_records.describe_metadata(version.headers, version.metadata or {})
                )
            anonymous = change.context and RequestContext(change.context.operation, "")
            visible = change if shows_actor else replace(change, context=anonymous)
            shown.append(
                minio_records.envelope(visible, name, bucket.name, bucket.canonical_id, subject)
            )
        return shown

    def _allows(self, found: Found, operation: str) -> bool:
        return authorization.allows(found, self._who, operation, None, NO_PARAMETERS)


def _group_of(event: _Event) -> tuple[str, bool]:
    return event.bucket, isinstance(event.change, RowChange)
