"""Applies faults to one host at a time, while clients write to all. Only the start is repeated."""

import argparse
import os
import random
import re
import shutil
import signal
import sys
import tempfile
import threading
import time
import traceback
from collections import Counter
from contextlib import closing, suppress
from itertools import count, pairwise
from pathlib import Path

import psutil
from botocore.exceptions import BotoCoreError, ClientError

from objstore_site.failover.reports import read_view
from objstore_site.home import location
from tests.damage.plan import parse_slice
from tests.hosts.faults import FAULTS
from tests.hosts.listed import Cluster
from tests.support.local_store import wait_for

ROUNDS = [f"{fault}:{role}" for fault in FAULTS for role in ("primary", "standby")]
_WITHIN_S = 240
_BACKUP_RETRY_S = 300


def content(key):
    chance = random.Random(key)
    return chance.randbytes(chance.choice([*[2000] * 30, 100_000, 2_500_000]))


class Run:
    def __init__(self, cluster, seed):
        self.cluster, self.chance, self._seed = cluster, random.Random(seed), seed
        self._acknowledged, self._seen = [], None
        self.ended = threading.Event()

    def found(self):
        hosts, began = self.cluster.hosts, time.monotonic()
        for host in self.chance.sample(hosts, len(hosts)):
            host.start()
        self._wait(self._are_all_ready, "the founding")
        print(f"founded in {time.monotonic() - began:.0f} s", flush=True)
        self._stores = self._store_ids()
        hosts[0].s3.create_bucket(Bucket="kept")
        for host in hosts:
            threading.Thread(target=self._write, args=[host], daemon=True).start()
        self.wait_for_writes(hosts)
        self._wait(lambda: self._is_whole(hosts[0]), "redundancy")

    def play(self, name):
        """Returns the longest time in which the other hosts acknowledged no write."""
        fault, role = name.split(":")
        hosts, began = self.cluster.hosts, time.monotonic()
        self.chance.seed(f"{name} {self._seed}")
        view = read_view(hosts[0].home)
        primary = view.roster.find(view.primary).address
        host = self.chance.choice([h for h in hosts if (h.name == primary) == (role == "primary")])
        others = [one for one in hosts if one is not host]
        with FAULTS[fault](self, host) as pattern:
            if pattern:
                self._wait(lambda: self._has_problem(others[0], pattern), "a report of the fault")
            self.wait_for_writes(others)
            if pattern:
                assert self._has_problem(others[0], pattern), "status has forgotten the fault"
                print(f"  {self._seen}", flush=True)
        host.start()
        self._wait(self._are_all_ready, "all hosts")
        # A backup that the fault made fail stays in status until the store has retried it.
        self._wait(lambda: self._is_whole(others[0]), "a healthy status", extra_s=_BACKUP_RETRY_S)
        assert self._store_ids() == self._stores
        self.read_back(host, since=began - 30)
        verified = others[0].ask("cluster", "verify")
        assert verified["whole"] or fault == "damaged-drive", verified  # silent until it is read
        assert not any(verified["lost"].values()), verified
        times = [began, *(at for at, by, _ in self._acknowledged if at > began and by in others)]
        return max(later - earlier for earlier, later in pairwise(times))

    def measure_idle(self, wait_s):
        self.ended.set()
        time.sleep(wait_s)
        for host in self.cluster.hosts:
            sizes = Counter()
            for process in host.processes():
                with suppress(psutil.Error):
                    sizes[process.name()] += process.memory_full_info().pss / (1 << 20)
            parts = ", ".join(f"{name} {size:.0f}" for name, size in sizes.most_common())
            print(f"{host.name} idles in {sizes.total():.0f} MiB: {parts}", flush=True)

    def read_back(self, host, since=0.0):
        for key in [key for at, _, key in self._acknowledged if at > since]:
            assert host.s3.get_object(Bucket="kept", Key=key)["Body"].read() == content(key), key

    def wait_for_writes(self, hosts, count=10):
        start = len(self._acknowledged)

        def are_enough():
            self._seen = [by.name for _, by, _ in self._acknowledged[start:]]
            return all(self._seen.count(host.name) >= count for host in hosts)

        self._wait(are_enough, "writes")

    def _write(self, host):
        for key in (f"{host.name}/{number}" for number in count()):
            if self.ended.wait(0.7):
                return
            with suppress(BotoCoreError, ClientError):
                host.s3.put_object(Bucket="kept", Key=key, Body=content(key))
                self._acknowledged.append((time.monotonic(), host, key))

    def _are_all_ready(self):
        assert all(one.is_running for one in self.cluster.hosts), "a start was refused"
        return all(one.is_ready() for one in self.cluster.hosts)

    def _has_problem(self, host, pattern=""):
        status = host.ask("status")
        self._seen = status.get("problems", status)
        return status.get("state") != "healthy" and re.search(pattern, str(self._seen))

    def _is_whole(self, host):
        view = read_view(host.home)
        self._seen = view and (view.standbys, view.health)
        if not view or len(view.roster.voters) < 3 or any(h.faults for h in view.health.values()):
            return False
        if sum(one.is_synchronous for one in view.standbys) < 2 or self._has_problem(host):
            return False
        self._seen = host.ask("cluster", "status").get("service", {})
        return self._seen.get("survives_a_host")

    def _store_ids(self):
        return {location.cluster_of(one.home / "keys/node.key") for one in self.cluster.hosts}

    def _wait(self, condition, what, extra_s=0):
        def paced():
            return condition() or time.sleep(2)

        wait_for(paced, what, within_s=_WITHIN_S + extra_s, tail=lambda: str(self._seen))


def _keep_logs(cluster, directory):
    for host in cluster.hosts:
        with suppress(OSError):
            (directory / host.name).mkdir(parents=True, exist_ok=True)
            shutil.copy(host.log, directory / host.name / "output")
            shutil.copytree(host.home / "logs", directory / host.name, dirs_exist_ok=True)


def _play_on_one_cluster(rounds, options, logs):
    """Removes each round that passes from the list."""
    with tempfile.TemporaryDirectory(prefix="hosts-") as work:
        Path(work).chmod(0o755)
        with closing(Cluster(Path(work), not options.home_on_drive)) as cluster:
            run = Run(cluster, options.seed)
            try:
                run.found()
                while rounds:
                    print(rounds[0], flush=True)
                    began, gap_s = time.monotonic(), run.play(rounds[0])
                    took_s = time.monotonic() - began
                    print(f"  passed in {took_s:.0f} s; writes paused {gap_s:.0f} s", flush=True)
                    del rounds[0]
                run.read_back(cluster.hosts[0])
                if options.idle_s:
                    run.measure_idle(options.idle_s)
            finally:
                run.ended.set()
                _keep_logs(cluster, logs)


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    parser = argparse.ArgumentParser(prog="make host-campaign", description=__doc__)
    parser.add_argument("--round", nargs="+", choices=ROUNDS, metavar="FAULT:ROLE")
    parser.add_argument("--slice", type=parse_slice, default="1/1", help="K/N of the rounds")
    parser.add_argument("--seed", type=int, default=0, help="chooses the order, hosts and files")
    parser.add_argument("--home-on-drive", action="store_true", help="as without OBJSTORE_HOME")
    parser.add_argument("--idle-s", type=int, help="then wait, and print each host's memory")
    parser.add_argument("--logs", type=Path, default=Path("build/hosts"))
    options = parser.parse_args()
    rounds = options.round or random.Random(options.seed).sample(ROUNDS, len(ROUNDS))
    left, failures = rounds[options.slice], 0
    while left:
        try:
            _play_on_one_cluster(left, options, options.logs / str(failures))
        except Exception:
            traceback.print_exc()
            left, failures = left[1:], failures + 1
    return failures


if __name__ == "__main__":
    sys.exit(main())
