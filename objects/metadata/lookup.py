"""Look-ups: the questions of concurrent requests, answered by one statement in one snapshot.

Here: batching, and turning a row of the answer into `Found`. Not here: the SQL (sql/lookup.sql),
what is remembered of keys and buckets (identities), any decision.

Promise: a question joins only a batch that has not been sent, so its answer holds everything
committed before it was asked; what is remembered is used only at the revisions the answer shows.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Awaitable, Callable
from time import monotonic
from typing import Any, NamedTuple, NoReturn
from uuid import UUID

import orjson

from buckets.directory import COPIES
from buckets.values import BucketView
from objects.metadata import version_aliases
from objects.metadata.access_epoch import Epochs, Names
from objects.metadata.found import Found, Question, VersionView, locations_of
from objects.metadata.identities import Remembered
from objects.metadata.long_lists import LongLists, Texts
from objects.metadata.version_cache import VersionCache
from objstore_core.base.db.coalesce import Coalescer
from objstore_core.base.db.pools import LOOKUP, MISC, Lanes, Row
from objstore_core.base.errors import InternalError
from objstore_core.base.io import load
from objstore_core.base.observability import metrics
from objstore_core.tenants.principal import Caller
from storage_nodes.located import Located

MAX_BATCH = 64
# A turn of an idle loop takes microseconds. At 32 connections one turn makes batches of 14, four
# make them so much larger that a GET or HEAD takes a tenth less CPU; twelve do no more.
_TURNS = 4
# Waiting for more would put all requests in one batch, and leave this process idle during it.
_SEND_FROM = 8
# What answers every question, what answers those about current versions, and what answers those
# about no version.
_ANY = b"SELECT * FROM find_any($1)"
_CURRENT = b"SELECT * FROM find_current($1)"
_WHO = b"SELECT * FROM find_who($1)"
_ONE = b"SELECT * FROM find_one($1, $2, $3)"
# For a caller and a bucket that the access epoch confirms.
_EPOCH = b"SELECT access_epoch()"
_ONE_KNOWN = (
    b"SELECT access_epoch(), v.* FROM (SELECT) one LEFT JOIN current_version($1, $2) v ON true"
)
_KNOWN = b"""
SELECT access_epoch(), v.* FROM json_array_elements_text($2) WITH ORDINALITY AS q (key, place)
  LEFT JOIN LATERAL current_version($1, q.key) v ON true ORDER BY q.place
"""
# Beyond this, what `find_current` saves on each row outweighs its longer set-up.
_MAX_KNOWN = 16
_LOCATIONS = "SELECT locate(%s)"
_REST = "SELECT parts, locations FROM find_rest(%s)"
# The columns that the answer may cut short, and how: see sql/lookup.sql.
_ID, _PARTS_AT, _LOCATIONS_AT = 6, 17, 21
_MOST_LOCATIONS = 64
_LEAST_TEXT = 100  # of one location
_STANDINGS = 10_000

Screen = Callable[[str, BucketView | None], Awaitable[BucketView | None]]
Guard = Callable[[str], Awaitable[None]]


class _Standing(NamedTuple):
    """What a name, a bucket and the revisions of a look-up come to."""

    revisions: Row
    caller: Caller | None
    bucket: BucketView | None
    decision: dict[str, Any]


# A row, and the cached caller and bucket if they are of the row's revisions.
_Answer = tuple[_Standing | None, Row]


class Lookups:
    """The look-ups of one process."""

    __slots__ = (
        "_asked",
        "_buckets",
        "_callers",
        "_epochs",
        "_guard",
        "_is_asking_alone",
        "_lanes",
        "_long",
        "_standings",
        "_versions",
        "screen",
    )  # fmt: skip

    def __init__(
        self,
        lanes: Lanes,
        callers: Remembered[Caller],
        buckets: Remembered[BucketView],
        connections: int,
    ) -> None:
        self._lanes = lanes
        self._callers = callers
        self._buckets = buckets
        self._is_asking_alone = False
        self._epochs = Epochs(lanes)
        self._long = LongLists(self._rest)
        self._versions = VersionCache()
        # In a namespace, this decides what clients see of a bucket that is missing or only a copy.
        self.screen: Screen | None = None
        self._guard: Guard | None = None
        self._asked: Coalescer[Question, _Answer] = Coalescer(
            self._send, max_batch=MAX_BATCH, lanes=connections, turns=_TURNS, send_from=_SEND_FROM
        )
        # The last of each name and bucket: all would hold every state of a bucket's documents.
        self._standings: OrderedDict[tuple[str | None, str | None], _Standing] = OrderedDict()

    def set_guard(self, guard: Guard | None) -> None:
        """The guard raises for a bucket that must not be served. Only its approvals are cached."""
        self._guard = guard
        self._standings.clear()

    async def look(self, question: Question) -> Found:
        """What there is, as of now."""
        if question.alias and question.bucket and question.key:
            question.version = await version_aliases.resolve(
                self._lanes, question.bucket, question.key, question.alias
            )
        if load.is_alone and not self._is_asking_alone:
            # A request with several questions at once batches all but the first.
            self._is_asking_alone = True
            try:
                [(standing, row)] = await self._send([question])
            finally:
                self._is_asking_alone = False
        else:
            standing, row = await self._asked.ask(question)
        if standing is None and (standing := await self._standing(question, row)) is None:
            return await self.look(question)
        bucket = standing.bucket
        if bucket is None or question.key is None or row[_ID] is None:
            version = None
        elif _is_cut_short(row):
            long = await self._long.of(row[_ID], (bucket.id, question.key))
            if long is None:  # deleted since
                return await self.look(question)
            version = VersionView(row[_ID:], long)
        else:
            version = self._versions.decode(row[_ID:])
        return Found(question, standing.caller, bucket, version, standing.decision)

    def remembered(self, question: Question) -> Found | None:
        """Who asks and of what, as the last look-up found it: for what a commit checks again."""
        assert question.key is None
        standing = self._standings.get((question.access_key, question.bucket))
        if standing is None:
            return None
        self._callers.hit(standing.caller)
        self._buckets.hit(standing.bucket)
        return Found(
            question,
            standing.caller,
            standing.bucket,
            None,
            standing.decision,
            is_remembered=True,
        )

    async def locations(self, version: VersionView) -> list[Located]:
        """Where the bytes of a version are now; empty when it is gone."""
        self._long.forget(version.id)
        rows = await self._lanes.fetch(MISC, _LOCATIONS, (version.id,))
        locations = locations_of(rows[0][0])
        if locations and sum(one.length for one in locations) < version.stored_size:
            await self.refuse_incomplete()
        return locations

    async def refuse_incomplete(self) -> NoReturn:
        """For a version that has lost extent rows. The others would give shifted bytes."""
        await self._lanes.fetch(MISC, "SELECT metadata_suspect()", writes=True)
        raise InternalError(
            "The object's metadata is incomplete. A check of the database is queued."
        )

    async def drain(self) -> None:
        await self._asked.drain()

    async def _rest(self, version_id: UUID) -> Texts | None:
        rows = await self._lanes.fetch(MISC, _REST, (version_id,))
        return rows[0] if rows else None

    async def _send(self, questions: list[Question]) -> list[_Answer]:
        metrics.lookup_batches.add()
        metrics.lookup_rows.add(by=len(questions))
        first, period = questions[0], self._epochs.period
        names = first.access_key, first.bucket
        revisions = period.confirmed.get(names)
        if revisions and monotonic() < period.until and (short := _shortened(questions, revisions)):
            rows = await self._lanes.call(LOOKUP, *short)
            if rows[0][0] == period.epoch:
                standing = self._current(names, revisions, len(questions))
                if short[0] is _EPOCH:
                    return [(standing, revisions)] * len(questions)
                return [(standing, revisions + row[1:]) for row in rows]
            period.until = 0.0
        period = await self._epochs.before_full_lookup()
        answers = await self._send_full(questions)
        # The epoch does not cover temporary credentials, whose names have a colon.
        if (standing := answers[0][0]) and period.until and ":" not in (first.access_key or ""):
            period.confirmed[names] = standing.revisions
        return answers

    async def _send_full(self, questions: list[Question]) -> list[_Answer]:
        first = questions[0]
        if len(questions) == 1 and first.key and first.bucket and first.version is None:
            credential = None if first.access_key is None else first.access_key.encode()
            names = (credential, first.bucket.encode(), first.key.encode())
            if rows := await self._lanes.call(LOOKUP, _ONE, names):
                return [(self._current((first.access_key, first.bucket), rows[0], 1), rows[0])]
        return await self._send_batch(questions)

    def _current(self, names: Names, row: Row, uses: int) -> _Standing | None:
        """The cached caller and bucket, if they are of the row's revisions."""
        standing = self._standings.get(names)
        if standing is None or standing.revisions != row[:6]:
            return None
        self._callers.hit(standing.caller, uses)
        self._buckets.hit(standing.bucket, uses)
        return standing

    async def _send_batch(self, questions: list[Question]) -> list[_Answer]:
        statement = _WHO
        for question in questions:
            if question.version is not None:
                statement = _ANY
                break
            if question.key is not None:
                statement = _CURRENT
        alike: dict[tuple[str | None, str | None], list[int]] = {}
        for place, question in enumerate(questions):
            alike.setdefault((question.access_key, question.bucket), []).append(place)
        asked: list[dict[str, Any]] = []
        for (access_key, bucket), places in alike.items():
            asked.append({"a": access_key, "b": bucket, "k": [questions[n].key for n in places]})
            if statement is _ANY:
                asked[-1]["v"] = [questions[n].version for n in places]
        rows = iter(await self._lanes.call(LOOKUP, statement, (orjson.dumps(asked),)))
        answers: list[_Answer] = [(None, ())] * len(questions)
        for names, places in alike.items():
            row = next(rows)
            standing = self._current(names, row, len(places))
            answers[places[0]] = standing, row
            for place in places[1:]:
                answers[place] = standing, row if statement is _WHO else next(rows)
        return answers

    async def _standing(self, question: Question, row: Row) -> _Standing | None:
        """Who asks and of what, remembered for those who ask the same at the same revisions; None
        when the bucket was deleted and made anew since: the row's version is of the old one.
        """
        known = self._current((question.access_key, question.bucket), row, 1)
        if known is not None:  # by another request of the batch
            return known
        caller: Caller | None = None
        bucket: BucketView | None = None
        principal: tuple[int, ...] = row[:3]
        house: tuple[int, ...] = row[4:6]
        if principal[0] is not None:
            caller = self._callers.known(question.access_key, principal)
            if caller is None:
                fresh = await self._callers.fresh(question.access_key)
                if fresh is not None:
                    principal, caller = fresh
        if row[3] is not None:
            bucket = self._buckets.known(question.bucket, house)
            if bucket is None:
                loaded = await self._buckets.fresh(question.bucket)
                if loaded is not None:
                    house, bucket = loaded
                    if str(bucket.id) != row[3]:
                        return None
        is_copy = bucket is not None and bucket.role in COPIES
        if self.screen is not None and question.bucket and (bucket is None or is_copy):
            bucket = await self.screen(question.bucket, bucket)
        elif self._guard is not None and bucket is not None:
            await self._guard(bucket.name)
        standing = _Standing(row[:6], caller, bucket, _decision(caller, principal, bucket, house))
        is_known = bucket is not None and (caller is not None or question.access_key is None)
        if is_known and not is_copy and principal == row[:3] and house == row[4:6]:
            self._standings[question.access_key, question.bucket] = standing
            if len(self._standings) > _STANDINGS:
                self._standings.popitem(last=False)
        else:
            self._standings.pop((question.access_key, question.bucket), None)
        return standing


def _shortened(questions: list[Question], revisions: Row) -> tuple[bytes, tuple[bytes, ...]] | None:
    """A statement and its parameters, if one caller asks about one bucket's current versions."""
    first = questions[0]
    for one in questions:
        if (
            one.version is not None
            or one.bucket != first.bucket
            or one.access_key != first.access_key
        ):
            return None
    if len(questions) == 1 and first.key is not None:
        return _ONE_KNOWN, (revisions[3].encode(), first.key.encode())
    keys = [one.key for one in questions]
    if keys.count(None) == len(keys):
        return _EPOCH, ()
    return (
        (_KNOWN, (revisions[3].encode(), orjson.dumps(keys))) if len(keys) <= _MAX_KNOWN else None
    )


def _is_cut_short(row: Row) -> bool:
    locations: str | None = row[_LOCATIONS_AT]
    if row[_PARTS_AT] == "[]":
        return True
    if locations is None or len(locations) < _MOST_LOCATIONS * _LEAST_TEXT:
        return False
    return len(orjson.loads(locations)) > _MOST_LOCATIONS


def _decision(
    caller: Caller | None,
    principal: tuple[int, ...],
    bucket: BucketView | None,
    house: tuple[int, ...],
) -> dict[str, Any]:
    """What the commit re-checks. A batch recognises equal ones when they are one object."""
    if bucket is None:
        return {}
    decision = {
        "bucket": bucket.id,
        "bucket_revision": house[0],
        "owner_revision": house[1],
    }
    if caller is not None:
        decision.update(
            key=caller.key_id,
            key_revision=principal[0],
            user_revision=principal[1],
            tenant_revision=principal[2],
        )
    return decision
