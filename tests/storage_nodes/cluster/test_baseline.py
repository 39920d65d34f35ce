"""Status and other frequent work read few segments of a large store, and still see new damage."""

from uuid import UUID

import pytest
from django.db import transaction

from objstore_core.django_helpers import statements
from objstore_core.jobs.catalogue import SURVEY
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from storage_nodes.cluster import baseline, survey
from storage_nodes.cluster.status import status
from storage_nodes.maintenance import layouts
from storage_nodes.models import Drive, Node
from tests.support.clusters import record_journal
from tests.support.commands import run, run_json
from workers.runtime import gauges
from workers.runtime.runner import run_job

pytestmark = pytest.mark.usefixtures("database", "small_reserves")

SEGMENTS = survey.SMALL_STORE_SEGMENTS + 1
FILL = """
INSERT INTO segment (id, storage_policy, layout, state, size, drives, sealed_at, changed)
SELECT lpad(to_hex(n), 32, '0')::uuid, 'rep-3', 'replicated', 'sealed', 100, %s, now(),
       now() - interval '1 day'
  FROM generate_series(1, %s) n
"""
ROWS_READ = """
SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class
 WHERE oid = 'segment'::regclass
    OR oid IN (SELECT indexrelid FROM pg_index WHERE indrelid = 'segment'::regclass)
"""


@pytest.fixture
def drives(database, three_zones):
    """Of a surveyed store whose segments have a copy in each zone."""
    record_journal(three_zones[::3])
    statements.changed(FILL, [drive.pk for drive in three_zones[::4]], SEGMENTS)
    statements.changed("ANALYZE segment")
    run_survey()
    return three_zones


def run_survey():
    enqueue(SURVEY)
    assert run_job(Job.objects.get(family=SURVEY.name).id) == "done"


@transaction.atomic
def rows_read(work):
    before = statements.one(ROWS_READ)
    work()
    return statements.one(ROWS_READ) - before


def damage(index):
    statements.rows("SELECT segment_noticed(%s, 1, %s, 'corrupt')", UUID(int=1), index)


def redundancy():
    """The tolerance, and the degraded and unreadable segments, which a scan must confirm."""
    quick, scanned = status(), status(scan=True)
    assert quick["surveyed_at"]
    assert quick["stored"]["tolerance"] == scanned["stored"]["tolerance"]
    assert quick["segments"] | {"states": None} == scanned["segments"] | {"states": None}
    segments = quick["segments"]
    return quick["stored"]["tolerance"]["nodes"], segments["degraded"], segments["unreadable"]


def test_frequent_work_reads_few_segments(drives):
    damage(0)
    assert rows_read(lambda: status(scan=True)) > SEGMENTS
    assert rows_read(status) < 50
    assert rows_read(gauges.measure) < 50
    assert rows_read(lambda: layouts.owe_forgotten(300, 100)) < 50
    Drive.objects.filter(pk=drives[1].pk).update(state="removed")
    assert rows_read(lambda: statements.one("SELECT owe_repairs(%s, 5000)", UUID(int=0))) < 50


def test_status_sees_what_happened_after_the_survey(drives):
    quick, scanned = run_json("cluster", "status"), run_json("cluster", "status", "--scan")
    assert scanned["surveyed_at"] is None
    for name in ("stored", "segments", "space", "scrub", "tolerance"):
        assert quick[name] == scanned[name]
    assert "from the survey at" in run("cluster", "status")

    damage(0)
    assert redundancy() == (1, 1, 0)
    run_survey()
    damage(1)
    damage(2)
    assert redundancy() == (-1, 1, 1)
    statements.changed("DELETE FROM segment_shard")
    assert redundancy() == (2, 0, 0)
    assert status()["stored"] == scanned["stored"]

    moved = "UPDATE segment SET drives = %s, changed = now() WHERE id = %s"
    statements.changed(moved, [drive.pk for drive in drives[:3]], UUID(int=2))
    assert redundancy() == (0, 0, 0)


def test_status_scans_when_the_survey_no_longer_holds(drives, monkeypatch):
    Node.objects.filter(pk=drives[0].node_id).update(state="down")
    found = status()
    assert (found["surveyed_at"], found["segments"]["degraded"]) == (None, SEGMENTS)
    run_survey()
    assert redundancy() == (1, SEGMENTS, 0)

    with monkeypatch.context() as patch:
        patch.setattr(baseline, "MAX_AGE_S", -1)
        assert status()["surveyed_at"] is None

    # As an earlier release records it.
    statements.changed("UPDATE job_done SET cursor = cursor - 'baseline' - 'states'")
    assert status()["surveyed_at"] is None

    monkeypatch.setattr(baseline, "MAX_DAMAGED", 0)
    damage(1)
    run_survey()
    assert status()["surveyed_at"] is None
