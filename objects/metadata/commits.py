"""Commits: rows of concurrent requests, made true by one transaction per batch.

Here: batching, the waiting lane, what follows from an error or a lost answer. Not here: the
judgement (sql/commit.sql), what follows when a decision moved (Store.commit) or a segment was
closed (the verbs).

Promise: a row's outcome is `done` only when its transaction is known to have committed. A data
error fails its own row alone: the batch is rolled back and its rows are replayed one by one. When
the answer to a batch is lost, each row is looked up by its id under its key's lock; what is not
found is unknown, not failed.
"""

from __future__ import annotations

import asyncio
import logging
import re
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Any
from uuid import UUID

import orjson
import psycopg

from buckets import directory
from buckets.configuration.object_lock import DefaultRetention
from buckets.configuration.replication import PENDING, ReplicationConfiguration
from buckets.values import BucketView
from objects.metadata.found import Found
from objstore_core.base import clock, failpoints, request_context
from objstore_core.base.db.coalesce import Coalescer
from objstore_core.base.db.pools import COMMIT, MISC, WAITING, Lanes
from objstore_core.base.errors import (
    AccessDenied,
    AuditUnavailable,
    FailpointRaised,
    InternalError,
    SlowDown,
    StorageFull,
    StoreError,
    UnknownOutcome,
)
from objstore_core.base.observability import metrics
from storage_nodes.located import Stored

log = logging.getLogger("objects.commits")

MAX_BATCH = 64
# A Complete of more takes so long that others do not wait behind it.
_MANY_PARTS = 500
_NEW_VERSIONS = frozenset({"put", "complete", "delete", "replica"})

IN_TRANSACTION = failpoints.declare(
    "commit.in_transaction", point="C5", doc="A batch has run, its COMMIT has not been sent."
)
UNANSWERED = failpoints.declare(
    "commit.unanswered", point="C6", doc="A batch's COMMIT has been sent, its answer not read."
)

# A lock was not had in time; the statement took too long.
_TOO_LATE = frozenset({"55P03", "57014"})
# A deadlock, a serialization failure.
_RIVALS = frozenset({"40P01", "40001"})

_COMMIT = b"SELECT * FROM commit_versions($1, $2, $3, $4, $5, $6, $7)"
_COMMIT_ALL = b"SELECT * FROM commit_all_versions($1, $2, $3, $4, $5, $6, $7)"
_LONE_PUT = b"SELECT * FROM commit_lone_put($1, $2, $3, $4, $5, $6, $7)"
_LONE_DELETE = b"SELECT * FROM commit_lone_delete($1, $2, $3)"
_COMMIT_RENAMES = b"SELECT * FROM commit_renames($1)"
_SETTLE = "SELECT * FROM settle(%s::uuid, %s, %s::uuid, %s)"


class Row:
    """One change of one key, or of one upload.

    `fresh`: what this row's bytes were just written as; `shared`: segments whose bytes it refers to
    once more, with the layout epoch they were found under.
    """

    __slots__ = (
        "_has_own_retention", "body", "conditions", "context", "decision", "fresh", "has_quota",
        "ignores_quota", "key", "kind", "shared",
    )  # fmt: skip

    def __init__(
        self,
        kind: str,
        found: Found,
        key: str,
        body: dict[str, Any],
        *,
        conditions: dict[str, Any] | None = None,
        fresh: list[Stored] | None = None,
        shared: dict[UUID, int] | None = None,
    ) -> None:
        self.kind = kind
        self.key = key
        self.body = body
        self.conditions = conditions
        self.fresh = fresh
        self.shared = shared
        self.ignores_quota = False
        self.context = request_context.current_fields()
        self._has_own_retention = body.get("lock_mode") is not None
        self.decide(found)

    def decide(self, found: Found) -> None:
        """Tie the row to the configuration that was found; the commit checks that it still
        holds."""
        self.decision = found.decision
        body, bucket = self.body, found.bucket
        self.has_quota = bucket is not None and bucket.has_quota
        if body.get("replication") == PENDING:
            del body["replication"]
        if bucket is None or not bucket.plan.has_commit_rules:
            return
        if bucket.role and not self._is_local_upkeep():
            raise directory.unavailable(bucket.name)
        if bucket.closed_groups:
            self._refuse_closed_group(bucket)
        rules = bucket.configuration.get(ReplicationConfiguration)
        if rules is not None and self.kind in _NEW_VERSIONS and not body.get("replication"):
            is_marker = self.kind == "delete" or body.get("is_marker")
            matching = rules.matching(self.key, body.get("tags", {})).values()
            if any(rule.delete_markers or not is_marker for rule in matching):
                body["replication"] = PENDING
        if bucket.object_lock and not self._has_own_retention:
            self._retain(bucket.configuration.get(DefaultRetention))

    def _is_local_upkeep(self) -> bool:
        """A copy of a bucket accepts what comes from its home, and what no client can see."""
        is_rewrap = self.kind == "amend" and self.body["set"].keys() == {"encryption"}
        return is_rewrap or self.kind in ("mirror", "move")

    def _refuse_closed_group(self, bucket: BucketView) -> None:
        """A drive group may be reserved for another tenant while a body is being written to it."""
        name = self.body.get("storage_policy")
        if self.kind == "move" and (self.body.get("extents") or "transfer" in self.body):
            name = self.body["set"]["storage_policy"]
        if name and bucket.is_closed(name):
            raise SlowDown("The bucket's drive group has changed. Send the request again.")

    def _retain(self, default: DefaultRetention | None) -> None:
        """Give a new version the bucket's default retention. Delete markers are never locked."""
        if self.kind not in ("put", "complete", "replica") or self.body.get("is_marker"):
            return
        self.body["lock_mode"] = default and default.mode
        self.body["lock_until"] = default and default.until(clock.now().replace(microsecond=0))


class Outcome:
    """What became of a row. `outcome`: done, busy, moved, closed, precondition, absent, locked,
    ..."""

    __slots__ = ("is_marker", "is_null", "last_modified", "outcome", "seq", "version_id")

    def __init__(self, row: tuple[Any, ...]) -> None:
        self.outcome: str
        self.version_id: UUID | None
        self.seq: int | None
        self.last_modified: datetime
        self.is_null: bool
        self.is_marker: bool
        (
            self.outcome, self.version_id, self.seq, self.last_modified, self.is_null,
            self.is_marker,
        ) = row[:6]  # fmt: skip


class Commits:
    """The commit lanes of one process."""

    __slots__ = ("_admits", "_batches", "_lanes", "_waiting")

    def __init__(
        self, lanes: Lanes, *, connections: int, waiting: int, admits: bool = True
    ) -> None:
        self._lanes = lanes
        # False only in the campaign that must then lose data.
        self._admits = admits
        self._batches: Coalescer[Row, Outcome] = Coalescer(
            self._send, max_batch=MAX_BATCH, lanes=connections
        )
        self._waiting: Coalescer[Row, Outcome] = Coalescer(
            self._send_waiting, max_batch=1, lanes=waiting
        )

    async def commit(self, row: Row, group: UUID | None) -> Outcome:
        """Make the row true, or say why not. `group` (the tenant) is who takes turns with
        others."""
        # How many parts an Abort drops only the database knows.
        if row.kind == "abort" or len(row.body.get("part_ids", ())) > _MANY_PARTS:
            return await self._waiting.ask(row, group)
        outcome = await self._batches.ask(row, group)
        if outcome.outcome == "busy":
            outcome = await self._waiting.ask(row, group)
        return outcome

    async def commit_all(self, rows: list[Row], group: UUID | None) -> list[Outcome]:
        """Commit the rows in one transaction. Unless every outcome is `done`, nothing changed."""
        if len(rows) <= 1:
            return [await self.commit(row, group) for row in rows]
        parameters = _parameters(rows, admits=self._admits, waits=True)
        try:
            answer = await self._lanes.call(WAITING, _COMMIT_ALL, parameters)
        except UnknownOutcome:
            metrics.commit_unknown.add()
            raise
        except psycopg.Error as why:
            raise _refusal(why) from why
        metrics.commit_batches.add()
        metrics.commit_rows.add(by=len(rows))
        return [Outcome(one) for one in answer]

    async def commit_renames(self, request: bytes) -> tuple[Outcome, int]:
        """Run `commit_renames`, which is idempotent, so it is sent again if its answer is lost."""
        try:
            answer = await self._lanes.call(WAITING, _COMMIT_RENAMES, [request])
        except UnknownOutcome:
            metrics.commit_unknown.add()
            try:
                answer = await self._lanes.call(WAITING, _COMMIT_RENAMES, [request])
            except (psycopg.Error, StoreError) as why:
                raise UnknownOutcome() from why
        except psycopg.Error as why:
            raise _refusal(why) from why
        metrics.commit_batches.add()
        outcome, place = answer[0]
        return Outcome((outcome, None, None, None, False, False)), place

    async def drain(self) -> None:
        await self._batches.drain()
        await self._waiting.drain()

    async def _send(self, rows: list[Row]) -> list[Outcome | BaseException]:
        if len(rows) == 1:
            return [await self._alone(rows[0], COMMIT)]
        try:
            return list(await self._transact(COMMIT, rows))
        except UnknownOutcome:
            return await asyncio.gather(*(self._settle(row) for row in rows))
        except psycopg.Error as why:
            if why.sqlstate in _TOO_LATE:
                # Each of them would wait as long again.
                return [SlowDown() for _ in rows]
            # One row's error has rolled back all of them.
            return [await self._alone(row, COMMIT) for row in rows]
        except _Unwritable:
            return [await self._alone(row, COMMIT) for row in rows]

    async def _send_waiting(self, rows: list[Row]) -> list[Outcome | BaseException]:
        return [await self._alone(row, WAITING) for row in rows]

    async def _alone(self, row: Row, role: str) -> Outcome | BaseException:
        try:
            return (await self._transact(role, [row]))[0]
        except UnknownOutcome:
            return await self._settle(row)
        except psycopg.Error as why:
            return _refusal(why)
        except _Unwritable as why:
            log.error("Could not serialize a commit", extra={"key": row.key, "why": str(why)})
            return InternalError()
        except StoreError as why:
            return why

    async def _transact(self, role: str, rows: list[Row]) -> list[Outcome]:
        # The verbs' own failpoints look at the control file on every request: these two need not.
        is_one_step = IN_TRANSACTION.arming is None and UNANSWERED.arming is None
        call = self._lanes.call if is_one_step else self._step_by_step
        if len(rows) == 1 and role == COMMIT and (lone := _lone_call(rows[0])):
            [one] = await call(role, *lone)
            if one[0] is not None:
                metrics.commit_batches.add()
                metrics.commit_rows.add()
                return [Outcome(one)]
        try:
            parameters = _parameters(rows, admits=self._admits, waits=role == WAITING)
        except TypeError as why:
            raise _Unwritable(str(why)) from why
        answer = await call(role, _COMMIT, parameters)
        metrics.commit_batches.add()
        metrics.commit_rows.add(by=len(rows))
        return [Outcome(one) for one in answer]

    async def _step_by_step(
        self, role: str, statement: bytes, parameters: Sequence[bytes | None]
    ) -> list[tuple[Any, ...]]:
        """The same transaction with a seam before its COMMIT and one before the answer to it."""
        async with self._lanes.transaction(role) as connection:
            cursor = await connection.execute(
                re.sub(rb"\$\d+", b"%s", statement),
                [None if one is None else one.decode() for one in parameters],
            )
            answer = await cursor.fetchall()
            if answer[0][0] is None:
                return answer  # a lone commit declined, and changed nothing
            await IN_TRANSACTION.reach()
            committing = asyncio.ensure_future(connection.execute("COMMIT"))
            await asyncio.sleep(0.001)  # the loop puts it on the wire
            try:
                await UNANSWERED.reach()
            except FailpointRaised as lost:
                raise UnknownOutcome() from lost
            finally:
                await committing
        return answer

    async def _settle(self, row: Row) -> Outcome | BaseException:
        """What became of a row whose answer was lost: its id tells, once its key's lock is had."""
        metrics.commit_unknown.add()
        sought = row.body.get("id")
        if sought is None:
            return UnknownOutcome()
        try:
            found = await self._lanes.fetch(
                MISC,
                _SETTLE,
                (row.body["bucket_id"], row.key, sought, row.body.get("upload_id")),
                writes=True,
            )
        except psycopg.Error, StoreError:
            return UnknownOutcome()
        return Outcome(found[0]) if found else UnknownOutcome()


class _Unwritable(Exception):
    """A row holds what JSON cannot say; nothing was sent."""


def _lone_call(row: Row) -> tuple[bytes, list[bytes | None]] | None:
    """The statement of sql/lone_commit.sql for a row, if it has one."""
    if row.conditions is not None or row.shared or row.has_quota:
        return None
    if row.kind == "delete":
        statement, place = _LONE_DELETE, []
    elif row.kind == "put" and row.fresh and (stored := row.fresh[0]).kind == "open":
        segment, length = stored.segment_id, stored.length
        if row.body["extents"] != [(segment, stored.offset, length, 0, length)]:
            return None
        statement = _LONE_PUT
        place = (b"%032x %d %d %d" % (segment.int, stored.epoch, stored.offset, length)).split()
    else:
        return None
    try:
        context = None if row.context is None else orjson.dumps(row.context)
        return statement, [orjson.dumps(row.body), orjson.dumps(row.decision), context, *place]
    except TypeError as why:
        raise _Unwritable(str(why)) from why


def _parameters(rows: list[Row], *, admits: bool, waits: bool) -> list[bytes]:
    """A batch as the commit function takes it, in PostgreSQL's text form."""
    decisions: dict[int, int] = {}
    listed: list[dict[str, Any]] = []
    seen: set[tuple[UUID, str]] = set()
    fresh: dict[UUID, Stored] = {}
    shared: set[tuple[UUID, int]] = set()
    items = []
    bodies = []
    for row in rows:
        identity = id(row.decision)
        place = decisions.get(identity)
        if place is None:
            place = decisions[identity] = len(listed)
            listed.append(row.decision)
        item: dict[str, Any] = {"kind": row.kind, "decision": place}
        if row.conditions is not None:
            item["conditions"] = row.conditions
        if row.ignores_quota:
            item["ignores_quota"] = True
        if row.context is not None:
            item["context"] = row.context
        key = (row.body["bucket_id"], row.key)
        if key in seen:
            item["repeated"] = True
        seen.add(key)
        if row.fresh:
            for stored in row.fresh:
                if stored.kind != "open":
                    item.setdefault("stored", []).append(stored.segment_id)
                if admits:
                    fresh[stored.segment_id] = stored
        if row.shared:
            shared.update(row.shared.items())
        items.append(item)
        bodies.append(row.body)
    return [
        orjson.dumps({"decisions": listed, "rows": items, "bodies": bodies}),
        _array(segment.hex for segment in fresh),
        _array(str(stored.epoch) for stored in fresh.values()),
        _array(stored.kind for stored in fresh.values()),
        _array(segment.hex for segment, _ in shared),
        _array(str(epoch) for _, epoch in shared),
        b"t" if waits else b"f",
    ]


def _array(items: Iterable[str]) -> bytes:
    """An array of words that need no quotes."""
    return f"{{{','.join(items)}}}".encode()


def _refusal(why: psycopg.Error) -> StoreError:
    """The error of a row the database refused while it was alone."""
    if why.sqlstate in _TOO_LATE or why.sqlstate in _RIVALS:
        return SlowDown()
    if isinstance(why, psycopg.errors.DiskFull):
        return StorageFull("The metadata database is full.")
    if getattr(why.diag, "constraint_name", None) == "lock":
        return AccessDenied()
    if getattr(why.diag, "constraint_name", None) == "audit_backlog":
        metrics.audit_refused.add()
        return AuditUnavailable()
    refused = InternalError()
    refused.__cause__ = why
    return refused
