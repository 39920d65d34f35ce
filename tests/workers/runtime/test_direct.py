"""The worker that runs dispatched jobs on threads, without Celery."""

import threading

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
