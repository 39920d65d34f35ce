"""A bucket is not copied to a cell where another bucket uses the ids of its versions."""

import pytest

from objects.models import Version
from objstore_core.base import clock
from objstore_core.base.errors import InvalidBucketState, OperationNotImplemented
from objstore_core.base.names import new_id
from objstore_features.namespace import membership, placing
from objstore_features.namespace.mirror import replicas
from objstore_features.namespace.mirror.sender import Sender
from objstore_features.namespace.models import Holding, Mirror, PendingItem
from objstore_features.namespace.transport import calls
from tests.support.armed_cell import add_bucket, arm

REQUESTS = [placing.set_standby, placing.move_bucket]


@pytest.fixture
def photos(database):
    arm()
    return add_bucket("photos", standby="")


@pytest.fixture
def west(monkeypatch):
    """The version ids that the bucket `backup` has in the other cell."""
    used = set()

    def answer(here, cell, name, **arguments):
        if name == "find_other_bucket":
            return "backup" if used.intersection(arguments["version_ids"]) else None
        return []

    monkeypatch.setattr(calls, "call", answer)
    monkeypatch.setattr(replicas, "PAGE", 2)
    return used


def add_version(bucket, key, replication=None):
    return Version.objects.create(
        id=new_id(), bucket=bucket, key=key, rank=-1, is_latest=True, is_marker=False,
        is_null=False, size=0, etag="e", storage_policy="", last_modified=clock.now(),
        replication=replication,
    ).id  # fmt: skip


@pytest.mark.parametrize("start", REQUESTS)
@pytest.mark.parametrize("status", ["COMPLETED", "REPLICA"])
def test_a_shared_version_on_any_page_refuses_the_request(photos, west, start, status):
    add_version(photos, "a", status)
    for key in "bcde":
        add_version(photos, key)
    west.add(add_version(photos, "f", status))

    with pytest.raises(InvalidBucketState, match="backup in the cell west shares replicated"):
        start("photos", "west", "operator", ignore_ties=True)
    assert not Mirror.objects.exists()


@pytest.mark.parametrize("start", REQUESTS)
def test_replication_to_another_place_is_no_obstacle(photos, west, start):
    for key in "abc":
        add_version(photos, key, "COMPLETED")

    start("photos", "west", "operator")

    assert Mirror.objects.get().cell == "west"


@pytest.mark.parametrize(("status", "questions"), [(None, 0), ("COMPLETED", 1)])
def test_an_earlier_release_is_asked_once_and_only_about_replicated_versions(
    photos, west, monkeypatch, status, questions
):
    asked = []

    def answer(here, cell, name, **arguments):
        asked.append(name)
        raise OperationNotImplemented()

    monkeypatch.setattr(calls, "call", answer)
    for key in "abc":
        add_version(photos, key, status)

    replicas.require_no_conflict(None, photos, "west")

    assert len(asked) == questions


def test_the_search_ends_at_its_deadline(photos, west, monkeypatch):
    monkeypatch.setattr(replicas, "SEARCH_S", -1)
    west.add([add_version(photos, key, "COMPLETED") for key in "abc"][-1])

    placing.set_standby("photos", "west", "operator")

    assert Mirror.objects.get().cell == "west"


@pytest.mark.parametrize(("error", "obstacles"), [(replicas.CONFLICT, 1), ("Slow down.", 0)])
def test_a_later_conflict_is_reported_to_the_standby_as_an_obstacle(photos, west, error, obstacles):
    placing.set_standby("photos", "west", "operator", ignore_ties=True)
    sender = Sender(membership.require(), Mirror.objects.get(), "west", merges=False)
    sender.add(PendingItem.VERSION, [(str(add_version(photos, "k")), "k", 0)])
    sender.pending.update(last_error=error)

    assert len(sender.export_settings()["ties"]) == obstacles


def test_a_copy_records_a_conflict_of_the_current_run_by_itself(photos):
    Holding.objects.update(ticket=(ticket := new_id()))

    replicas.mark_blocked(photos.id, str(new_id()))
    assert Holding.objects.get().lacks == ""
    replicas.mark_blocked(photos.id, str(ticket))
    assert Holding.objects.get().lacks == replicas.BLOCKED


def test_a_cell_names_another_bucket_but_not_its_copy_of_the_same_one(photos):
    ids = [str(add_version(photos, "k")), str(new_id())]

    assert replicas.find_other_bucket(str(new_id()), ids) == "photos"
    assert replicas.find_other_bucket(str(photos.id), ids) is None
