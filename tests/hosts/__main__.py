"""Cuts each host, kills the primary and Redis, and restarts each host, under load. Needs root.

It runs in namespaces of its own, so no process, address or mount outlives it.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import replace
from itertools import pairwise
from pathlib import Path

import requests

from core.settings.redis_url import RedisAddress
from objstore_site.local import programs
from tests.hosts import topology
from tests.hosts.cut_off import CutOffRequests
from tests.s3.accounts import patient_client
from tests.support import campaign
from tests.support.local_store import wait_for

CUT_S, MAX_OUTAGE_S = 35, 30
PROBE_EVERY_S, PROBE_TIMEOUT_S = 0.25, 5


class Probe:
    """PUTs at a fixed rate and without retries, so an outage counts by its length."""

    def __init__(self, s3):
        s3.create_bucket(Bucket="probe")
        self.s3, self.sent, self.succeeded, self.stop = s3, 0, {}, threading.Event()
        self.misses = []
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def _run(self):
        with ThreadPoolExecutor(32) as pool:
            while not self.stop.wait(PROBE_EVERY_S):
                self.sent += 1
                pool.submit(self._put, str(self.sent))

    def _put(self, key):
        url = self.s3.generate_presigned_url("put_object", {"Bucket": "probe", "Key": key})
        with suppress(requests.RequestException):
            if requests.put(url, data=key.encode(), timeout=PROBE_TIMEOUT_S):
                self.succeeded[key] = time.monotonic()

    @contextmanager
    def during(self, fault):
        began = time.monotonic()
        yield
        enough = len(self.succeeded) + 8
        wait_for(lambda: len(self.succeeded) >= enough, "writes to resume")
        times = [began, *sorted(at for at in list(self.succeeded.values()) if at > began)]
        outage_s = max(b - a for a, b in pairwise(times))
        print(f"{time.strftime('%X')} {fault}: no writes for {outage_s:.1f} s", flush=True)
        if outage_s > MAX_OUTAGE_S:
            self.misses.append(fault)


def redis_primary(hosts):
    with RedisAddress.parse(topology.REDIS_URL).client(timeout_s=5) as client:
        address = client.connection_pool.get_master_address()[0]
    return next(host for host in hosts if host.address == address)


def hurt(hosts, probe, kills):
    with probe.during("cut a standby briefly"):
        probe.misses += CutOffRequests(hosts).measure()
    for host in hosts:
        role = "primary" if topology.settled_primary(hosts) is host else "standby"
        with probe.during(f"cut {host.name} ({role})"):
            host.plug(is_connected=False)
            time.sleep(CUT_S)
            host.plug(is_connected=True)
            host.wait_until_ready()
    for _ in range(kills):
        host = topology.settled_primary(hosts)
        with probe.during(f"kill the primary on {host.name}"):
            os.kill(
                int((host.data / "postgresql" / "postmaster.pid").read_text().split()[0]),
                signal.SIGKILL,
            )
    with probe.during("kill Redis"):
        host = redis_primary(hosts)
        host.services["redis"].kill()
        host.manage("jobs", "run", "usage", "--wait")
        host.serve("redis")
    for host in hosts:
        topology.settled_primary(hosts)
        with probe.during(f"restart {host.name}"):
            host.reboot()
            topology.settled_primary(hosts)
            host.start()


def run(root, kills):
    hosts = topology.build(root)
    load = campaign.Campaign(hosts[0], root / "ledger", replace(campaign.MIX, clients=2))
    load.begin()
    load.sql("UPDATE job_family SET interval_s = NULL")
    for bucket in campaign.MIX.buckets:
        hosts[0].manage("bucket", "set", bucket, "--storage-policy", "ec-6-3")
    probe = Probe(patient_client(hosts[0]))
    try:
        hurt(hosts, probe, kills)
    finally:
        probe.stop.set()
        probe.thread.join()
    print(load.finish().demand_clean())
    for key in probe.succeeded:
        assert probe.s3.get_object(Bucket="probe", Key=key)["Body"].read() == key.encode()
    print(f"{len(probe.succeeded) / probe.sent:.1%} of {probe.sent} probes succeeded")
    return f"Too slow: {', '.join(probe.misses)}" if probe.misses else None


def main():
    parser = argparse.ArgumentParser(prog="make cluster-test", description=__doc__)
    parser.add_argument("--kills", type=int, default=10, help="of the PostgreSQL primary")
    parser.add_argument("--keep", action="store_true", help="keep the logs even if it passes")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.inside:
        return run(arguments.inside, arguments.kills)
    programs.postgresql(None)
    if failure := programs.fetch(topology.PROGRAMS, ["etcd", "nginx"]):
        return failure
    root = Path(tempfile.mkdtemp(prefix="objstore-hosts-"))
    root.chmod(0o755)
    print(f"Logs are in {root}, which is kept if the test fails.", flush=True)
    # The shell stays as process 1, where it reaps orphans.
    script = 'mount -t tmpfs tmpfs /run && "$@"; exit $?'
    isolated = [
        "unshare",
        "--net",
        "--pid",
        "--ipc",
        "--mount-proc",
        "--kill-child",
        "bash",
        "-c",
        script,
        "-",
    ]
    status = subprocess.call(
        [*isolated, sys.executable, "-m", "tests.hosts", f"--inside={root}", *sys.argv[1:]]
    )
    if not status and not arguments.keep:
        shutil.rmtree(root)
    return status


if __name__ == "__main__":
    sys.exit(main())
