"""Many slow clients on `server DIR`, while a bystander reads 4 KiB on new connections."""

from __future__ import annotations

import argparse
import asyncio
import os
import re
import socket
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from pathlib import Path

import uvloop

from benchmarks import cgroup, peers, processes
from benchmarks.client import UNSIGNED, Signer, once
from benchmarks.defaults import start_on_directory
from benchmarks.own_store import wait_until_idle
from benchmarks.s3 import KIB, MIB, table_row
from objstore_core.base.io import descriptors
from tests.support.repository import REPOSITORY

_CONTENT = memoryview(os.urandom(256 * KIB))
_SILENCE_S = 150


@dataclass(frozen=True)
class Load:
    """Each client moves `size` bytes, in steps with a pause after each."""

    title: str
    clients: int
    arrival_s: float
    key: str  # to download; empty for uploads
    size: int
    step: int = len(_CONTENT)
    pause_s: float = 0
    stay_until_s: float = 0


LOADS = {
    "idle": Load("idle connections", 10_000, 20, "small", 4 * KIB, stay_until_s=25),
    "viewers": Load("downloads at 64 KiB/s", 1000, 5, "film", 1280 * KIB, 64 * KIB, 1),
    "photos": Load("uploads of 3 MiB at 128 KiB/s", 500, 5, "", 3 * MIB, 128 * KIB, 1),
    "clips": Load("uploads of 10 MiB at 512 KiB/s", 200, 2, "", 10 * MIB, pause_s=0.5),
    "parts": Load("uploads of 8 MiB at once", 256, 0, "", 8 * MIB),
}
_BYSTANDER = Load("", 1, 0, "small", 4 * KIB)


async def _upload(writer: asyncio.StreamWriter, load: Load) -> None:
    with suppress(OSError):  # the response, or its absence, is the outcome
        for _ in range(load.size // load.step):
            writer.write(_CONTENT[: load.step])
            await writer.drain()
            await asyncio.sleep(load.pause_s)


async def _exchange(signer: Signer, load: Load, number: int, cleanup: ExitStack) -> str:
    reader, writer = await asyncio.open_connection(signer.host, signer.port)
    cleanup.callback(writer.transport.abort)
    if load.key:
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 * KIB)
        writer.write(signer.head("GET", f"/crowd/{load.key}"))
    else:
        path = f"/crowd/{load.size}-{number}"
        writer.write(signer.head("PUT", path, sha256=UNSIGNED, length=load.size))
        cleanup.callback(asyncio.create_task(_upload(writer, load)).cancel)
    status = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode()
    step = min(load.step, load.size)
    for offset in range(0, load.size if load.key and status == "200" else 0, step):
        if await reader.readexactly(step) != bytes(_CONTENT[offset % len(_CONTENT) :][:step]):
            return "wrong bytes"
        await asyncio.sleep(load.pause_s)
    return status


async def _client(signer: Signer, load: Load, number: int = 0) -> str:
    """The status, or the name of the error."""
    leave_at = time.monotonic() + load.stay_until_s
    await asyncio.sleep(load.arrival_s * number / load.clients)
    with ExitStack() as cleanup:
        try:
            outcome = await asyncio.wait_for(_exchange(signer, load, number, cleanup), _SILENCE_S)
        except (OSError, EOFError) as error:
            return type(error).__name__
        await asyncio.sleep(leave_at - time.monotonic())
    return outcome


async def _crowd(signer: Signer, load: Load) -> tuple[Counter[str], list[float]]:
    """All outcomes, and the bystander's waits in order of length."""
    crowd = asyncio.gather(*(_client(signer, load, number) for number in range(load.clients)))
    outcomes: Counter[str] = Counter()
    waits_s = []
    while not (await asyncio.wait([crowd], timeout=0.1))[0]:
        began = time.monotonic()
        if (outcome := await _client(signer, _BYSTANDER)) != "200":
            outcomes[f"bystander {outcome}"] += 1
        waits_s.append(time.monotonic() - began)
    return outcomes + Counter(crowd.result()), sorted(waits_s) or [0]


def pss_bytes(directory: Path) -> int:
    """The memory of a store whose home is this directory, or `data` in it."""
    total = 0
    for pid in processes.of_home(directory) | processes.of_home(directory / "data"):
        with suppress(OSError, IndexError):
            text = Path(f"/proc/{pid}/smaps_rollup").read_text()
            total += int(re.findall(r"Pss: +(\d+)", text)[0]) * KIB
    return total


def _measure(name: str, server: peers.Server, loads: list[Load]) -> Counter[str]:
    signer = Signer(server.access)
    bodies = {"": b"", "/small": bytes(_CONTENT[: 4 * KIB]), "/film": bytes(_CONTENT) * 400}
    for path, body in bodies.items():
        asyncio.run(once(signer, "PUT", f"/crowd{path}", body=body))
    wait_until_idle(server.directory / "data")
    seen: Counter[str] = Counter()
    for load in loads:
        began, peak = time.monotonic(), 0
        with ThreadPoolExecutor(1) as thread:
            running = thread.submit(uvloop.run, _crowd(signer, load))
            while not running.done():
                peak = max(peak, pss_bytes(server.directory))
                with suppress(TimeoutError):
                    running.result(2)
        outcomes, waits_s = running.result()
        seen += outcomes
        figures = (time.monotonic() - began, peak / MIB, waits_s[len(waits_s) * 99 // 100] * 1000)
        answers = ", ".join(f"{count:,} x {outcome}" for outcome, count in outcomes.items())
        cells = [f"{load.clients:,} {load.title}", name, answers, *(f"{x:,.0f}" for x in figures)]
        print(table_row(cells), flush=True)
    return seen


def main() -> int:
    """Fails if a process was killed or a request failed. A larger crowd may get 503."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.crowd", description=__doc__)
    parser.add_argument("--loads", nargs="+", choices=LOADS, default=list(LOADS))
    parser.add_argument("--memory-mib", type=int, help="as root: objstore's limit, in a cgroup")
    parser.add_argument("--erasure-coding", action="store_true", help="6+3 for objstore")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the clients")
    parser.add_argument("--alone", action="store_true", help="without MinIO")
    options = parser.parse_args()
    descriptors.allow_many()
    loads = [
        replace(load, clients=min(int(load.clients * options.scale), descriptors.allowed() - 100))
        for load in map(LOADS.__getitem__, options.loads)
    ]
    print(table_row(["Load", "Store", "Answers", "Seconds", "Peak MiB", "Bystander's p99, ms"]))
    print(table_row(["---"] * 3 + ["---:"] * 3))
    with ExitStack() as cleanup:
        group, command = None, [sys.executable, str(REPOSITORY / "manage.py")]
        if options.memory_mib:
            group = cleanup.enter_context(cgroup.limited(options.memory_mib * MIB))
            command = group.prefix + command
        ours = peers.Server(Path(sys.prefix), cleanup)
        start_on_directory(ours, *command, flags=["--erasure-coding"] * options.erasure_coding)
        seen = _measure("objstore", ours, loads)
        kills = group.kills() if group else 0
    if not options.alone:
        minio = replace(peers.PEERS["minio"], start=lambda one: start_on_directory(one, "minio"))
        with minio.serving() as server:
            _measure(minio.name, server, loads)
    if group:
        print(f"\nProcesses killed for lack of memory: {kills}")
    allowed = {"200", "503", "bystander 503"} if options.scale > 1 else {"200"}
    return int(bool(kills or seen.keys() - allowed))


if __name__ == "__main__":
    sys.exit(main())
