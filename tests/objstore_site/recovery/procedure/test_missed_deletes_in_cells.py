"""Missed deletes in a bucket that has a copy in another cell."""

from unittest.mock import Mock

import pytest

from buckets.directory import DIVERGED, STANDBY
from buckets.models import Bucket
from objstore_core.base.errors import InvalidBucketState
from objstore_core.base.io.streams import Whole
from objstore_core.base.names import new_id
from objstore_core.django_helpers import statements
from objstore_core.jobs.step import NotYet
from objstore_features.namespace.mirror import items, receiver, roles, run, tombstones
from objstore_features.namespace.mirror.sender import Sender
from objstore_features.namespace.models import Holding, Mirror, PendingItem
from tests.objstore_site.recovery.procedure.test_merging import change
from tests.objstore_site.recovery.procedure.test_missed_delete_features import LOCKS, miss
from tests.support.journals import copy_changes
from tests.support.older_pages import hidden_version, silently

AMEND = "SELECT mirror_amend(v, jsonb_build_object('rank', %s::bigint)) FROM version v"


class Shared:
    """A bucket with one version of `key`, and what the other cell sends to it."""

    def __init__(self, source, lock=None):
        self.source, self.verbs = source, source.bucket("Enabled")
        Bucket.objects.filter(name=self.verbs.bucket).update(object_lock=True)
        self.bucket = Bucket.objects.get(name=self.verbs.bucket)
        source.do(self.verbs, "put", "key", b"1")
        if lock:
            change(source, self.verbs, "key", LOCKS[lock])
        self.id = str(statements.one("SELECT id FROM version"))
        self.row = items.versions(self.bucket.id, [self.id])[self.id]
        self.target = {"name": self.bucket.name, "bucket_id": str(self.bucket.id), "ticket": None}

    def follow(self):
        self.target["ticket"] = str(new_id())
        Holding.objects.create(pk=self.bucket.id, ticket=self.target["ticket"])
        roles.set_role(self.bucket, STANDBY)

    def fail_over(self):
        self.target["ticket"] = None
        roles.set_role(self.bucket, roles.HOME)

    def receive_delete(self):
        gone = [{"id": self.id, "key": "key", "kind": "version", "has_no_null": False}]
        offer = receiver.offer_items(self.verbs.store, None, self.target, [], [], gone)
        assert not self.source.run(offer)["failed"]

    def receive_put(self, **columns):
        row, store = self.row | columns, self.verbs.store
        self.source.run(receiver.put_version(store, Whole(b"1"), self.target, row, None, 0))


def repeat_deletes():
    return statements.one("SELECT repeat_missed_deletes(ARRAY(SELECT id FROM missed_delete))")


def test_a_standby_repeats_the_delete_that_its_home_sent(source):
    shared, later = Shared(source, "governance"), new_id()
    shared.follow()
    with hidden_version(shared.id):
        shared.receive_delete()
    shared.receive_put(id=str(later), rank=shared.row["rank"] - 1, source_id=shared.id)

    repeat_deletes()

    assert statements.rows("SELECT id FROM version") == [(later,)]


@pytest.mark.parametrize("is_merged", [False, True])
def test_a_rebuild_after_a_failover_repeats_the_former_homes_delete(source, copy, is_merged):
    shared = Shared(source)
    if not is_merged:
        shared.follow()
    with hidden_version(shared.id):
        shared.receive_delete()
    shared.fail_over()
    copy_changes()

    source.rebuild()

    assert copy.versions() == []


@pytest.mark.parametrize("is_merged", [False, True])
def test_a_version_that_arrives_after_its_delete_stays(source, is_merged):
    shared = Shared(source, "governance")
    silently("DELETE FROM extent; DELETE FROM version")
    shared.follow()
    shared.receive_delete()
    if is_merged:
        shared.fail_over()
    shared.receive_put()

    assert statements.rows("SELECT FROM missed_delete") == []
    assert statements.rows("SELECT id::text FROM version") == [(shared.id,)]


def test_a_replaced_home_repeats_its_delete_without_a_lease(source):
    shared = Shared(source)
    miss(source, shared.verbs, "key")
    statements.changed("UPDATE bucket SET needs_lease = true")
    Mirror.objects.create(bucket_id=shared.bucket.id, cell="west", purpose="merge", leased="lost")
    roles.set_role(shared.bucket, DIVERGED)

    assert repeat_deletes() == 1


def test_the_standby_keeps_a_locked_version_that_is_hidden_at_its_home(source, monkeypatch):
    shared = Shared(source, "compliance")
    mirror = Mirror.objects.create(bucket_id=shared.bucket.id, cell="west", purpose="standby")
    monkeypatch.setattr("objects.blocking.call", lambda *sent: pytest.fail(f"Sent: {sent}"))
    miss(source, shared.verbs, "key")

    with hidden_version(shared.id), pytest.raises(InvalidBucketState, match="fewer versions"):
        Sender(None, mirror, "west", merges=False).send_batch()

    monkeypatch.setattr(items, "versions", lambda *_: {})  # only the index of ids is damaged
    with pytest.raises(NotYet, match="indexes that disagree"):
        Sender(None, mirror, "west", merges=False).send_batch()

    PendingItem.objects.all().delete()
    assert repeat_deletes() == 0
    assert str(PendingItem.objects.get().item_id) == shared.id
    assert not tombstones.find(shared.bucket.id, [(shared.id, "key")])


def test_a_move_closes_its_bucket_only_after_the_deletes_were_repeated(source, monkeypatch):
    shared, here = Shared(source), Mock(cells=["west"])
    miss(source, shared.verbs, "key")
    source.do(shared.verbs, "delete", "never written", new_id().hex)
    mirror = Mirror.objects.create(bucket_id=shared.bucket.id, cell="west", purpose="move")
    monkeypatch.setattr(run, "_send_all", lambda sender: ())
    monkeypatch.setattr(run, "_is_nearly_done", lambda sender: True)
    monkeypatch.setattr(run, "_close", close := Mock())

    with pytest.raises(NotYet, match="missed a delete"):
        list(run._move(here, mirror, 3))
    assert not close.called

    statements.rows("SELECT repeat_recovered_deletes()")
    list(run._move(here, mirror, 3))
    assert close.called


def test_another_cells_rank_does_not_put_a_version_before_an_earlier_delete(source):
    shared = Shared(source)
    statements.rows("SELECT record_missed_delete(bucket_id, key, id, false) FROM version")
    silently("UPDATE version SET rank = -nextval('version_seq')")  # it arrived after the delete

    statements.rows(AMEND, shared.row["rank"])

    assert repeat_deletes() == 0


@pytest.mark.parametrize("is_own", [False, True])
@pytest.mark.parametrize("reranked", ["the other", "displaced", "amended"])
def test_a_delete_keeps_its_version_while_others_arrive_and_ranks_change(source, reranked, is_own):
    shared, other = Shared(source), str(new_id())
    statements.rows("SELECT setval('version_seq', 1000)")
    if is_own:
        miss(source, shared.verbs, "key")
    shared.follow()
    if not is_own:
        with hidden_version(shared.id):
            shared.receive_delete()

    shared.receive_put(id=other, rank=shared.row["rank"] if reranked == "displaced" else -5000)
    if amended := {"the other": (-500, other), "amended": (-9000, shared.id)}.get(reranked):
        statements.rows(f"{AMEND} WHERE id = %s", *amended)
    shared.fail_over()
    repeat_deletes()

    assert statements.rows("SELECT id::text FROM version") == [(other,)]


def test_a_former_home_passes_on_a_delete_that_it_missed_while_moving(source, monkeypatch):
    verbs = source.bucket("")
    source.do(verbs, "put", "key", b"1")
    bucket, hidden = Bucket.objects.get(name=verbs.bucket), statements.one("SELECT id FROM version")
    source.do(verbs, "put", "kept", b"1")
    with hidden_version(hidden):
        source.do(verbs, "delete", "key")
    mirror = Mirror.objects.create(bucket_id=bucket.id, cell="west", purpose="move")
    monkeypatch.setattr(run.verification, "verify_page", lambda *_: None)
    monkeypatch.setattr(run, "NamespaceEntry", Mock())
    monkeypatch.setattr(run.comparison, "send_side_table", lambda *_: None)
    monkeypatch.setattr(Sender, "begin", Mock())
    monkeypatch.setattr(Sender, "call", Mock())
    monkeypatch.setattr("objects.blocking.call", sent := Mock(side_effect=[{"id": "Busy"}, {}]))

    with pytest.raises(InvalidBucketState, match="Busy"):
        list(run._verify(Mock(), mirror))
    assert mirror.state != Mirror.State.REMOVING
    list(run._verify(Mock(), mirror))

    # The same bucket stands in for the new home.
    target = {"name": bucket.name, "bucket_id": str(bucket.id), "ticket": None}
    source.run(receiver.offer_items(verbs.store, None, target, *sent.call_args.args[1:]))
    assert statements.rows("SELECT key FROM version") == [("kept",)]


def test_a_delete_that_was_missed_just_before_the_fence_keeps_the_bucket_open(source, monkeypatch):
    shared = Shared(source, "governance")
    Holding.objects.create(pk=shared.bucket.id)
    mirror = Mirror.objects.create(bucket_id=shared.bucket.id, cell="west", purpose="move")
    miss(source, shared.verbs, "key")
    monkeypatch.setattr(run.calls, "call_directory", Mock())
    monkeypatch.setattr(run, "_send_the_rest", Mock())

    with pytest.raises(NotYet, match="missed a delete"):
        run._close(Mock(mirror=mirror), 30)

    assert roles.role_of(shared.bucket.id) == roles.HOME
