"""`make bench`: compare objstore with MinIO, SeaweedFS and Garage (see docs/performance.md).

Exits with 1 if a request to objstore failed or a peer could not be started.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import platform
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import psutil

from benchmarks import compare, s3
from benchmarks.own_store import own_store
from benchmarks.peers import PEERS, PeerUnavailable, named

FULL = ("benchmarks.memory", "benchmarks.keep_up", "benchmarks.listing")


def _options() -> argparse.Namespace:
    parser = s3.argument_parser(__doc__)
    parser.set_defaults(seconds=1.5, runs=5)
    parser.add_argument(
        "--peers", type=named, default=",".join(PEERS), help="any of %(default)s, or none"
    )
    parser.add_argument("--full", action="store_true", help=f"also run {', '.join(FULL)}")
    parser.add_argument("--yardsticks", action="store_true", help="compare with peers (default)")
    parser.add_argument(
        "--sustained-s",
        type=float,
        default=300,
        help="seconds of each sustained load; 0 skips them",
    )
    parser.add_argument("--no-one-disk", action="store_true", help="skip benchmarks.defaults")
    parser.add_argument("--no-hard-disk", action="store_true", help="skip benchmarks.hard_disk")
    options = parser.parse_args()
    if min(options.runs, options.conc, options.seconds) <= 0:
        parser.error("--runs, --conc and --seconds must be above 0")
    return options


def _compare(options: argparse.Namespace) -> int:
    stores, notes = {compare.OURS: s3.access_of(options)}, []
    with ExitStack() as cleanup:
        for peer in options.peers:
            try:
                stores[peer.name] = cleanup.enter_context(peer.running())
                notes.append(f"- {peer.name} {peer.version()}: {peer.durability}.")
            except PeerUnavailable as error:
                notes.append(f"- NOT MEASURED: {peer.name}: {error}")
        results = asyncio.run(compare.measure(stores, options))
    ours = results[compare.OURS]
    if options.out:
        Path(options.out).write_text(json.dumps([cell.summary() for cell in ours], indent=1))
    conditions = (
        f"{os.cpu_count()} {platform.machine()} cores shared with the client,"
        f" {psutil.virtual_memory().total / 2**30:.0f} GiB of memory,"
        f" Python {platform.python_version()}. {options.conc} connections, {options.payload}"
        f" payloads, means of {options.runs} round(s) of {options.seconds:g} s.\n"
        "A ratio is objstore's rate divided by that store's, with the range of the rounds."
    )
    table = compare.table(results, options.conc)
    print(
        s3.report(ours), "## Results", conditions, table, "\n".join(notes), sep="\n\n", flush=True
    )
    return int(len(stores) <= len(options.peers) or any(cell.errors for cell in ours))


def main() -> int:
    """Run the benchmarks and return the exit status."""
    options = _options()
    has_own_store = not options.home
    with ExitStack() as cleanup:
        options.home = options.home or cleanup.enter_context(own_store()).home
        statuses = [_compare(options)]
        for module in FULL if options.full else ():
            command = [sys.executable, "-m", module, "--home", str(options.home)]
            statuses.append(subprocess.run(command, check=False).returncode)
    if has_own_store and not options.no_one_disk:
        peers = ",".join(peer.name for peer in options.peers)
        command = [sys.executable, "-m", "benchmarks.defaults", f"--peers={peers}"]
        command += [f"--{name}={vars(options)[name]}" for name in ("sizes", "seconds", "runs")]
        statuses.append(subprocess.run(command, check=False).returncode)
    if has_own_store and not options.no_hard_disk:
        command = [sys.executable, "-m", "benchmarks.hard_disk", f"--runs={options.runs}"]
        command += [] if PEERS["minio"] in options.peers else ["--alone"]
        statuses.append(subprocess.run(command, check=False).returncode)
    if has_own_store and options.sustained_s > 0:
        command = [sys.executable, "-m", "benchmarks.sustained", f"--conc={options.conc}"]
        command += [f"--seconds={options.sustained_s}"]
        command += [] if PEERS["minio"] in options.peers else ["--alone"]
        statuses.append(subprocess.run(command, check=False).returncode)
    return int(any(statuses))


if __name__ == "__main__":
    sys.exit(main())
