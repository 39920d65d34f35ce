"""Measure the time from `server` to the first write, and that of a stop, beside MinIO."""

from __future__ import annotations

import argparse
import asyncio
import compileall
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from benchmarks.client import Access, Fault, Signer, once
from benchmarks.peers import INSTALLED
from benchmarks.s3 import table_row
from objstore_core.base.isolation import PACKAGES
from objstore_site.embedded import programs
from tests.support.local_store import free_ports
from tests.support.repository import REPOSITORY

OBJSTORE = [sys.executable, "-c", "import sys, objstore_site.cli as cli; sys.exit(cli.main())"]
# So that a stop finds every process running.
RUN_FOR_S = 6


def start_and_stop(program: list[str], checkout: Path, data: Path) -> tuple[float, float]:
    """The seconds until an object is stored, and those from SIGTERM to the exit."""
    began = time.monotonic()
    with serving(program, checkout, data):
        start_s = time.monotonic() - began
        time.sleep(RUN_FOR_S)
        began = time.monotonic()
    return start_s, time.monotonic() - began


@contextmanager
def serving(
    program: list[str], checkout: Path, data: Path, flags: Sequence[str] = ()
) -> Iterator[Signer]:
    """Run `server` on one directory, from its first object in the bucket `first` on."""
    s3, console, metrics, node, *_ = free_ports(6)
    access = Access(endpoint=f"http://127.0.0.1:{s3}", access_key="bench", secret_key="a" * 16)
    variables = {
        "PATH": os.defpath,
        "HOME": str(data.parent),
        "MINIO_ROOT_USER": access.access_key,
        "MINIO_ROOT_PASSWORD": access.secret_key,
        "MINIO_UPDATE": "off",
        "OBJSTORE_HOME": str(data),  # `benchmarks.processes` finds the runner by it
        "OBJSTORE_METRICS_PORT": str(metrics),
        "OBJSTORE_NODE_PORT": str(node),
    }
    addresses = [f"--address=127.0.0.1:{s3}", f"--console-address=127.0.0.1:{console}"]
    command, log = [*program, "server", *addresses, *flags, str(data)], data.with_name("output")
    with (
        log.open("a") as output,
        subprocess.Popen(command, cwd=checkout, env=variables, stdout=output, stderr=output) as one,
    ):
        try:
            while not asyncio.run(_write(Signer(access))):
                if one.poll() is not None:
                    raise RuntimeError(log.read_text())
                time.sleep(0.03)
            yield Signer(access)
        finally:
            one.terminate()


async def _write(signer: Signer) -> bool:
    try:
        await once(signer, "PUT", "/first", ok=(200, 409))
        await once(signer, "PUT", "/first/object", body=b"x" * 1000)
    except Fault, OSError:
        return False
    return True


def measure(program: list[str], checkout: Path) -> tuple[float, float, float]:
    """A first start, a later one, and a stop."""
    with tempfile.TemporaryDirectory(prefix="objstore-bench-") as name:
        Path(name).chmod(0o755)
        first_s, _ = start_and_stop(program, checkout, Path(name, "data"))
        return first_s, *start_and_stop(program, checkout, Path(name, "data"))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.startup", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--against", type=Path, metavar="CHECKOUT", help="another release")
    arguments = parser.parse_args()
    programs.postgresql(None)
    if failure := programs.fetch(INSTALLED / "minio-server", ["minio-server"]):
        sys.exit(f"MinIO cannot be installed: {failure}")
    servers = {
        "objstore": (OBJSTORE, REPOSITORY),
        "MinIO": ([str(INSTALLED / "minio-server/bin/minio")], REPOSITORY),
    }
    for package in PACKAGES:
        compileall.compile_dir(REPOSITORY / package, quiet=1)
    if arguments.against:
        servers[arguments.against.name] = (OBJSTORE, arguments.against)
    rounds = [{n: measure(*one) for n, one in servers.items()} for _ in range(arguments.rounds)]
    print(table_row(["Seconds", "First start", "Later start", "Stop"]))
    print(table_row(["---"] * 4))
    for name in servers:
        columns = zip(*(one[name] for one in rounds), strict=True)
        print(table_row([name, *(f"{statistics.median(one):.1f}" for one in columns)]))


if __name__ == "__main__":
    main()
