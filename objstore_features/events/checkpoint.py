"""What a rebuild needs to send the queued events again, at little cost to the journal.

The queue itself is not journaled: most events leave it within a second. Every few seconds, those
that are still there are copied to a journaled table, along with the position of the change feed.
A rebuild takes those, and makes the events of all later changes again (see `recovery`).
"""

from __future__ import annotations

from datetime import timedelta

from django.db import transaction
from django.db.models.functions import Now

from objstore_core.django_helpers import statements
from objstore_core.jobs.models import FeedCursor
from objstore_features.events import fan_out, records
from objstore_features.events.models import Checkpoint, EventTarget, SavedDelivery

EVERY = timedelta(seconds=10)
_ROWS = 5000
# Ids are drawn under the lock that this holds too, so all below the highest saved one are saved.
_SAVE = """
    INSERT INTO event_saved (id, target_id, bucket, key, record, dead, since, last_error)
    SELECT id, target_id, bucket, key, record, dead, since, last_error FROM event_delivery
     WHERE id > (SELECT coalesce(max(id), 0) FROM event_saved) ORDER BY id LIMIT %s
"""
_FORGET = """
    DELETE FROM event_saved WHERE id IN (
        SELECT id FROM event_saved s
         WHERE NOT EXISTS (SELECT FROM event_delivery d WHERE d.id = s.id) LIMIT %s)
"""
_FOLLOW = """
    UPDATE event_saved s SET dead = d.dead, since = d.since, last_error = d.last_error
      FROM (SELECT d.* FROM event_delivery d JOIN event_saved USING (id)
             WHERE d.dead <> event_saved.dead LIMIT %s) d
     WHERE d.id = s.id
"""
_NEXT_CHANGE = """
    SELECT at FROM change WHERE (xid, id) > (%s::text::xid8, %s) AND kind = ANY (%s)
     ORDER BY xid, id LIMIT 1
"""


@transaction.atomic
def save() -> bool:
    """Bring the journaled copy of the queue up to date, if it is time. True if there is more."""
    fan_out.lock()
    if Checkpoint.objects.filter(checked__range=(Now() - EVERY, Now())).exists():
        return False
    if not EventTarget.objects.exists():
        SavedDelivery.objects.all().delete()
        Checkpoint.objects.all().delete()
        return False
    cursor = FeedCursor.objects.filter(name=fan_out.CONSUMER, state=FeedCursor.ACTIVE).first()
    if cursor is None:
        return False
    if max(statements.changed(one, _ROWS) for one in (_SAVE, _FORGET, _FOLLOW)) == _ROWS:
        return True
    position = (cursor.xid, cursor.change_id)
    if _is_outdated(Checkpoint.objects.first()):
        until = statements.one(_NEXT_CHANGE, *position, list(records.KINDS)) or Now()
        values = {"xid": position[0], "change_id": position[1], "complete_until": until}
        Checkpoint.objects.update_or_create(id=1, defaults=values)
    Checkpoint.objects.update(checked=Now())
    return False


def _is_outdated(last: Checkpoint | None) -> bool:
    """An idle store writes no checkpoints, except for one after each snapshot."""
    if last is None or statements.one(_NEXT_CHANGE, last.xid, last.change_id, list(records.KINDS)):
        return True
    newer = "SELECT true FROM journal_state WHERE snapshot_at >= %s"
    return bool(statements.one(newer, last.complete_until))
