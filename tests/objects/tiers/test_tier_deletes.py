"""Only the owner deletes on a tier, and only what no version needs."""

from uuid import uuid4

import pytest

from objects.models import RemoteCopy
from objects.services.tiers import control
from objects.tiers import remote
from objstore_core.base.errors import DeleteConflict
from objstore_core.jobs import instance
from objstore_core.jobs.models import StoreInstance
from tests.support.in_process.tiered import (
    Tiered,
    collect,
    run_pass,
)


@pytest.fixture
def tiered(api, tmp_path, monkeypatch):
    monkeypatch.setattr(remote, "CHUNK_BYTES", 500_000)
    made = Tiered(api, tmp_path / "tier")
    yield made
    made.forget()


def test_a_copy_of_the_store_carries_out_no_queued_work_on_the_tier(tiered):
    tiered.archive("old")
    tiered.s3("DELETE", "old", expect=204)
    tiered.put("new", tiered.cold)
    before = tiered.blobs()
    instance.mark_copy("It is a copy.", 0)
    try:
        assert instance.COMMAND in collect()
        assert instance.COMMAND in run_pass("transition")
    finally:
        StoreInstance.objects.all().delete()
    assert tiered.blobs() == before


def test_a_stale_row_deletes_no_blob_that_a_version_names(tiered):
    tiered.archive("key")
    RemoteCopy.objects.update(state="released", version_id=uuid4())

    assert (collect(), len(tiered.blobs())) == ("", 3)


def test_a_shared_copy_stays_for_a_version_whose_row_is_missing(tiered):
    tiered.archive("key")
    RemoteCopy.objects.update(shared_by=[str(tiered.versions.get().id), str(uuid4())])
    tiered.s3("DELETE", "key", expect=204)

    assert (collect(), len(tiered.blobs())) == ("", 3)


def test_a_tier_stays_when_the_rows_of_its_copies_are_missing(tiered):
    tiered.archive("key")
    name = RemoteCopy.objects.get().tier_id
    RemoteCopy.objects.all().delete()

    with pytest.raises(DeleteConflict, match="copies are missing"):
        control.remove(name, actor="test")
