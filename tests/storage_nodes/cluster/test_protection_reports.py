"""Status, what-if, the dashboard and the metrics count the journal and open packs."""

from datetime import timedelta
from uuid import UUID

import pytest
from django.db.models import F

from objects.services.reports import durability_report
from objstore_api.dashboard import attention
from objstore_core.base.observability import metrics
from objstore_core.django_helpers import statements
from objstore_core.jobs.models import JobDone
from storage_nodes.models import Drive, Node, Segment
from tests.support.clusters import record_journal, store_coded
from tests.support.commands import run, run_json
from workers.runtime import gauges

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("small_reserves")]


@pytest.fixture
def spread(three_zones):
    store_coded([drive.pk for at, drive in enumerate(three_zones) if at % 4])
    return three_zones


def open_pack(drives):
    statements.changed(
        "INSERT INTO segment (id, storage_policy, layout, state, owner, lease_until, drives,"
        " confirmed) VALUES (%s, 'ec-6-3', 'replicated', 'open', 'me', now(), %s, '{0,0,0}')",
        UUID(int=99),
        [drive.pk for drive in drives],
    )
    statements.changed(
        'INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip, length)'
        " VALUES (gen_random_uuid(), 0, %s, 0, 1, 0, 1)",
        UUID(int=99),
    )


def survived_nodes():
    found = run_json("cluster", "status")
    return found["tolerance"]["nodes"], found["stored"]["tolerance"]["nodes"]


def test_a_journal_on_one_node_limits_every_report(spread):
    record_journal(spread[:4])

    assert survived_nodes() == (0, 0)
    assert "journal's copies survive fewer losses" in run("cluster", "status")
    assert run_json("durability", "cluster")["journal"] == {"drives": 3, "nodes": 0, "zones": 0}
    assert "journal would be incomplete" in run("durability", "what-if", "--node", "node-1")
    assert "could still be rebuilt" in run("durability", "what-if", "--node", "node-2")
    assert any("journal is on one node" in one.text for one in attention.health(None).findings)
    gauges.measure()
    assert metrics.journal_tolerance.value(("nodes",)) == 0

    record_journal(spread[::3])

    assert survived_nodes() == (1, 1)
    assert "could still be rebuilt" in run("durability", "what-if", "--node", "node-1")


def test_the_estimates_count_disks_and_not_drives(spread):
    def estimates():
        of_object = durability_report.of_version(statements.one("SELECT version_id FROM extent"))
        return run_json("cluster", "durability", "--failure-percent", "1%"), of_object

    open_pack(spread[::4])
    Node.objects.update(host="one")
    Drive.objects.update(device=1, size_bytes=10**12)
    store, of_object = estimates()
    assert store["causes"]["disks"] == pytest.approx(0.01, rel=0.01)
    assert any("disk" in one["change"] for one in store["for_durability"])
    assert (of_object["spare_disks"], round(of_object["yearly_loss"], 2)) == (0, 0.02)

    Drive.objects.update(device=F("id"), disks=None)
    store, of_object = estimates()
    assert 0 < store["causes"]["disks"] < 1e-9
    assert of_object["spare_disks"] == 2


def test_the_repair_rate_counts_overlapping_jobs_once(spread):
    assert "25.0 MB/s (assumed)" in run("cluster", "durability")
    Segment.objects.update(size=600 * 10**6)
    for _ in range(2):
        JobDone.objects.create(
            family="repair",
            subject=str(UUID(int=1)),
            done=1,
            outcome="done",
            run_at=(now := statements.one("SELECT now()")) - timedelta(seconds=4),
            finished=now,
        )

    assert "50.0 MB/s (measured)" in run("cluster", "durability")


def test_without_a_snapshot_nothing_is_promised_and_nothing_is_called_unreadable(spread):
    found = run_json("cluster", "status")

    assert found["stored"]["tolerance"] == {"drives": 0, "nodes": 0, "zones": 0}
    assert found["tolerance"]["drives"] == 0
    assert "no snapshot" in found["tolerance"]["reason"]


def test_an_open_pack_on_one_node_limits_the_promise_and_the_stored_data(spread):
    record_journal(spread[::3])
    open_pack(spread[:3])

    assert survived_nodes() == (0, 0)


def test_a_well_placed_open_pack_counts_as_three_copies(spread):
    record_journal(spread[::3])
    open_pack(spread[::4])
    found = run_json("cluster", "status")

    assert (found["tolerance"]["drives"], found["tolerance"]["nodes"]) == (3, 1)
    assert found["stored"]["tolerance"] == {"drives": 2, "nodes": 1, "zones": 1}
    assert found["segments"]["spare_drives"] == 2


def test_the_nodes_of_one_host_count_as_one(spread):
    record_journal(spread[::3])
    Node.objects.update(zone=spread[0].node.zone)

    assert survived_nodes() == (0, 0)
    assert run_json("durability", "cluster")["journal"]["nodes"] == 0
