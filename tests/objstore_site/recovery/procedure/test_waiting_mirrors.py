"""A mirror that waits for its database's check, or for a slow cell."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from objstore_core.base.names import new_id
from objstore_core.django_helpers import statements
from objstore_core.jobs.step import NotYet
from objstore_features.namespace.directory import own_address
from objstore_features.namespace.mirror import receiver, run
from objstore_features.namespace.mirror.sender import Sender
from objstore_features.namespace.models import Holding, Mirror
from objstore_features.namespace.transport import calls
from tests.objstore_site.recovery.procedure.test_missed_delete_features import miss
from tests.objstore_site.recovery.procedure.test_missed_deletes_in_cells import (
    Shared,
    repeat_deletes,
)
from tests.support.older_pages import hidden_version
from tests.support.work import perform
from workers.handlers.cells import mirror as job


def test_a_mirror_shows_why_it_waits_until_it_has_gone_on(source, monkeypatch):
    shared = Shared(source)
    miss(source, shared.verbs, "key")
    mirror = Mirror.objects.create(bucket_id=shared.bucket.id, cell="west", purpose="move")
    monkeypatch.setattr(own_address, "require_owner", Mock())
    monkeypatch.setattr(run.membership, "require", lambda: Mock(cells=["west"]))
    monkeypatch.setattr(run.terms, "check_history", lambda here: True)
    monkeypatch.setattr(run, "_send_all", lambda sender: ())
    monkeypatch.setattr(run, "_is_nearly_done", lambda sender: True)
    monkeypatch.setattr(run, "_close", close := Mock())

    with pytest.raises(NotYet, match="missed a delete") as waiting:
        perform(job.mirror, mirror.pk)
    assert (Mirror.objects.get().last_error, close.called) == (waiting.value.reason, False)

    assert repeat_deletes() == 1
    perform(job.mirror, mirror.pk)
    assert (Mirror.objects.get().last_error, close.called) == ("", True)


def test_a_missed_delete_is_sent_again_after_a_timeout(source, monkeypatch):
    shared = Shared(source)
    mirror = Mirror.objects.create(
        bucket_id=shared.bucket.id, bucket_name=shared.bucket.name, cell="west", purpose="move"
    )
    mirror.uses = {}
    miss(source, shared.verbs, "key")
    assert repeat_deletes() == 1
    sender, store = Sender(None, mirror, "west", merges=False), shared.verbs.store
    monkeypatch.setattr("objects.blocking.call", lambda work, *a: source.run(work(store, *a)))

    monkeypatch.setattr(calls, "acall", lambda *_, **__: asyncio.Event().wait())
    sender.timeout_s = 0.3
    with pytest.raises(TimeoutError):
        sender.send_batch()

    monkeypatch.setattr(
        calls, "acall", cell := AsyncMock(return_value={"failed": {}, "needed": {}})
    )
    sender.timeout_s = None
    sender.send_batch()
    assert [one["id"] for one in cell.call_args.kwargs["gone"]] == [shared.id]
    assert not sender.pending.exists()


def test_a_delete_that_arrives_after_its_run_was_replaced_is_not_recorded(source):
    shared = Shared(source)
    shared.follow()
    Holding.objects.update(ticket=new_id())
    gone = [{"id": shared.id, "key": "key", "kind": "version", "has_no_null": False}]

    with hidden_version(shared.id):
        offer = receiver.offer_items(shared.verbs.store, None, shared.target, [], [], gone)
        assert "Another run" in source.run(offer)["failed"][shared.id]

    assert statements.rows("SELECT FROM missed_delete") == []
