"""Sending a link's backlog: keys in parallel, and each key's changes in order."""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from functools import partial

from django.db import transaction
from django.db.models import Exists, OuterRef
from django.db.models.functions import Now

from buckets import directory
from buckets.values import BucketView
from objects import blocking
from objects.models import Version
from objstore_core.base import backoff
from objstore_core.base.errors import BucketInConflict, DataLost, OutdatedDatabase, StoreError
from objstore_core.base.io import bridge
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_features.replication.access import source_access
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.errors import Down, Refused, SendAlone, Unavailable, reason_of
from objstore_features.replication.models import Link, Transfer
from objstore_features.replication.sending import large_objects, ordering
from objstore_features.replication.sending.catalog_order import CatalogOrder
from objstore_features.replication.targets.base import Target
from objstore_features.replication.targets.local import LocalTarget
from objstore_features.replication.targets.objstore import ObjstoreTarget
from objstore_features.replication.targets.plain import PlainTarget
from objstore_features.replication.transfers import backlog, links
from objstore_features.replication.transfers.changes import Change
from objstore_features.replication.transfers.links import delegation_of
from objstore_features.replication.transfers.pump import LARGE_BEGUN, SMALL_QUEUE, Pump, Work

log = logging.getLogger("replication.sender")

MAX_BACKOFF_S = 300
OUTAGE_WAIT_S = 10.0
# Transfers in flight. Each one that is not small holds a few windows of bytes.
_SLOTS = {"small": 32, "medium": 4, "large": 4}
# After a success, so many requests may go unanswered before the destination is suspected.
_BENEFIT_OF_DOUBT = 32

_ASSIGN_ORDINALS = """
    SELECT assign_ordinals(bucket_id, key, last_modified, false) FROM (
        SELECT DISTINCT bucket_id, key, last_modified FROM version WHERE among(id, %s)) seconds
"""
# What is sent to a plain server depends on the ids there of the key's other versions.
_TAKE_OVER_KEYS = """
    SELECT take_handover(v) FROM version v
     WHERE same(bucket_id, %s) AND key = ANY (%s)
       AND EXISTS (SELECT FROM replication_handover WHERE version_id = v.id OFFSET 0)
     ORDER BY key, rank DESC
"""
_ADOPT = "SELECT adopt_version(v) FROM version v WHERE among(id, %s)"


@contextmanager
def connect(link: Link, principal: Principal) -> Iterator[Target]:
    """The link's destination, if the bucket's tenant may still use it."""
    bucket = BucketView.of(link.bucket)
    target: Target
    try:
        remote = links.remote_of(bucket, link.destination)
        directory.require_confirmed(bucket.name, None if remote else link.target_bucket)
        if remote is None:
            target = LocalTarget(
                blocking.store(), links.local_destination(bucket, link.destination), principal
            )
    except StoreError as error:
        raise Down(error.message) from error
    if remote is not None:
        due = Transfer.objects.filter(link=OuterRef("pk")).exclude(retry_at__gt=Now())
        bandwidth = remote.bandwidth / max(1, remote.link_set.filter(Exists(due)).count())
        if remote.is_objstore:
            target = ObjstoreTarget(remote, link.target_bucket, bandwidth)
        else:
            target = PlainTarget(blocking.store(), link, remote, bandwidth)
    try:
        yield target
    finally:
        bridge.run(target.close())


@dataclass
class _Result:
    """One step of a transfer. `counts` is false for an error that may not be the object's fault."""

    transfer: Transfer
    is_done: bool = False
    error: Exception | None = None
    counts: bool = True


class Sender:
    """Sends what is due on one link."""

    def __init__(self, link: Link, target: Target, principal: Principal) -> None:
        self._link, self._target, self._principal = link, target, principal
        self._pump: Pump[str] = Pump(_SLOTS)
        self._results: deque[_Result] = deque()
        self._outage: Unavailable | None = None
        self._doubts_left = 0
        self._catalog_order = CatalogOrder(link)
        # After an outage, untried transfers go first, in case those that failed were its cause.
        self._prefers_new = bool(link.last_error)

    def steps(self) -> Generator[tuple[int, bool]]:
        """Yield how many transfers have finished, and whether nothing is in flight.

        Raises `Unavailable` if the destination seems to be down.
        """
        pump = self._pump
        try:
            while Link.objects.filter(id=self._link.id).exists():
                if self._target.unresumable or (not pump.busy and pump.is_turn_over):
                    pump.begin_turn()
                self._principal.refresh()
                has_found = self._start()
                if not pump.busy and self._outage is not None and pump.is_paused:
                    raise self._outage
                is_idle = not (pump.busy or has_found or pump.is_turn_over)
                if is_idle and not self._catalog_order.release():
                    return
                pump.wait()
                yield self._record(), not pump.busy
        finally:
            pump.close()
            self._record()

    def _start(self) -> bool:
        """Fill the lanes. Returns whether any key was due, even if it turned out to be held."""
        has_found, link = False, self._link
        self._pump.small_capacity = SMALL_QUEUE * (2 if self._target.takes_batches else 1)
        for lane in _SLOTS:
            if not (room := self._pump.room(lane)):
                continue
            count = LARGE_BEGUN if lane == "large" else room
            find = partial(ordering.next_keys, link, lane, self._pump.busy, count)
            keys = (self._prefers_new and find(is_new=True)) or find(is_new=False)
            if keys:
                has_found = True
                # Each transaction locks its keys, so it takes a bounded number of them.
                for first in range(0, min(room, len(keys)), SMALL_QUEUE):
                    self._start_keys(lane, keys[:room][first : first + SMALL_QUEUE])
        return has_found

    def _start_keys(self, lane: str, keys: list[str]) -> None:
        self._catalog_order.prepare(keys)
        runs = {run[0].transfer.key: run for run in self._load(lane, keys)}

        def batched(key: str) -> Work | None:
            fits = lane == "small" and all(change.fits_batch for change in runs[key])
            if fits and self._target.takes_batches:
                return partial(self._send, lane, runs[key], in_batch=True)
            return None

        singly = {key: partial(self._send, lane, run) for key, run in runs.items()}
        self._pump.start(lane, singly, batched)

    @transaction.atomic
    def _load(self, lane: str, keys: list[str]) -> list[list[Change]]:
        link = self._link
        backlog.lock_keys((), link.bucket_id, keys)
        if not (link.is_tracked or self._target.keeps_identity):
            statements.rows(_TAKE_OVER_KEYS, link.bucket_id, keys)
        store, bucket = blocking.store(), BucketView.of(link.bucket)
        find = partial(ordering.runs, link, lane, keys, is_plain=not self._target.keeps_identity)
        runs = find()
        while self._catalog_order.hold(bucket, [one for run in runs for one in run]):
            runs = find()
        ids = [one.version_id for run in runs for one in run if one.action != "delete"]
        statements.rows(_ASSIGN_ORDINALS, ids)
        versions = Version.objects.in_bulk(ids)
        # Under the bucket's lock, so that no transfer runs as the principal of earlier rules.
        self._principal.refresh(delegation_of(bucket))
        return [
            [
                Change(store, bucket, link.destination, one, versions.get(one.version_id))
                for one in run
            ]
            for run in runs
        ]

    async def _send(self, lane: str, changes: list[Change], *, in_batch: bool = False) -> None:
        apply = self._target.apply_in_batch if in_batch else self._target.apply
        for change in changes:
            result = _Result(change.transfer)
            try:
                _refuse_if_overtaken(change)
                await source_access.authorize(self._principal, change)
                if self._target.keeps_identity:
                    await large_objects.require_segments_replicated(change)
                result.is_done = await apply(change)
            except SendAlone:
                return  # it is still due, and is loaded and authorized again
            except Exception as error:
                if not isinstance(error, Refused | Unavailable | StoreError):
                    log.exception("Replication failed", extra={"key": change.transfer.key})
                result.error, result.counts = error, not self._is_outage(error)
            else:
                if change.version is not None or change.transfer.action == "delete":
                    self._doubts_left, self._prefers_new = _BENEFIT_OF_DOUBT, False
                    self._pump.pause(0)
            self._results.append(result)
            if not (result.is_done and self._pump.is_open(lane)):
                return

    def _is_outage(self, error: Exception) -> bool:
        if isinstance(error, OutdatedDatabase | BucketInConflict):
            error = Down(error.message)
        if not isinstance(error, Unavailable):
            return False
        if self._doubts_left and not isinstance(error, Down):
            self._doubts_left -= 1
            return False
        self._outage, self._doubts_left = error, 0
        self._pump.pause(OUTAGE_WAIT_S)
        return True

    def _record(self) -> int:
        results = [self._results.popleft() for _ in range(len(self._results))]
        if not results:
            return 0
        link = self._link
        with transaction.atomic():
            backlog.lock_keys((), link.bucket_id, {one.transfer.key for one in results})
            results = _still_queued(results)
            done = [one.transfer for one in results if one.is_done]
            ids = {one.transfer.version_id for one in results if one.transfer.action != "delete"}
            if not link.is_tracked:
                statements.rows(_ADOPT, list(ids))
            ids.update(self._target.follow_up(done))
            Transfer.objects.filter(id__in=[one.id for one in done]).delete()
            reasons = [_postpone(one) for one in results if not one.is_done]
            backlog.set_status(ids)
        reason = next(filter(None, reversed(reasons)), "")
        Link.objects.filter(id=link.id).exclude(last_error=reason).update(last_error=reason)
        metrics.replicated_bytes.add(by=sum(one.size for one in done))
        self._catalog_order.has_progress |= bool(done)
        return len(done)


def _refuse_if_overtaken(change: Change) -> None:
    """Later changes did not wait for a lost version, so it could become current if it went now."""
    was_lost = change.transfer.last_error.startswith(DataLost.code)
    if was_lost and change.version is not None and not change.version.is_latest:
        raise DataLost


def _still_queued(results: list[_Result]) -> list[_Result]:
    """A home that has closed meanwhile has handed its transfers over. Their statuses must stay."""
    rows = Transfer.objects.filter(id__in=[one.transfer.id for one in results])
    queued = set(rows.values_list("id", flat=True))
    return [one for one in results if one.transfer.id in queued]


def _postpone(result: _Result) -> str:
    """Save the progress or the failure of an unfinished transfer. Returns the error's text."""
    transfer = result.transfer
    row = Transfer.objects.filter(id=transfer.id)
    if result.error is None:
        # The time puts it behind the other large transfers.
        row.update(sent_bytes=transfer.sent_bytes, attempts=0, retry_at=Now(), last_error="")
        return ""
    backoff_s = backoff.delay_s(transfer.attempts + 1, 1, MAX_BACKOFF_S)
    reason = reason_of(result.error)
    row.update(
        attempts=transfer.attempts + result.counts,
        retry_at=Now() + timedelta(seconds=backoff_s if result.counts else OUTAGE_WAIT_S),
        last_error=reason,
    )
    return reason
