"""Sending again what a destination lost when its database went back.

A destination names its history, which changes with each restore, rebuild, recovery and failover.
When a link sees another name than before, it compares both sides. Unlike a repair, that brings back
nothing that was deleted at the destination, and it repeats the deletes that were sent.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from buckets.configuration.replication import COMPLETED, REPLICA, ReplicationConfiguration
from objstore_core.django_helpers import statements
from objstore_features.replication.formats.inventory import Entry, Report
from objstore_features.replication.models import NEW_LINK, Link, Transfer
from objstore_features.replication.sending.compare import Comparison
from objstore_features.replication.targets.objstore import ObjstoreTarget
from objstore_features.replication.transfers import backlog

PROBE_EVERY_S = 300.0

# Absence here proves nothing, because this store may have gone back too. `queue_transfer` records
# the deletes.
_DELETE_AGAIN = """
    INSERT INTO replication_transfer (link_id, action, key, version_id, size, is_marker, attempts,
                                      last_error)
    SELECT %(link)s, 'delete', e.key, e.identity, 0, e.is_marker, 0, ''
      FROM unnest(%(keys)s::text[], %(ids)s::uuid[], %(markers)s::boolean[])
           AS e (key, identity, is_marker)
     WHERE EXISTS (SELECT FROM replication_tombstone
                    WHERE id = tombstone_id(%(link)s, e.key, e.identity))
       AND NOT EXISTS (SELECT FROM version WHERE bucket_id = %(bucket)s
                          AND id IN (e.identity, replica_alias(%(bucket)s, e.identity)))
       AND NOT EXISTS (SELECT FROM replication_transfer
                        WHERE link_id = %(link)s AND version_id = e.identity AND action = 'delete')
    RETURNING key, version_id
"""
_SELECT = "SELECT select_version(%s, id) FROM version WHERE among(id, %s)"
_SENDS_MODIFICATIONS = """
    SELECT FROM version v WHERE id = %s AND %s NOT IN (SELECT links_without_modifications(v))
"""


def due() -> QuerySet[Link]:
    """The links whose destinations are to be asked for their history."""
    every = timedelta(seconds=PROBE_EVERY_S)
    is_recent = Q(probed__gt=Now() - every, probed__lt=Now() + every)
    return Link.objects.filter(remote__is_objstore=True).exclude(is_recent)


class CatchUp(Comparison):
    """Without `may_list`, all versions count as missing, and the destination ignores repeats."""

    def __init__(
        self,
        link: Link,
        rules: ReplicationConfiguration,
        target: ObjstoreTarget,
        report: Report,
        *,
        may_list: bool,
    ) -> None:
        super().__init__(link, rules, target, report, "repair", everything=False)
        self._remote, self._may_list = target, may_list
        self._may_be_there = not may_list
        self._extra: list[Entry] = []
        self._sent_earlier: list[UUID] = []

    def _theirs(self, after: str) -> Iterator[Entry]:
        return self._remote.entries(after, with_amendments=True) if self._may_list else iter(())

    def _find_undecided(self, ids: list[str]) -> set[str]:
        return set()  # they wait for the owner

    def _versions(self, ours: list[Entry], theirs: list[Entry]) -> None:
        super()._versions(ours, theirs)
        there = {one.identity: one for one in theirs}
        for entry in ours:
            other = there.pop(entry.identity, None)
            if other is not None and self._was_sent_earlier(entry):
                self._sent_earlier.append(UUID(entry.id))
                self._selected.add(entry.id)
            if other is None or other.amendments == entry.amendments:
                continue
            if self._is_expected(entry) or self._returns_protection(entry, other):
                # The destination keeps whichever change is later.
                self._needed.setdefault(entry, Transfer.Action.AMEND)
        self._extra += there.values()

    def _was_sent_earlier(self, entry: Entry) -> bool:
        """Of a version that the destination has: whether a former link may have sent it."""
        is_unclaimed = entry.status == COMPLETED and entry.id not in self._selected
        return self._link.history == NEW_LINK and is_unclaimed and self._matches(entry)

    def _returns_protection(self, entry: Entry, other: Entry) -> bool:
        """Whether to send the lock and ACL of a replica to where it may have been written.

        A restore to an earlier time keeps both, but takes tags back on purpose.
        """
        if entry.status != REPLICA or not (entry.id in self._selected or self._matches(entry)):
            return False
        is_locked_more = (
            entry.legal_hold > other.legal_hold or entry.retained_until_s > other.retained_until_s
        )
        if entry.tags != other.tags and not is_locked_more:
            return False
        return bool(statements.rows(_SENDS_MODIFICATIONS, entry.id, self._link.id))

    def _absent(self, problem: str, entry: Entry) -> None:
        if entry.id not in self._queued:
            self._found(problem, entry, Transfer.Action.PUT)

    def _queue(self) -> None:
        found, self._sent_earlier = self._sent_earlier, []
        if found:
            with transaction.atomic():
                backlog.lock_keys(found, self._link.bucket_id)
                statements.rows(_SELECT, self._link.id, found)
        super()._queue()
        extra, self._extra = self._extra, []
        if extra:
            self._delete_again(extra)

    @transaction.atomic
    def _delete_again(self, extra: list[Entry]) -> None:
        link, keys = self._link, [one.key for one in extra]
        backlog.lock_keys((), link.bucket_id, set(keys))
        for key, identity in statements.rows(
            _DELETE_AGAIN,
            link=link.id,
            bucket=link.bucket_id,
            keys=keys,
            ids=[UUID(one.identity) for one in extra],
            markers=[one.is_marker for one in extra],
        ):
            self._report.add("deleted", key=key, version=identity.hex)
