"""Which transfers of a link may go now. A failing one holds back only changes of its own key."""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from itertools import groupby, takewhile
from operator import attrgetter

from django.contrib.postgres.functions import TransactionNow
from django.db import transaction
from django.db.models import QuerySet
from django.db.models.expressions import RawSQL
from django.db.models.functions import Now

from objects.services.lifecycle.selection import PREFER_INDEXES
from objstore_core.base.errors import DataLost
from objstore_core.django_helpers import statements
from objstore_features.replication.models import SIZE_CLASSES, Link, Transfer
from objstore_features.replication.transfers.backlog import FAILED_AFTER
from objstore_features.replication.transfers.pump import size_class

_ROWS_AT_ONCE = 1024

# A transfer `t` takes the retry time of an earlier transfer `w` of its key that it must not
# overtake. It overtakes only what has failed, and then only if that cannot make a deleted or
# replaced version current at the destination:
# - A marker without its version could be expired there before the version arrives.
# - At a plain server, whatever arrives last is current.
# - Deleting a version or a marker uncovers the one below it.
# A version whose data is lost holds back no other, and is sent only while it is current.
_HOLD = f"""
    WITH held AS (
        SELECT t.id, w.retry_at FROM replication_transfer t, LATERAL (
            SELECT w.retry_at FROM replication_transfer w
             WHERE w.link_id = t.link_id AND w.key = t.key AND w.id < t.id AND w.retry_at > now()
               AND (w.last_error <> '' AND w.attempts < {FAILED_AFTER}
                    OR w.version_id = t.version_id
                    OR CASE WHEN 'amend' IN (t.action, w.action) THEN false
                            WHEN starts_with(w.last_error, '{DataLost.code}') THEN false
                            WHEN t.action = 'delete'
                            THEN t.is_marker OR w.is_marker AND w.action <> 'delete'
                            ELSE w.action <> 'delete' AND (t.is_marker OR %(is_plain)s) END)
             LIMIT 1) w
         WHERE t.link_id = %(link)s AND t.key = ANY (%(keys)s) AND (t.retry_at > now()) IS NOT TRUE
    )
    UPDATE replication_transfer t SET retry_at = held.retry_at FROM held WHERE t.id = held.id
"""
# The delete marker of a rename waits for the new name, so that the destination always has one.
_HOLD_RENAMED = """
    WITH held AS (
        SELECT t.id, w.retry_at FROM replication_transfer t,
               LATERAL (SELECT * FROM object_rename WHERE marker_id = t.version_id LIMIT 1) r,
               LATERAL (SELECT * FROM replication_transfer
                         WHERE version_id = r.version_id
                           AND (link_id = t.link_id AND action = 'put' AND id < t.id) IS TRUE
                         LIMIT 1) w
         WHERE t.id = ANY (%s)
    )
    UPDATE replication_transfer t SET retry_at = greatest(held.retry_at, now() + interval '1 s')
      FROM held WHERE t.id = held.id
"""
# A backlog can grow faster than its statistics. With a range and an order that only the index of
# keys provides, the planner has no other choice (see objects/sql/lookup.sql).
_FIRST_DUE = """
    SELECT e.id FROM replication_transfer e
     WHERE e.link_id = replication_transfer.link_id AND (e.retry_at > now()) IS NOT TRUE
       AND e.key BETWEEN replication_transfer.key AND replication_transfer.key
     ORDER BY e.key, e.id LIMIT 1
"""
_DUE_OF_KEYS = """
    SELECT t.* FROM unnest(%s::text[]) WITH ORDINALITY AS k (key, place), LATERAL (
        SELECT * FROM replication_transfer
         WHERE link_id = %s AND key BETWEEN k.key AND k.key AND (retry_at > now()) IS NOT TRUE
         ORDER BY key, id LIMIT %s) t
     ORDER BY k.place, t.id
"""


def due(link: Link) -> QuerySet[Transfer]:
    """The transfers that are not waiting for a retry, their own or that of an earlier change."""
    return link.transfer_set.exclude(retry_at__gt=Now())


@transaction.atomic
def next_keys(
    link: Link, lane: str, busy: Collection[str], count: int, *, is_new: bool
) -> list[str]:
    """The first keys whose next transfer belongs to a lane, starting with the longest idle.

    `is_new` leaves out the transfers that have failed before.
    """
    statements.changed(PREFER_INDEXES)
    first = due(link).filter(SIZE_CLASSES[lane], id=RawSQL(_FIRST_DUE, ()))
    if busy:  # as one parameter, since hundreds cost Django more than the query costs
        listed = RawSQL("SELECT jsonb_array_elements_text(%s::jsonb)", (json.dumps(list(busy)),))
        first = first.exclude(key__in=listed)
    if is_new:
        first = first.filter(last_error="")
    rows = list(first.order_by("id").values_list("key", "retry_at")[:count])
    if lane == "large":
        rows.sort(key=lambda row: row[1].timestamp() if row[1] else 0.0)
    return [key for key, _ in rows]


def runs(link: Link, lane: str, keys: Sequence[str], *, is_plain: bool) -> list[list[Transfer]]:
    """For each key, the transfers to send now, in order. The caller has locked the keys."""
    # All three statements must agree on what is waiting, so they use the transaction's time.
    failing = link.transfer_set.filter(key__in=keys, retry_at__gt=TransactionNow())
    if waiting := list(failing.values_list("key", flat=True).distinct()):
        # What is held back holds back others in turn.
        while statements.changed(_HOLD, link=link.id, keys=waiting, is_plain=is_plain):
            pass
    each = max(4, _ROWS_AT_ONCE // len(keys)) if lane == "small" else 1
    rows = list(Transfer.objects.raw(_DUE_OF_KEYS, [list(keys), link.id, each]))
    markers = [one.id for one in rows if one.is_marker and one.action != "delete"]
    if markers and statements.changed(_HOLD_RENAMED, markers):
        return runs(link, lane, keys, is_plain=is_plain)
    found = (
        list(takewhile(lambda one: size_class(one.size) == lane, of_key))
        for _, of_key in groupby(rows, attrgetter("key"))
    )
    return [run for run in found if run]
