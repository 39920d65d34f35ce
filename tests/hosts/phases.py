"""The faults, and the time without writes that each of them causes."""

import random
import statistics
import time
from collections import defaultdict
from contextlib import contextmanager

from tests.hosts.cut_off import CutOffRequests
from tests.hosts.topology import cut
from tests.support.local_store import wait_for

KILL_TARGET_S, CUT_TARGET_S = 10, 30
# Longer than the primary's lease, so that every time-out has passed.
CUT_S = 25


def say(text):
    print(f"{time.strftime('%X')} {text}", flush=True)


class Campaign:
    def __init__(self, cluster, probe, histories, options):
        self.cluster, self.probe, self.histories, self.options = cluster, probe, histories, options
        self.primary = cluster.recovered()
        self.victims = cluster.hosts[: options.victims]
        self.failovers, self.outages = 0, defaultdict(list)

    @contextmanager
    def fault(self, kind, host, target_s):
        """Measures from the fault until the cluster is whole again, so a rejoin counts too."""
        self.histories.use_new_keys()
        self.wait_for_writes()
        began, former = time.monotonic(), self.primary
        yield
        self.primary = self.cluster.recovered()
        self.wait_for_writes()
        self.failovers += self.primary is not former
        outage_s = self.probe.longest_gap_s(began)
        self.outages[kind, target_s].append(outage_s)
        say(
            f"{kind} ({host}): no writes for {outage_s:.1f} s; whole after"
            f" {time.monotonic() - began:.0f} s, with the primary on {self.primary.label}"
        )

    def wait_for_writes(self):
        first = self.probe.sent
        wait_for(
            lambda: sum(number >= first for number, _ in self.probe.acknowledged[-50:]) >= 5,
            "writes to be acknowledged",
            tail=self.cluster.log_tail,
        )

    def wait_for_service_without(self, host):
        def has_primary():
            views = [(other.name, other.view) for other in self.cluster.others(host)]
            return any(view and view.primary == name for name, view in views)

        wait_for(has_primary, f"a primary other than {host.label}", tail=self.cluster.log_tail)
        self.wait_for_writes()

    def run_a_job(self, host):
        """The dispatcher and the workers must have followed the database and Redis."""
        began = time.monotonic()
        host.manage("jobs", "run", "usage", "--wait")
        say(f"  a job that was started on {host.label} took {time.monotonic() - began:.1f} s")

    def role(self, host):
        return "the primary" if host is self.primary else "a standby"

    def kill(self, host, *, run_job=False):
        with self.fault(f"kill {self.role(host)}", host.label, KILL_TARGET_S):
            host.kill()
            self.wait_for_service_without(host)
            if run_job:
                self.run_a_job(self.cluster.others(host)[0])
            host.start(wait=False)

    def cut_off(self, host):
        others = self.cluster.others(host)
        with self.fault(f"cut off {self.role(host)}", host.label, CUT_TARGET_S), cut(host, others):
            began = time.monotonic()
            wait_for(lambda: not host.is_ready(), f"/ready to fail on {host.label}")
            say(f"  /ready failed on {host.label} after {time.monotonic() - began:.1f} s")
            self.wait_for_service_without(host)
            self.run_a_job(others[0])
            time.sleep(max(0, began + CUT_S - time.monotonic()))

    def kills(self):
        for host in self.victims:
            self.kill(host, run_job=True)

    def cuts(self):
        for host in self.victims:
            self.cut_off(host)
        while len(self.outages["cut off the primary", CUT_TARGET_S]) < self.options.cuts:
            self.cut_off(self.primary)

    def partial_cuts(self):
        for index in range(min(2, len(self.victims))):
            primary, peer = self.primary, self.cluster.others(self.primary)[index]
            pair = f"{primary.label} from {peer.label}"
            with self.fault("cut the primary from one peer", pair, CUT_TARGET_S):
                with cut(primary, [peer]):
                    time.sleep(CUT_S)
                    self.wait_for_writes()
                    ready = [host.label for host in self.cluster.hosts if host.is_ready()]
                    say(f"  ready during the cut: {', '.join(ready)}")

    def wipes(self):
        for host in self.victims:
            self.wait_until_data_survives_a_host()
            with self.fault(f"wipe {self.role(host)}", host.label, KILL_TARGET_S):
                host.wipe()
                self.wait_for_service_without(host)
                self.cluster.join(host)

    def wait_until_data_survives_a_host(self):
        """Under load, the journal's lag is seldom zero, so that is not waited for."""

        def survives():
            stored = self.primary.manage_json("cluster", "status")["stored"]
            counts = [(stored[part] or {}).get("nodes") for part in ("tolerance", "journal")]
            if not all(counts):
                say(f"  the data and the journal survive {counts} hosts; waiting")
                time.sleep(5)
            return all(counts)

        began = time.monotonic()
        wait_for(survives, "the data to survive a host", within_s=600, tail=self.cluster.log_tail)
        say(f"  the data survives a host after {time.monotonic() - began:.0f} s")

    def stop_all(self):
        order = random.Random(self.options.seed).sample(self.cluster.hosts, 3)
        with self.fault("stop all hosts", ", ".join(host.label for host in order), None):
            for host in order:
                host.freeze()
            for host in order:
                host.kill()
            for host in order:
                host.start(wait=False)
                time.sleep(5)
        self.run_a_job(order[0])

    def failovers_by_kill(self):
        while self.failovers < self.options.failovers:
            self.kill(self.primary)

    def requests(self):
        requests = CutOffRequests(self.cluster, self.primary)
        with self.fault("cut off a standby briefly", requests.victim.label, CUT_TARGET_S):
            for name, seconds in requests.measure().items():
                say(f"  {name} as a host is cut off: {seconds:.1f} s")
        requests.clean_up()

    def summary(self):
        lines = [f"{'Time without writes':32}{'faults':>7}{'median':>9}{'longest':>9}  target"]
        for (kind, target_s), times in self.outages.items():
            if times:
                missed = sum(seconds > target_s for seconds in times) if target_s else 0
                verdict = f"missed {missed} of {len(times)}" if missed else "met"
                lines.append(
                    f"{kind:32}{len(times):7}{statistics.median(times):7.1f} s{max(times):7.1f} s"
                    f"  {f'{target_s} s, {verdict}' if target_s else 'none'}"
                )
        return "\n".join([*lines, f"Failovers of the primary: {self.failovers}"])


# `requests` is last because it stores an object that does not survive a host.
PHASES = {
    "kills": Campaign.kills,
    "cuts": Campaign.cuts,
    "partial-cuts": Campaign.partial_cuts,
    "wipes": Campaign.wipes,
    "stop-all": Campaign.stop_all,
    "failovers": Campaign.failovers_by_kill,
    "requests": Campaign.requests,
}
