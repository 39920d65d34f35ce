"""Kills, cuts off and wipes the hosts of a cluster under load, and checks what clients saw.

It needs root, and runs in namespaces of its own, so no process, address or mount outlives it.
"""

import argparse
import os
import secrets
import shutil
import subprocess
import sys
import tempfile
import traceback
from collections import Counter
from pathlib import Path

from objstore_site.embedded import programs
from tests.hosts import topology
from tests.hosts.clients import BUCKET, Endpoint, Histories, Probe
from tests.hosts.phases import PHASES, Campaign, say
from tests.support import balancers

# The shell stays as process 1, where it reaps orphans.
ISOLATED = (
    *("unshare", "--net", "--pid", "--ipc", "--mount-proc", "--kill-child"),
    *("bash", "-c", 'mount -t tmpfs tmpfs /run && "$@"; exit $?', "-"),
)


def run(root, options):
    """Returns what went wrong, as sentences."""
    say(f"Building three hosts; the seed is {options.seed}")
    cluster = topology.build(root, use_tls=options.tls, program=options.balancer)
    s3 = cluster.client(cluster.hosts[0])
    s3.create_bucket(Bucket=BUCKET)
    gateways = [Endpoint(host.endpoint, cluster.access) for host in cluster.hosts]
    probe = Probe(Endpoint(topology.BALANCER, cluster.access))
    histories = Histories(
        gateways, writers=options.writers, pause_s=options.pause, seed=options.seed
    )
    campaign = Campaign(cluster, probe, histories, options)
    try:
        for name in options.only or PHASES:
            say(f"Phase {name}")
            PHASES[name](campaign)
    finally:
        print(campaign.summary())
        probe.stop()
        histories.stop()
        histories.save(root / "histories.jsonl")
    outcomes = Counter(one.outcome for history in histories.by_key.values() for _, one in history)
    say(f"Checking {len(probe.acknowledged)} acknowledged writes of {probe.sent} probes")
    say(f"Checking the histories of {len(histories.by_key)} keys: {dict(outcomes)}")
    return probe.lost(s3) + histories.violations(gateways[0])


def run_and_exit(root, options):
    """Exits at once, since a failure may leave threads that wait for a host."""
    try:
        problems = run(root, options)
    except Exception:
        problems = [traceback.format_exc()]
    say("\n".join(problems) or "No acknowledged write is lost, and every history is linearizable.")
    os._exit(1 if problems else 0)


def parse_arguments():
    parser = argparse.ArgumentParser(
        prog="make cluster-test",
        description=__doc__,
        formatter_class=argparse.ArgumentDefaultsHelpFormatter,
    )
    add = parser.add_argument
    add("--only", nargs="+", action="extend", choices=PHASES, help="run these phases")
    add("--failovers", type=int, default=31, help="of the primary, in all phases together")
    add("--cuts", type=int, default=3, help="the least number of cuts of the primary")
    add("--victims", type=int, default=3, choices=(1, 2, 3), help="hosts that fail in turn")
    add("--writers", type=int, default=2, help="recording clients that write, for each host")
    add("--pause", type=float, default=0.1, help="seconds between a recording client's requests")
    add("--tls", action="store_true", help="encrypt the traffic between hosts")
    add("--balancer", default="haproxy", choices=("haproxy", "nginx"), help="in front of the probe")
    add("--seed", type=int, default=secrets.randbelow(10_000), help="for requests and start order")
    add("--keep", action="store_true", help="keep the logs even if the test passes")
    add("--inside", type=Path, help=argparse.SUPPRESS)
    return parser.parse_args()


def main():
    options = parse_arguments()
    if options.inside:
        run_and_exit(options.inside, options)
    if os.geteuid() or not all(map(balancers.find, ("ip", "unshare", options.balancer))):
        return f"This test needs root, ip, unshare and {options.balancer}."
    # Nothing can be fetched from inside the namespaces.
    programs.postgresql(None)
    programs.redis_server()
    programs.etcd()
    root = Path(tempfile.mkdtemp(prefix="objstore-hosts-"))
    root.chmod(0o755)
    print(f"Logs are in {root}, which is kept if the test fails.", flush=True)
    status = subprocess.call(
        [
            *ISOLATED,
            sys.executable,
            "-m",
            "tests.hosts.failovers",
            f"--inside={root}",
            *sys.argv[1:],
        ]
    )
    if not status and not options.keep:
        shutil.rmtree(root)
    return status


if __name__ == "__main__":
    sys.exit(main())
