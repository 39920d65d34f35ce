"""The worker that runs dispatched jobs on threads, without Celery."""

import threading

import pytest
from django.test import override_settings

from objstore_core.jobs.models import JobDone
from objstore_core.jobs.step import Step
from tests.support.local_store import wait_for
from tests.support.work import family, job, owe
from workers.runtime import direct
from workers.runtime.dispatcher import Dispatcher


def test_a_full_pool_holds_up_only_its_own_jobs(database, monkeypatch):
    monkeypatch.setattr(direct, "THREAD_IDLE_S", 0.05)
    monkeypatch.setattr(direct, "GROW_AFTER_S", 0)
    release, worker = threading.Event(), direct.Worker({"external": 1, "storage": 1}, lambda: None)

    def handler(subject, cursor, context):
        assert subject == "quick" or release.wait(60)
        yield Step(done=1)

    def is_done(job_id):
        worker.start_jobs()
        return JobDone.objects.filter(pk=job_id, outcome="done").exists()

    with family("slow", handler, external=True) as slow, family("own", handler) as own:
        later, urgent = owe(slow, "later"), owe(slow, "urgent", priority=-1)
        quick = owe(own, "quick")
        Dispatcher.direct().round()
        try:
            wait_for(lambda: is_done(quick) and job(urgent).state == "leased", "the other pool")
            assert job(later).state == "ready"
        finally:
            release.set()
        wait_for(lambda: is_done(later), "the waiting job")
        wait_for(lambda: all(one.name != "job" for one in threading.enumerate()), "idle threads")


@pytest.mark.parametrize(
    ("limit_s", "external", "expected"), [(-1, False, [1]), (-1, True, []), (7000, False, [])]
)
def test_a_job_over_its_time_limit_ends_the_worker(
    database, monkeypatch, limit_s, external, expected
):
    release, exits = threading.Event(), []
    monkeypatch.setattr(direct, "THREAD_IDLE_S", 0)
    monkeypatch.setattr(direct, "run_delivered", lambda _: release.wait(60))
    monkeypatch.setattr(direct.os, "_exit", exits.append)
    worker = direct.Worker({"external": 1, "storage": 1}, lambda: None)
    with (
        family("hung", lambda *_: iter(()), external=external) as hung,
        override_settings(CELERY_TASK_TIME_LIMIT=limit_s),
    ):
        owe(hung)
        Dispatcher.direct().round()
        worker.start_jobs()
        worker.exit_if_hung()
        release.set()
        wait_for(lambda: not worker.is_busy, "the end of the job")
    worker.exit_if_hung()
    assert exits == expected
