"""Jobs that call outside parties never share a worker with the store's own."""

import signal
import subprocess
import sys

import psutil
import pytest

from objstore_core.jobs.catalogue import FAMILIES
from objstore_site.processes.worker_pools import EXTERNAL, STORAGE, queues
from tests.support.local_store import wait_for
from tests.support.repository import REPOSITORY


def test_each_queue_is_in_one_pool_and_repair_is_apart_from_outside_parties():
    storage, external = set(queues(STORAGE)), set(queues(EXTERNAL))

    assert storage ^ external == {family.queue for family in FAMILIES.values()}
    assert storage >= {"repair", "encode", "seal", "collect", "scrub", "journal", "drain"}
    assert external >= {"transition", "restore", "replicate", "deliver", "imports", "rewrap"}


@pytest.mark.parametrize("ending", ["sigterm", "a pool dies"])
def test_a_plain_worker_runs_both_pools_and_ends_with_them(process_environment, ending):
    command = [sys.executable, "-m", "objstore_site.serve", "worker"]
    with subprocess.Popen(command, cwd=REPOSITORY, env=process_environment) as worker:
        try:
            parent = psutil.Process(worker.pid)

            def pools():
                # A command line is empty during exec.
                found = {"".join(one.cmdline()[-1:]): one for one in parent.children()}
                return set(found) == {STORAGE, EXTERNAL} and found

            children = wait_for(pools, "both pools")
            if ending == "sigterm":
                worker.send_signal(signal.SIGTERM)
            else:
                children[EXTERNAL].kill()
            code = worker.wait(60)
        finally:
            worker.kill()

    assert not any(child.is_running() for child in children.values())
    assert code == (0 if ending == "sigterm" else 128 + signal.SIGKILL)
