"""Comparing a bucket with a destination, and queueing what the destination lacks."""

from __future__ import annotations

import json
from collections.abc import Iterator
from itertools import islice
from uuid import UUID

from django.db import transaction

from buckets.configuration.replication import (
    COMPLETED,
    FAILED,
    PENDING,
    REPLICA,
    ReplicationConfiguration,
    ReplicationRule,
)
from replication import backlog, inventory
from replication.inventory import Entry, Report
from replication.models import Link, Transfer
from replication.targets.base import Target

KEYS_PER_STEP = 200


class Comparison:
    """`mode` is compare, resync or repair. Only a repair undoes deletes at the destination.

    Nothing is ever deleted: versions that only the destination has are reported as `extra`.
    """

    def __init__(
        self,
        link: Link,
        rules: ReplicationConfiguration,
        target: Target,
        report: Report,
        mode: str,
        everything: bool,
    ) -> None:
        self._link, self._rules, self._target = link, rules, target
        self._report, self._mode, self._everything = report, mode, everything
        self._needed: dict[UUID, Transfer] = {}

    def steps(self, after: str) -> Iterator[str]:
        """Compare the keys after one; yields the last key of each step."""
        keys = inventory.by_key(
            inventory.entries(self._link.bucket_id, after), self._target.entries(after)
        )
        compare = self._versions if self._target.keeps_identity else self._current
        while step := list(islice(keys, KEYS_PER_STEP)):
            for _, ours, theirs in step:
                compare(ours, theirs)
            if self._mode != "compare":
                self._queue()
            self._needed.clear()
            yield step[-1][0]

    def _versions(self, ours: list[Entry], theirs: list[Entry]) -> None:
        there = {one.identity: one for one in theirs}
        here = {one.identity: one for one in ours}
        for entry in filter(self._is_expected, reversed(ours)):
            self._report.compared += 1
            other = there.get(entry.identity)
            if other is None:
                self._found("pending" if entry.status == PENDING else "missing", entry, "put")
            elif (other.size, other.etag) != (entry.size, entry.etag):
                self._found("different", entry)
            elif other.tags != entry.tags:
                self._found("tags", entry, "amend")
            elif (
                entry.legal_hold > other.legal_hold
                or entry.retained_until_s > other.retained_until_s
            ):
                self._found("lock", entry, "amend")
            elif entry.status not in (COMPLETED, REPLICA):
                self._need(entry, "amend")  # only to settle its status
        for other in theirs:
            if other.identity not in here and _rule(self._rules, self._link, other):
                self._found("extra", other)
        if [one for one in here if one in there] != [one for one in there if one in here]:
            self._found("order", ours[0])

    def _current(self, ours: list[Entry], theirs: list[Entry]) -> None:
        expected = list(filter(self._is_expected, ours))
        for entry in reversed(expected):
            if entry.status not in (COMPLETED, REPLICA):
                self._need(entry, "put")
        if not ours and _rule(self._rules, self._link, theirs[0]):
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
            problem = "different" if other else "missing"
            self._found("pending" if entry.status == PENDING else problem, entry, "put")

    def _is_expected(self, entry: Entry) -> bool:
        rule = _rule(self._rules, self._link, entry)
        if rule is None or self._everything:
            return rule is not None
        return entry.status != REPLICA and (entry.status is not None or rule.existing_objects)

    def _found(self, problem: str, entry: Entry, action: str | None = None) -> None:
        self._report.add(problem, key=entry.key, version=entry.id.replace("-", ""))
        if action:
            self._need(entry, "repair" if (action, self._mode) == ("put", "repair") else action)

    def _need(self, entry: Entry, action: str) -> None:
        size = 0 if action == "amend" else entry.size
        self._needed[UUID(entry.id)] = Transfer(
            link=self._link, action=action, key=entry.key, version_id=entry.id, size=size
        )

    @transaction.atomic
    def _queue(self) -> None:
        backlog.lock_keys(self._needed)
        queued = self._link.transfer_set.filter(version_id__in=list(self._needed)).exclude(
            action="delete"
        )
        queued.update(retry_at=None)
        known = set(queued.values_list("version_id", flat=True))
        Transfer.objects.bulk_create(one for id_, one in self._needed.items() if id_ not in known)
        backlog.set_status(self._needed, COMPLETED)


def clear_abandoned(bucket_id: UUID, after: str) -> Iterator[str]:
    """Clear the status of unsent versions that no rule matches any more, so they can expire."""
    keys = inventory.by_key(inventory.entries(bucket_id, after), ())
    while step := list(islice(keys, KEYS_PER_STEP)):
        rules = backlog.rules_of(bucket_id)
        ids = [
            UUID(entry.id)
            for _, entries, _ in step
            for entry in entries
            if entry.status in (PENDING, FAILED) and not (rules and _rules(rules, entry))
        ]
        with transaction.atomic():
            backlog.lock_keys(ids)
            Transfer.objects.filter(version_id__in=ids).exclude(action="delete").delete()
            backlog.set_status(ids, None)
        yield step[-1][0]


def _rules(rules: ReplicationConfiguration, entry: Entry) -> dict[str, ReplicationRule]:
    matching = rules.matching(entry.key, json.loads(entry.tags))
    return {
        arn: rule for arn, rule in matching.items() if rule.delete_markers or not entry.is_marker
    }


def _rule(rules: ReplicationConfiguration, link: Link, entry: Entry) -> ReplicationRule | None:
    return _rules(rules, entry).get(link.destination)
