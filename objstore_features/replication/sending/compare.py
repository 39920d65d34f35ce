"""Comparing a bucket with a destination, and queueing what the destination lacks."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import datetime
from itertools import islice
from uuid import UUID

from django.db import transaction

from buckets.configuration.replication import PENDING, REPLICA, ReplicationConfiguration
from buckets.values import BucketView
from objects import blocking
from objects.models import Version
from objstore_core.base.errors import AccessDenied
from objstore_core.base.io import bridge
from objstore_core.django_helpers import statements
from objstore_features.replication.access import source_access
from objstore_features.replication.access.principal import Principal
from objstore_features.replication.formats import inventory
from objstore_features.replication.formats.inventory import Entry, Report
from objstore_features.replication.models import Link, Selection, Transfer
from objstore_features.replication.targets.base import Target
from objstore_features.replication.transfers import backlog
from objstore_features.replication.transfers.changes import Change

KEYS_PER_STEP = 200
REPAIR_MODES = ("repair", "undelete")

_PUTS = (Transfer.Action.PUT, Transfer.Action.REPAIR, Transfer.Action.REORDER)
_EXPIRED = """
    SELECT id::text FROM version
     WHERE among(id, %s::uuid[]) AND headers = lifecycle_marker_headers()
"""
_UNDECIDED = """
    SELECT version_id::text FROM replication_selection
     WHERE version_id = ANY (%s::uuid[]) AND link_id = undecided_id(%s)
"""
_QUEUE = """
    SELECT select_version(%(link)s, v.id), queue_transfer(%(link)s, %(action)s, v, %(ask)s)
      FROM version v WHERE same(id, %(version)s) AND NOT EXISTS (
           SELECT FROM replication_transfer WHERE link_id = %(link)s AND version_id = v.id
              AND (action = 'amend') = (%(action)s = 'amend'))
"""


class Comparison:
    """`mode` is compare, repair or undelete.

    A repair undoes the destination's deletes of versions that were written here. Only undelete also
    undoes those of versions that are replicas here, whose original may have been deleted.

    A version is expected there if the rules selected it for the link or may have done so, or with
    `everything` if they match it now. What only the destination has is reported as `extra`.
    Nothing is ever deleted.
    A version that the rules did not select is not queued if the `requester` may not replicate it.
    With `since`, no version that was written before that second is expected.
    """

    def __init__(
        self,
        link: Link,
        rules: ReplicationConfiguration,
        target: Target,
        report: Report,
        mode: str,
        everything: bool,
        requester: Principal | None = None,
        since: datetime | None = None,
    ) -> None:
        self._requester, self._since = requester, since
        self._link, self._rules, self._target = link, rules, target
        self._report, self._mode, self._everything = report, mode, everything
        self._needed: dict[Entry, str] = {}
        self._may_be_there = False
        # Ids of the step's versions: selected for the link, still queued, and made by lifecycle.
        self._selected: set[str] = set()
        self._queued: set[str] = set()
        self._expired: set[str] = set()
        self._too_old: set[str] = set()
        self._undecided: set[str] = set()

    def steps(self, after: str) -> Iterator[str]:
        """Compare the keys after one; yields the last key of each step."""
        keys = inventory.by_key(inventory.entries(self._link.bucket_id, after), self._theirs(after))
        compare = self._versions if self._target.keeps_identity else self._current
        while step := list(islice(keys, KEYS_PER_STEP)):
            self._load([entry for _, ours, _ in step for entry in ours])
            for _, ours, theirs in step:
                compare(ours, theirs)
            if self._mode in REPAIR_MODES:
                self._drop_denied()
                self._queue()
            self._needed.clear()
            yield step[-1][0]

    def _theirs(self, after: str) -> Iterator[Entry]:
        return self._target.entries(after)

    def _load(self, entries: list[Entry]) -> None:
        ids = [entry.id for entry in entries]
        selected = Selection.objects.filter(link=self._link, version_id__in=ids)
        self._selected = {str(one) for one in selected.values_list("version_id", flat=True)}
        queued = self._link.transfer_set.filter(version_id__in=ids, action__in=_PUTS)
        self._queued = {str(one) for one in queued.values_list("version_id", flat=True)}
        markers = [entry.id for entry in entries if entry.is_marker]
        self._expired = {row[0] for row in statements.rows(_EXPIRED, markers)}
        self._undecided = self._find_undecided(ids) - self._selected
        if self._since is not None:
            older = Version.objects.filter(id__in=ids, last_modified__lt=self._since)
            self._too_old = {str(one) for one in older.values_list("id", flat=True)}

    def _find_undecided(self, ids: list[str]) -> set[str]:
        return {row[0] for row in statements.rows(_UNDECIDED, ids, self._link.id)}

    def _versions(self, ours: list[Entry], theirs: list[Entry]) -> None:
        there = {one.identity: one for one in theirs}
        here = {one.identity: one for one in ours}
        for entry in filter(self._is_expected, reversed(ours)):
            self._report.compared += 1
            other = there.get(entry.identity)
            if other is None:
                self._absent("missing", entry)
            elif (other.size, other.etag) != (entry.size, entry.etag):
                self._found("different", entry)
            elif other.tags != entry.tags:
                self._found("tags", entry, Transfer.Action.AMEND)
            elif (
                entry.legal_hold > other.legal_hold
                or entry.retained_until_s > other.retained_until_s
            ):
                self._found("lock", entry, Transfer.Action.AMEND)
            elif entry.status != REPLICA and entry.id not in self._selected:
                self._needed[entry] = Transfer.Action.AMEND  # only to select it
        for other in theirs:
            if other.identity not in here and self._matches(other):
                self._found("extra", other)
        if [one for one in here if one in there] != [one for one in there if one in here]:
            self._found("order", ours[0])

    def _current(self, ours: list[Entry], theirs: list[Entry]) -> None:
        expected = list(filter(self._is_expected, ours))
        for entry in reversed(expected):
            if entry.id in self._queued or entry.id not in self._selected:
                self._needed[entry] = Transfer.Action.PUT
        if not ours and self._matches(theirs[0]):
            self._found("extra", theirs[0])
        if not expected:
            return
        self._report.compared += 1
        entry, other = expected[0], theirs[0] if theirs else None
        if other is None:
            is_same = entry.is_marker
        else:
            has_md5 = "-" not in entry.etag + other.etag and not entry.is_encrypted
            is_same = (
                not entry.is_marker
                and entry.size == other.size
                and (not has_md5 or entry.etag == other.etag)
            )
        if not is_same:
            self._absent("different" if other else "missing", entry)
        for entry in expected if is_same else expected[1:]:
            if entry.id in self._undecided:
                self._found("missing", entry)

    def _is_expected(self, entry: Entry) -> bool:
        if entry.id in self._too_old:
            return False
        if entry.id in self._selected and (self._everything or entry.status != REPLICA):
            return True
        if entry.id in self._undecided:
            return True
        return self._everything and entry.id not in self._expired and self._matches(entry)

    def _matches(self, entry: Entry) -> bool:
        rule = self._rules.matching(entry.key, json.loads(entry.tags)).get(self._link.destination)
        return rule is not None and (rule.delete_markers or not entry.is_marker)

    def _absent(self, problem: str, entry: Entry) -> None:
        # Its status was read before the destination was, and it may have arrived in between.
        is_pending = entry.status == PENDING
        self._found("pending" if is_pending else problem, entry)
        has_just_arrived = (
            is_pending and entry.id in self._selected and entry.id not in self._queued
        )
        if entry.status == REPLICA and self._target.keeps_identity and self._mode != "undelete":
            self._needed[entry] = Transfer.Action.PUT  # which a tombstone stops
        elif self._target.keeps_identity or not has_just_arrived:  # else it would arrive twice
            self._needed[entry] = Transfer.Action.REPAIR

    def _found(self, problem: str, entry: Entry, action: str | None = None) -> None:
        self._report.add(problem, key=entry.key, version=entry.id.replace("-", ""))
        if action:
            self._needed[entry] = action

    def _drop_denied(self) -> None:
        link, requester = self._link, self._requester
        if requester is None:
            return
        requester.refresh()
        unselected = {UUID(one.id): one for one in self._needed if one.id not in self._selected}
        store, bucket = blocking.store(), BucketView.of(link.bucket)
        for version in Version.objects.filter(id__in=unselected):
            entry = unselected[version.id]
            transfer = Transfer(key=entry.key, action=self._needed[entry])
            change = Change(store, bucket, link.destination, transfer, version)
            try:
                bridge.run(source_access.authorize(requester, change))
            except AccessDenied:
                del self._needed[entry]
                self._found("denied", entry)

    @transaction.atomic
    def _queue(self) -> None:
        ids, link = [UUID(entry.id) for entry in self._needed], self._link
        backlog.lock_keys(ids, link.bucket_id)
        keys = {entry.key for entry in self._needed}
        link.transfer_set.filter(key__in=keys).exclude(retry_at=None).update(retry_at=None)
        for entry, action in self._needed.items():
            statements.rows(
                _QUEUE, link=link.id, action=str(action), version=entry.id, ask=self._may_be_there
            )
        backlog.set_status(ids)
