"""A version whose row is lost is neither deleted in another cell nor left behind by a move."""

import pytest

from objstore_core.base.errors import InvalidBucketState
from objstore_core.base.names import new_id
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import FeedCursor
from objstore_features.namespace import membership, placing
from objstore_features.namespace.mirror import run, tombstones, tracking
from objstore_features.namespace.mirror.sender import Sender
from objstore_features.namespace.models import Mirror, PendingItem
from objstore_features.namespace.transport import calls
from tests.support.armed_cell import add_bucket, arm


@pytest.fixture
def sender(database, monkeypatch):
    """Of a moving bucket whose usage counts one version that has no row."""
    arm()
    bucket = add_bucket("photos", standby="")
    monkeypatch.setattr(calls, "call", lambda *_, **__: [])
    monkeypatch.setattr(Sender, "begin", lambda _: None)
    placing.move_bucket("photos", "west", "operator")
    statements.changed("INSERT INTO usage_delta VALUES (%s, 1, 1, 1)", bucket.id)
    return Sender(membership.require(), Mirror.objects.get(), "west", merges=False)


def test_it_is_not_sent_as_a_delete(sender):
    sender.add(PendingItem.VERSION, [(str(new_id()), "lost", 1)])

    with pytest.raises(InvalidBucketState, match="fewer versions"):
        sender.send_batch()

    assert sender.pending.filter(key="lost").exists()


@pytest.mark.parametrize("state", [Mirror.State.COPYING, Mirror.State.VERIFYING])
def test_a_move_goes_no_further(sender, state):
    Mirror.objects.update(state=state, scan=None)

    with pytest.raises(InvalidBucketState, match="fewer versions"):
        list(run._move(sender.here, Mirror.objects.get(), 1.0))

    assert Mirror.objects.get().state == state


def test_a_verification_starts_again_after_a_rebuild(sender):
    Mirror.objects.update(state=Mirror.State.VERIFYING, scan=None)
    FeedCursor.objects.all().delete()

    tracking.record_changes()

    assert Mirror.objects.get().scan == tracking.FROM_THE_START


def test_the_delete_of_another_version_does_not_take_a_lost_null_version_along(sender, monkeypatch):
    deleted, lost, offered = str(new_id()), str(new_id()), []
    monkeypatch.setattr(
        tombstones, "find", lambda _, asked: {one[0]: False for one in asked if one[0] == deleted}
    )

    def transfer(_, versions, uploads, gone):
        offered.extend((row["id"], row["confirms_null"]) for row in gone)
        sender._unmatched = {"key": lost}
        return {}

    monkeypatch.setattr("objstore_features.namespace.mirror.sender.blocking.call", transfer)
    sender.add(PendingItem.VERSION, [(deleted, "key", 1)])

    with pytest.raises(InvalidBucketState, match="fewer versions"):
        sender.send_batch()

    assert offered == [(deleted, True)]
