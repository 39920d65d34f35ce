"""One large upload and download with OpenSSH's `sftp`, by turns with MinIO's SFTP server.

python -m benchmarks.sftp [--mib 1024] [--rounds 3] [--ciphers default aes128-gcm@openssh.com]
"""

from __future__ import annotations

import argparse
import filecmp
import os
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import median

import psutil

from benchmarks import peers, processes
from benchmarks.client import Access
from benchmarks.own_store import own_store, wait_until_idle
from tests.support.local_store import free_ports
from tests.support.sftp_clients import OPENSSH_OPTIONS
from tests.support.ssh_keys import new_key

# The file keeps its name, since MinIO takes a new one for a folder.
_TRANSFERS = {"upload": "put sent bench/", "download": "get bench/sent received"}


@dataclass(frozen=True)
class Target:
    name: str
    port: int
    access: Access
    cpu_s: Callable[[], float]

    def run(self, directory: Path, command: str, cipher: str = "default") -> tuple[float, float]:
        """The seconds that it took, and the server's CPU seconds."""
        options = [*OPENSSH_OPTIONS, "-oBatchMode=no", "-oPubkeyAuthentication=no"]
        options += [] if cipher == "default" else [f"-c{cipher}"]
        asking = {"SSH_ASKPASS": str(directory / "askpass"), "SSH_ASKPASS_REQUIRE": "force"}
        before_s, started = self.cpu_s(), time.monotonic()
        subprocess.run(
            ["sftp", *options, f"-P{self.port}", "-b-", f"{self.access.access_key}@127.0.0.1"],
            input=command.encode(),
            cwd=directory,
            env={**os.environ, **asking, "SECRET": self.access.secret_key},
            stdout=subprocess.DEVNULL,
            check=True,
        )
        return time.monotonic() - started, self.cpu_s() - before_s


def _start_minio(server: peers.Server) -> None:
    server.environment |= peers.minio_environment(server.access)
    server.start(
        "minio",
        "server",
        f"--address={server.address}",
        f"--sftp=address=127.0.0.1:{server.ports[1]}",
        f"--sftp=ssh-private-key={new_key().save(server.directory / 'host-key')}",
        str(server.directory / "drive{1...9}"),
    )


def _minio_cpu_s() -> float:
    children = psutil.Process().children()
    return float(sum(sum(one.cpu_times()[:2]) for one in children if one.name() == "minio"))


def _compare(targets: list[Target], directory: Path, cipher: str, rounds: int) -> None:
    taken = defaultdict(list)
    for target in targets * rounds:
        for transfer, command in _TRANSFERS.items():
            taken[transfer, target.name].append(target.run(directory, command, cipher))
        if not filecmp.cmp(directory / "sent", directory / "received", shallow=False):
            raise SystemExit(f"{target.name} returned other bytes.")
        (directory / "received").unlink()
    for (transfer, name), runs in sorted(taken.items()):
        seconds, cpu_s = zip(*runs, strict=True)
        ratio = median(one for one, _ in taken[transfer, "MinIO"]) / median(seconds)
        print(
            f"{cipher} {transfer} {name}: {median(seconds):.1f} s ({min(seconds):.1f} to"
            f" {max(seconds):.1f}), {median(cpu_s):.1f} CPU-s, {ratio:.2f} times MinIO's speed"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mib", type=int, default=1024)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--ciphers", nargs="+", default=["default", "aes128-gcm@openssh.com"])
    arguments, (port,) = parser.parse_args(), free_ports(1)
    with (
        tempfile.TemporaryDirectory() as scratch,
        own_store({"OBJSTORE_SFTP_PORT": str(port)}) as store,
        replace(peers.PEERS["minio"], start=_start_minio).serving() as minio,
    ):
        directory, home = Path(scratch), store.home
        (directory / "askpass").write_text('#!/bin/sh\necho "$SECRET"\n')
        (directory / "askpass").chmod(0o700)
        with (directory / "sent").open("wb") as file:
            file.writelines(os.urandom(1 << 20) for _ in range(arguments.mib))
        targets = [
            Target("objstore", port, store.access, lambda: processes.cpu_by_role(home).total()),
            Target("MinIO", minio.ports[1], minio.access, _minio_cpu_s),
        ]
        for target in targets:
            target.run(directory, "mkdir bench")
        wait_until_idle(home)
        for cipher in arguments.ciphers:
            _compare(targets, directory, cipher, arguments.rounds)


if __name__ == "__main__":
    main()
