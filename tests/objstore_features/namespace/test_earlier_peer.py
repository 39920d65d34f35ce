"""A cell of release 0.5.0 or earlier does not take over a bucket's replication state."""

import pytest

from buckets.configuration.replication import ReplicationConfiguration, ReplicationRule
from buckets.models import NamespaceEntry
from objstore_core.base import clock
from objstore_core.base.version import announcement
from objstore_features.namespace import membership, upkeep
from objstore_features.namespace.mirror import comparison, mirrors, settings, tracking
from objstore_features.namespace.mirror.sender import Sender
from objstore_features.namespace.models import CellStatus, Mirror
from objstore_features.namespace.transport import calls
from objstore_features.replication.models import Link, Remote
from storage_nodes.cluster import upgrades
from tests.support.armed_cell import add_bucket, arm

ARN = "arn:objstore:s3:minio::backup"


@pytest.fixture
def photos(database):
    arm()
    return add_bucket("photos", standby="")


@pytest.fixture
def answer(monkeypatch):
    """What the other cell says when a run begins."""
    fields = {"ticket": None, "incarnation": "1", "missing": [], "protocol": 2}
    others = {
        "compare_versions": {"different": [], "extra": [], "stopped_at": None},
        "list_uploads": [],
    }
    monkeypatch.setattr(calls, "call", lambda _, __, name, **___: others.get(name, fields))
    return fields


def replicate(bucket):
    remote = Remote.objects.create(name="minio", secret=b"", is_objstore=False)
    rules = ReplicationConfiguration([ReplicationRule(destination=ARN)])
    settings.put_document(bucket, rules.KIND, rules.dumps())
    Link.objects.create(bucket=bucket, remote=remote, destination=ARN)


def run_once():
    sender = Sender(membership.require(), Mirror.objects.get(), "west", merges=False)
    sender.begin()
    sender.send_batch()
    return sender


@pytest.mark.parametrize("replicates", [False, True])
def test_only_a_replicating_bucket_waits_with_its_move_for_the_upgrade(photos, answer, replicates):
    if replicates:
        replicate(photos)
    mirrors.start(photos, "west", Mirror.Purpose.MOVE)
    assert len(run_once().ties) == replicates

    answer |= announcement()

    assert run_once().ties == []


def test_a_plain_server_is_a_tie_until_the_standby_is_upgraded(photos, answer):
    replicate(photos)
    mirrors.start(photos, "west", Mirror.Purpose.STANDBY)
    assert ["minio" in one for one in run_once().ties] == [True]
    Mirror.objects.update(scan=None, behind_since=None)

    answer |= announcement()
    run_once()

    assert Mirror.objects.values_list("scan", "behind_since").get() == (
        tracking.FROM_THE_START,
        None,
    )
    assert len(run_once().ties) == 1
    list(comparison.steps(run_once()))
    assert run_once().ties == []
    Mirror.objects.update(scan=tracking.FROM_THE_START)  # the weekly comparison
    assert run_once().ties == []


def test_an_upgraded_standby_has_no_tie_and_is_compared_once(photos, answer):
    replicate(photos)
    answer |= announcement()
    mirrors.start(photos, "west", Mirror.Purpose.STANDBY)
    assert run_once().ties == []
    Mirror.objects.update(scan=None)

    run_once()

    assert Mirror.objects.get().scan is None


def test_a_host_of_an_earlier_release_in_the_home_cell_outdates_the_copy(
    photos, answer, monkeypatch
):
    replicate(photos)
    answer |= announcement()
    mirrors.start(photos, "west", Mirror.Purpose.STANDBY)
    list(comparison.steps(run_once()))
    with monkeypatch.context() as patch:
        patch.setattr(upgrades, "is_on_all_hosts", lambda _: False)
        assert len(run_once().ties) == 1

    run_once()

    assert Mirror.objects.get().scan == tracking.FROM_THE_START


@pytest.mark.parametrize("replicates", [False, True])
@pytest.mark.parametrize("is_upgraded", [False, True])
def test_an_idle_mirror_notices_the_upgrade_of_its_standby(photos, replicates, is_upgraded):
    if replicates:
        replicate(photos)
    mirrors.start(photos, "west", Mirror.Purpose.STANDBY)
    NamespaceEntry.objects.update(standby="west")
    idle = {"state": Mirror.State.FOLLOWING, "scan": None, "scanned": clock.now()}
    Mirror.objects.update(**idle, peer_incarnation="1 1")
    report = {"incarnation": "1"} | (announcement() if is_upgraded else {})
    CellStatus.objects.update_or_create(
        name="west", defaults={"report": report, "seen": clock.now()}
    )

    upkeep._recheck_standbys(membership.require())

    assert (Mirror.objects.get().state == Mirror.State.COPYING) == (replicates and is_upgraded)
