"""Compare the node protocol with three MinIO servers that talk over TCP, both 6+3. Needs root.

Everything runs in a network namespace of its own, because MinIO refuses peers on 127.0.0.1.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import re
import signal
import socket
import statistics
import sys
import time
from contextlib import ExitStack
from dataclasses import replace

import requests

from benchmarks import compare, delay, s3
from benchmarks.own_store import own_store
from benchmarks.peers import INSTALLED, PEERS, Server, minio_environment
from objstore_site.embedded import programs
from tests.support.local_store import wait_for

ADDRESS = "10.99.0.1"
WITH_TLS = "objstore with TLS"
SETTINGS = {
    "OBJSTORE_NODES_HOST": ADDRESS,
    "OBJSTORE_NODES_DESCRIPTORS": "false",
    "OBJSTORE_CACHES_BODIES": "0",
}


def _start_three_minios(server: Server) -> None:
    server.environment |= minio_environment(server.access) | {
        "MINIO_PROMETHEUS_AUTH_TYPE": "public"
    }
    ports = server.ports[:3]
    drives = [
        f"http://{ADDRESS}:{port}{server.directory}/drive-{port}-{number}"
        for port in ports
        for number in range(3)
    ]
    first, *others = [
        ("minio", "server", "--quiet", f"--address=:{port}", *drives) for port in ports
    ]
    for command in others:
        server.spawn(*command)
    server.start(*first)
    # The first answers once it has a quorum, and would write fewer shards until it has all drives.
    wait_for(lambda: _drives_online(server) == len(drives), "all of MinIO's drives")


def _drives_online(server: Server) -> int:
    text = requests.get(f"http://{server.address}/minio/v2/metrics/cluster", timeout=30).text
    match = re.search(r"^minio_cluster_drive_online_total\S* (\d+)", text, re.MULTILINE)
    return int(match[1]) if match else 0


MINIO = replace(PEERS["minio"], name="MinIO x3", start=_start_three_minios)


def _round_trip_ms() -> float:
    """The median time of a TCP handshake with `ADDRESS`."""
    times = []
    with socket.create_server((ADDRESS, 0)) as listener:
        for _ in range(50):
            began = time.perf_counter()
            with socket.create_connection(listener.getsockname(), timeout=5):
                times.append(time.perf_counter() - began)
    return statistics.median(times) * 1000


def _measure(options: argparse.Namespace) -> int:
    delay.ip("link set lo up", f"addr add {ADDRESS}/32 dev lo")
    with ExitStack() as cleanup:
        if options.delay_ms:
            cleanup.enter_context(delay.delayed(ADDRESS, options.delay_ms / 1000))
        round_trip_ms = _round_trip_ms()
        ours = {compare.OURS: cleanup.enter_context(own_store(SETTINGS))}
        if options.tls:
            secured = own_store({**SETTINGS, "OBJSTORE_NODES_TLS": "true"})
            ours[WITH_TLS] = cleanup.enter_context(secured)
        stores = {name: store.access for name, store in ours.items()}
        stores[MINIO.name] = cleanup.enter_context(MINIO.running())
        options.home = ours[compare.OURS].home
        homes = {name: store.home for name, store in ours.items()}
        results = asyncio.run(compare.measure(stores, options, homes))
    for name in ours:
        print(f"## {name}", s3.report(results[name]), sep="\n\n", end="\n\n")
    print(
        f"{os.cpu_count()} cores, {options.conc} connections, means of {options.runs} round(s) of"
        f" {options.seconds:g} s. Idle round trip between servers: {round_trip_ms:.2f} ms.\n"
        "A ratio is the first rate divided by the second, with the range of the rounds.\n"
    )
    print(compare.table({name: results[name] for name in (compare.OURS, MINIO.name)}, options.conc))
    if options.tls:
        print("\n" + compare.table({name: results[name] for name in ours}, options.conc, WITH_TLS))
    return int(any(cell.errors for name in ours for cell in results[name]))


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.between_hosts", description=__doc__)
    parser.add_argument("--tls", action="store_true", help="add a store with TLS to its nodes")
    parser.add_argument(
        "--delay-ms", type=float, default=0, help="add this to each round trip between servers"
    )
    parser.add_argument("--sizes", default="4k,1m,16m")
    parser.add_argument("--conc", type=int, default=32)
    parser.add_argument("--seconds", type=float, default=2.0)
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    parser.set_defaults(payload="signed", no_single=True)
    options = parser.parse_args()
    if min(options.runs, options.conc, options.seconds) <= 0 or not 0 <= options.delay_ms <= 1000:
        parser.error("--runs, --conc and --seconds must be above 0, and --delay-ms 0 to 1000")
    if os.geteuid():
        parser.error("creating a network namespace needs root")
    if options.inside and os.path.samefile("/proc/self/ns/net", f"/proc/{os.getppid()}/ns/net"):
        parser.error("--inside needs a network namespace of its own")
    return options


def main() -> int | str:
    """Run the benchmark and return the exit status."""
    options = _options()
    if options.inside:
        # Stop the servers as after Ctrl-C.
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        return _measure(options)
    # The namespace has no network, so programs are installed first.
    programs.postgresql(None)
    if failure := programs.fetch(INSTALLED / MINIO.package, [MINIO.package]):
        return failure
    command = [sys.executable, "-m", "benchmarks.between_hosts", "--inside", *sys.argv[1:]]
    return os.execvp("unshare", ["unshare", "--net", *command])


if __name__ == "__main__":
    sys.exit(main())
