"""Count the instructions and cache misses of small requests, with Valgrind's Callgrind.

A gateway and the PostgreSQL of a default store run on the simulated processor. Timers fire far
too often there, so the lowest count of many short samples is shown. The kernel is not counted.
Confirm a gain with `benchmarks.by_turns`.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from dataclasses import replace
from itertools import product
from pathlib import Path

import psutil
import psycopg

from benchmarks import peers
from benchmarks.client import Connection, Signer, once
from benchmarks.defaults import start_on_directory
from benchmarks.s3 import Bodies, table_row
from objstore_core.jobs.catalogue import FAMILIES
from objstore_site.embedded.postgres import EmbeddedPostgres
from objstore_site.system import privileges
from tests.support.repository import REPOSITORY

_METHODS = {"PUT": 200, "GET": 200, "HEAD": 200, "DELETE": 204}
_WARM_UP = 100
# The requests of a sample. The gateway counts only the last, after its overdue timers have run.
_BURST = 4
# Valgrind's own remote control does not reach a PostgreSQL backend that waits. The gateway's count
# begins when a request arrives.
_CONTROL = """
#define _GNU_SOURCE
#include <signal.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <valgrind/callgrind.h>
static volatile sig_atomic_t is_asked;
static void ask(int number) { is_asked = 1; }
__attribute__((constructor)) static void install(void) { signal(SIGRTMIN, ask); }
int epoll_pwait(int fd, void *events, int most, int timeout, void *mask) {
    if (is_asked) { is_asked = 0; CALLGRIND_START_INSTRUMENTATION; CALLGRIND_DUMP_STATS; }
    return syscall(SYS_epoll_pwait, fd, events, most, timeout, mask, 8);
}
ssize_t read(int fd, void *buffer, size_t most) {
    ssize_t length = syscall(SYS_read, fd, buffer, most);
    if (length > 16 && memmem(buffer, 16, " /counted/", 10)) CALLGRIND_ZERO_STATS;
    return length;
}
int epoll_wait(int fd, void *events, int most, int timeout) {
    return epoll_pwait(fd, events, most, timeout, 0);
}
"""
# The last level stands for a core's own cache, since other programs share the next.
_CACHES = ("--cache-sim=yes", "--I1=32768,8,64", "--D1=32768,8,64", "--LL=1048576,16,64")
_BACKENDS = """
SELECT pid FROM pg_stat_activity
 WHERE usename = 'measured' AND (query ~ 'find_|commit_|_epoch' OR pid = ANY (%s))
"""
_PAUSE = """
INSERT INTO job_family (name, paused, changed) SELECT unnest(%s::text[]), true, now()
    ON CONFLICT (name) DO UPDATE SET paused = true
"""


def _callgrind(dumps: Path) -> list[str]:
    if not (library := dumps.with_name("control.so")).exists():
        compiler = ["cc", "-shared", "-fPIC", "-o", str(library), "-x", "c", "-"]
        subprocess.run(compiler, input=_CONTROL, text=True, check=True)
    options = "--tool=callgrind", "--instr-atstart=no", "--vgdb=no", "-q", *_CACHES
    valgrind = "/usr/bin/env", f"LD_PRELOAD={library}", "valgrind"
    return [*valgrind, *options, f"--callgrind-out-file={dumps}/%p"]


def _restart_simulated(postgres: EmbeddedPostgres, dumps: Path, cleanup: ExitStack) -> None:
    command = shlex.split((postgres.data / "postmaster.opts").read_text())
    postgres.stop()
    become = privileges.becoming(
        privileges.server_account(), [Path(command[0])], at_parents_death=signal.SIGQUIT
    )
    process = subprocess.Popen(
        [*_callgrind(dumps), *command], preexec_fn=become, stderr=subprocess.DEVNULL, cwd=dumps
    )
    cleanup.callback(process.wait)
    cleanup.callback(process.send_signal, signal.SIGQUIT)


def _dump(pid: int, dumps: Path) -> str:
    """The profile since the last call."""
    os.kill(pid, signal.SIGRTMIN)
    while True:
        for file in dumps.glob(f"{pid}.*"):
            if re.search(r"\ntotals:.*\n", profile := file.read_text()):
                file.unlink()
                return profile
        os.kill(pid, 0)
        time.sleep(0.02)


async def _send(signer: Signer, method: str, numbers: Iterable[int]) -> None:
    connection, bodies = Connection(signer.host, signer.port), Bodies(4096, signed=True)
    for number in numbers:
        request = signer.head(method, f"/counted/{number}")
        if method == "PUT":
            digest = bodies.sha256(number)
            request = signer.head(method, f"/counted/{number}", sha256=digest, length=bodies.size)
            request += b"".join(bodies.pieces(number))
        answer = await connection.ask(request, is_head=method == "HEAD")
        assert answer.status == _METHODS[method], answer.body
    connection.close()


def _collect(pids: dict[int, str], dumps: Path, kept: Path | None, label: str) -> Counter[str]:
    totals: Counter[str] = Counter()
    for pid, role in pids.items():
        try:
            profile = _dump(pid, dumps)
        except ProcessLookupError:  # an idle connection was closed
            continue
        fields = dict(re.findall(r"^(events|totals):(.*)", profile, re.MULTILINE))
        numbers = map(int, fields["totals"].split())
        counts = Counter(dict(zip(fields["events"].split(), numbers, strict=False)))
        requests = 1 if role == "Gateway" else _BURST
        misses = counts["I1mr"] + counts["D1mr"] + counts["D1mw"]
        totals[f"{role}: instructions"] += counts["Ir"] // requests
        totals[f"{role}: L1 misses"] += misses // requests
        if kept:
            (kept / f"{label}-{role}-{pid}").write_text(profile)
    return totals


def _start(
    cleanup: ExitStack, script: Path | None
) -> tuple[Signer, Callable[[], dict[int, str]], Path]:
    """The store is prepared at full speed. A second gateway then joins it, as its own role."""
    server = peers.Server(Path(sys.prefix), cleanup)
    root, program = server.directory, (sys.executable, str(REPOSITORY / "manage.py"))
    root.chmod(0o755)
    (dumps := root / "dumps").mkdir()
    dumps.chmod(0o777)
    postgres = EmbeddedPostgres(
        root / "postgresql", root / "sockets", settings={"autovacuum": "off"}
    )
    postgres.start()
    cleanup.callback(postgres.stop)
    postgres.provide_database()
    with psycopg.connect(postgres.url()) as connection:
        connection.execute("CREATE ROLE measured LOGIN SUPERUSER")
    server.environment["OBJSTORE_BACKUP_ENABLED"] = "false"
    start_on_directory(server, *program, flags=["--database-url", postgres.url()])
    asyncio.run(once(Signer(server.access), "PUT", "/counted"))
    asyncio.run(_send(Signer(server.access), "PUT", range(-1000, 0)))
    with psycopg.connect(postgres.url()) as connection:
        connection.execute(_PAUSE, [list(FAMILIES)])
        if script:
            connection.execute(script.read_bytes())
    _restart_simulated(postgres, dumps, cleanup)
    server.access = replace(server.access, endpoint=f"http://127.0.0.1:{server.ports[7]}")
    server.environment |= {
        "OBJSTORE_HOME": str(root / "data"),
        "OBJSTORE_S3_PORT": str(server.ports[7]),
        "OBJSTORE_S3_WORKERS": "1",
        "OBJSTORE_DATABASE_URL": postgres.url().replace("objstore@", "measured@"),
        "PYTHONHASHSEED": "0",
        "PYTHONPATH": str(REPOSITORY),
    }
    others = set(psutil.Process().children())
    peers.START_TIMEOUT_S *= 5
    server.start(*_callgrind(dumps), *program, "serve", "gateway")
    signer, [gateway] = Signer(server.access), set(psutil.Process().children()) - others
    for worker in gateway.children():
        cleanup.callback(worker.kill)
    gateway.suspend()  # or it would replace its worker at the end
    for method in _METHODS:
        asyncio.run(_send(signer, method, range(_WARM_UP)))
    observer = cleanup.enter_context(psycopg.connect(postgres.url(), autocommit=True))
    backends: dict[int, str] = {}

    def pids() -> dict[int, str]:
        nonlocal backends
        backends = {pid: "PostgreSQL" for (pid,) in observer.execute(_BACKENDS, [list(backends)])}
        return {one.pid: "Gateway" for one in gateway.children()} | backends

    return signer, pids, dumps


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.instructions", description=__doc__)
    parser.add_argument("--samples", type=int, default=20, help="of each method, in each round")
    parser.add_argument("--runs", type=int, default=2)
    parser.add_argument("--keep", type=Path, help="a directory for callgrind_annotate's files")
    parser.add_argument("--sql", type=Path, help="a script that changes the schema for this run")
    options = parser.parse_args()
    if not shutil.which("valgrind"):
        sys.exit("This needs Debian's packages valgrind and gcc.")
    with ExitStack() as cleanup:
        signer, pids, dumps = _start(cleanup, options.sql)
        _collect(pids(), dumps, None, "")

        def counted(method: str, samples: list[Counter[str]]) -> Iterator[int]:
            for number in range(options.samples):
                yield from range(number * _BURST, (number + 1) * _BURST)
                samples.append(_collect(pids(), dumps, options.keep, f"{method}-{number}"))

        for run, method in product(range(options.runs), _METHODS):
            samples: list[Counter[str]] = []
            asyncio.run(_send(signer, method, counted(method, samples)))
            if (run, method) == (0, "PUT"):
                print(table_row(["Thousands", *samples[0]]), table_row(["---"] * 5), sep="\n")
            cells = (f"{min(one[name] for one in samples) / 1000:.1f}" for name in samples[0])
            print(table_row([method, *cells]), flush=True)


if __name__ == "__main__":
    main()
