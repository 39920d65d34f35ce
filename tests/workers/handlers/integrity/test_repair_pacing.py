"""When a worker rests between repairs."""

from datetime import timedelta
from types import SimpleNamespace

import pytest
from django.db.models.functions import Now

from objstore_core.jobs.catalogue import ENCODE, REPAIR
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import Job
from objstore_core.jobs.step import Step
from objstore_features.activity.models import TrafficSample
from objstore_features.activity.recorder import WHOLE_STORE
from storage_nodes.maintenance import layouts
from tests.support.drives import big
from tests.support.work import perform
from workers.handlers.integrity import repair
from workers.handlers.segments import encode
from workers.runtime import repair_pacing
from workers.runtime.runner import run_job

STEP = Step(done=1)


@pytest.fixture
def sleeps(journaled, monkeypatch):
    """Of a worker in a store with busy clients and another repair that can wait."""
    slept = []
    monkeypatch.setattr(repair_pacing, "time", SimpleNamespace(sleep=slept.append))
    zeros = dict.fromkeys(["client_errors", "server_errors", "bytes_in", "bytes_out"], 0)
    TrafficSample.objects.create(
        tenant_id=WHOLE_STORE, step_s=60, at=Now(), latencies=[10**6], **zeros
    )
    enqueue(REPAIR, "next", priority=2)
    Job.objects.filter(subject="next").update(sent_at=Now())
    return slept


@pytest.mark.parametrize(("lost", "rests"), [(1, True), (2, False)])
def test_repair_rests_only_with_a_spare_shard_beyond_the_next_loss(drives, sleeps, lost, rests):
    pack = big(drives)
    perform(encode.encode, pack.id)
    drives.lose(*layouts.segment(pack.id).drives[:lost])

    perform(repair.repair, pack.id)

    assert bool(sleeps) == rests
    assert not set(layouts.segment(pack.id).drives) & drives.lost


@pytest.mark.parametrize(
    ("worked_s", "rest_s"), [(0.5, repair_pacing.REST_FACTOR / 2), (600, repair_pacing.MAX_REST_S)]
)
def test_the_rest_follows_the_work_and_is_bounded(sleeps, worked_s, rest_s):
    list(repair_pacing.rest(worked_s, 2, STEP))
    assert sum(sleeps) == rest_s


@pytest.mark.parametrize(("priority", "outcomes"), [(2, ["not yet", "done"]), (1, ["done"])])
def test_a_repair_that_can_wait_lets_an_urgent_one_pass_once(drives, sleeps, priority, outcomes):
    Job.objects.update(priority=101)
    pack = big(drives)
    enqueue(REPAIR, pack.id, priority=priority)
    job = Job.objects.get(family=REPAIR.name, subject=str(pack.id))
    assert [run_job(job.pk) for _ in outcomes] == outcomes


def starve_another_job():
    enqueue(ENCODE, "other")
    Job.objects.filter(subject="other").update(sent_at=Now() - timedelta(minutes=1))


CHANGES = {
    "clients left": lambda: TrafficSample.objects.update(at=Now() - timedelta(minutes=2)),
    "few requests": lambda: TrafficSample.objects.update(latencies=[60]),
    "last repair": lambda: Job.objects.all().delete(),
    "new urgent repair": lambda: enqueue(REPAIR, "urgent", priority=1),
    "second loss": lambda: enqueue(REPAIR, "next", priority=1),
    "urgent repair that waited": lambda: Job.objects.update(priority=100),
    "starved job": starve_another_job,
}


@pytest.mark.parametrize("change", CHANGES)
def test_a_rest_ends_when_its_reason_does(sleeps, change):
    resting = repair_pacing.rest(600, 2, STEP)
    next(resting)
    CHANGES[change]()
    assert list(resting) == []
