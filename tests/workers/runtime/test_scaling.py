"""A worker's pool grows for jobs that wait, and shrinks once it is idle."""

import subprocess
import sys

import psutil

from tests.support.local_store import wait_for
from tests.support.repository import REPOSITORY
from workers.runtime.scaling import SHRINK_AFTER_S, PoolSize

# The file `publish` queues two tasks, of which neither ends unless both run at once.
WORKER = """
import multiprocessing, pathlib, sys, uuid
from celery.signals import worker_ready
from objstore_site.celery import app
from objstore_site.processes.worker_pools import prefork_options
from workers.runtime import scaling

scaling.SHRINK_AFTER_S = scaling.CHECK_EVERY_S = 0.2
barrier = multiprocessing.get_context("fork").Barrier(2)  # the default starts a helper process
queue, directory = uuid.uuid4().hex, pathlib.Path(sys.argv[1])

@app.task(name="meet")
def meet():
    barrier.wait()
    (directory / f"{uuid.uuid4()}.met").touch()

def publish():
    if (directory / "publish").exists():
        (directory / "publish").unlink()
        meet.apply_async(queue=queue)
        meet.apply_async(queue=queue)

@worker_ready.connect
def start(sender, **_):
    sender.timer.call_repeatedly(0.1, publish)

app.worker_main(["worker", "-Q", queue, "--without-mingle", *prefork_options(2)])
"""

# It is stopped after it has sent a task to its pool, and before the pool has accepted that.
STOPPED_WORKER = """
import os, pathlib, signal, sys, threading, time, uuid
from celery.signals import worker_ready
from objstore_site.celery import app
from objstore_site.processes.worker_pools import prefork_options

queue, directory = uuid.uuid4().hex, pathlib.Path(sys.argv[1])

@app.task(name="touch")
def touch(name):
    (directory / name).touch()

def until(condition):
    while not condition():
        time.sleep(0.02)

def stop(pool):
    touch.apply_async(["first"], queue=queue)
    until(lambda: (directory / "first").exists() and not pool._cache)
    os.kill(child := pool._pool[0].pid, signal.SIGSTOP)
    touch.apply_async(["last"], queue=queue)
    until(lambda: pool._pool[0].inq._reader.poll() and not pool._active_writers)
    os.kill(os.getpid(), signal.SIGTERM)
    until(lambda: not pool._cache)
    os.kill(child, signal.SIGCONT)

@worker_ready.connect
def start(sender, **_):
    threading.Thread(target=stop, args=[sender.pool._pool], daemon=True).start()

app.worker_main(["worker", "-Q", queue, "--without-mingle", *prefork_options(1)])
"""


def test_a_burst_of_short_jobs_neither_grows_a_pool_nor_keeps_it_large():
    size = PoolSize(1, 4)
    assert size.wanted(now=0, processes=1, jobs=3) == 1
    assert size.wanted(now=0.2, processes=1, jobs=0) == 1
    assert size.wanted(now=60, processes=2, jobs=3) == 2
    assert size.wanted(now=60.2, processes=2, jobs=0) == 1


def test_waiting_jobs_grow_a_pool_which_shrinks_only_when_idle():
    size = PoolSize(1, 4)
    size.wanted(now=0, processes=1, jobs=9)
    assert size.wanted(now=1, processes=1, jobs=9) == 4
    assert size.wanted(now=SHRINK_AFTER_S, processes=4, jobs=0) == 4
    assert size.wanted(now=SHRINK_AFTER_S + 1, processes=4, jobs=1) == 4
    assert size.wanted(now=SHRINK_AFTER_S + 1, processes=4, jobs=0) == 1


def test_an_empty_pool_grows_at_once_and_keeps_its_process_between_jobs():
    size = PoolSize(0, 4)
    assert size.wanted(now=0, processes=0, jobs=0) == 0
    assert size.wanted(now=1, processes=0, jobs=1) == 1
    assert size.wanted(now=SHRINK_AFTER_S, processes=1, jobs=0) == 1
    assert size.wanted(now=SHRINK_AFTER_S + 1, processes=1, jobs=0) == 0


def test_an_urgent_job_does_not_wait():
    assert PoolSize(1, 2).wanted(now=0, processes=1, jobs=2, is_urgent=True) == 2


def test_a_real_pool_grows_shrinks_and_grows_again(process_environment, tmp_path):
    command = [sys.executable, "-c", WORKER, str(tmp_path)]
    with subprocess.Popen(command, cwd=REPOSITORY, env=process_environment) as worker:
        try:
            for count in (2, 4):
                (tmp_path / "publish").touch()
                wait_for(lambda n=count: len(list(tmp_path.glob("*.met"))) == n, "both tasks")
                wait_for(lambda: not psutil.Process(worker.pid).children(), "an empty pool")
        finally:
            worker.kill()  # its pool dies with it


def test_a_stop_does_not_wait_for_the_result_of_a_discarded_task(process_environment, tmp_path):
    command = [sys.executable, "-c", STOPPED_WORKER, str(tmp_path)]
    with subprocess.Popen(command, cwd=REPOSITORY, env=process_environment) as worker:
        try:
            wait_for((tmp_path / "last").exists, "the last task")
            assert worker.wait(28) == 0  # a supervisor kills it after 30 s
        finally:
            worker.kill()
