"""What an operator paused or set stays so after a rebuild."""

from datetime import timedelta

import pytest

from objstore_core.base import clock
from objstore_core.django_helpers import statements
from objstore_core.jobs import control, trusted_clock
from objstore_core.jobs.catalogue import DRAIN
from objstore_core.jobs.enqueue import enqueue
from objstore_core.jobs.models import ClockState, Job, JobFamily
from tests.support import session
from tests.support.journals import copy_changes
from tests.support.rebuilding import take_snapshot
from workers.runtime.beat import queue_due
from workers.runtime.runner import run_job


def as_an_earlier_release():
    statements.changed("DELETE FROM change WHERE body ->> 'table' = 'job_family'")
    copy_changes()


@pytest.mark.parametrize("save", [copy_changes, take_snapshot, as_an_earlier_release])
def test_pauses_and_settings_survive(source, save):
    control.pause_family("lifecycle")
    control.pause_family("scrub")
    control.resume_family("scrub")
    control.set_family("compact", interval_s=77, steps_per_s=0.5)
    for drive in (1, 2, 3):
        enqueue(DRAIN, drive, detail={"drive": drive})
    drains = {job.subject: job.pk for job in Job.objects.filter(family="drain")}
    control.pause(drains.values())
    control.resume([drains["2"]])
    control.cancel([drains["3"]])
    save()

    report = source.rebuild()

    assert "Job types that are still paused: lifecycle." in report.notes
    with session.pointed_at(source.target):
        compact = JobFamily.objects.get(name="compact")
        assert (compact.interval_s, compact.steps_per_s) == (77, 0.5)
        assert not JobFamily.objects.get(name="scrub").paused
        queue_due()
        assert run_job(Job.objects.get(family="lifecycle").pk) == "not due"
        enqueue(DRAIN, 1)
        restored = Job.objects.get(family="drain")
        assert (restored.subject, restored.state, restored.detail) == ("1", "paused", {"drive": 1})


@pytest.mark.parametrize("was_observed", [False, True])
def test_changes_under_a_wrong_clock_do_not_make_a_rebuild_trust_it(source, was_observed):
    ClockState.objects.create(id=1, seen=clock.now() - timedelta(days=365))
    if was_observed:
        trusted_clock.observe()
    control.pause_family("scrub")
    copy_changes()

    source.rebuild()

    with session.pointed_at(source.target):
        assert round(trusted_clock.doubt_s() / 86_400) == 365
