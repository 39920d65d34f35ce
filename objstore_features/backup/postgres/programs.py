"""Finding and running PostgreSQL's programs.

The runner's package knows where they are installed and which account a server runs as. It is a
higher layer, so the setting `POSTGRES_INSTALLATION` names its implementation of `Installation`.
"""

from __future__ import annotations

import os
import select
import subprocess
import tempfile
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Protocol

from objstore_core.base import clock
from objstore_core.base.config import environment
from objstore_core.base.errors import BackupError, BackupToolFailed
from objstore_core.django_helpers import interfaces
from objstore_features.backup.destinations.base import Check

_POLL_S = 0.5


class Installation(Protocol):
    """PostgreSQL on this host."""

    def directory(self, major: int) -> Path:
        """Where the programs of that version are. Raises `BackupUnavailable`."""

    def hand_over(self, path: Path) -> None:
        """Give a directory tree to the account that servers run as."""

    def as_client(self) -> Callable[[], None]:
        """A `preexec_fn` that ends the child when this process dies."""

    def as_server(self, reached: list[Path]) -> Callable[[], None]:
        """The same, which also changes to the servers' account."""


def installation() -> Installation:
    found: Installation = interfaces.POSTGRES_INSTALLATION.load()()
    return found


def stream(
    major: int,
    command: Sequence[str],
    check: Check,
    *,
    silence_s: float,
    variables: Mapping[str, str] | None = None,
) -> Generator[bytes, None, str]:
    """Run a client program, yield its output and return the end of its messages.

    It is killed after `silence_s` without output.
    """
    host = installation()
    with (
        tempfile.TemporaryFile() as errors,
        subprocess.Popen(
            [str(host.directory(major) / command[0]), *command[1:]],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=errors,
            env=environment({"LC_ALL": "C", **(variables or {})}),
            start_new_session=True,
            preexec_fn=host.as_client(),
        ) as process,
    ):
        assert process.stdout is not None
        try:
            yield from _output(process.stdout.fileno(), command[0], check, silence_s)
            code = process.wait()
        finally:
            process.kill()
        errors.seek(0)
        said = " ".join(errors.read().decode(errors="replace").split())[-1000:]
    if code != 0:
        raise BackupToolFailed(f"{command[0]} exited with {code}: {said}")
    return said


def run(
    major: int,
    command: Sequence[str],
    check: Check,
    *,
    timeout_s: float,
    variables: Mapping[str, str] | None = None,
) -> str:
    """Run a client program, and return the end of its messages."""
    output = stream(major, command, check, silence_s=timeout_s, variables=variables)
    while True:
        try:
            next(output)
        except StopIteration as end:
            return str(end.value)


def _output(descriptor: int, program: str, check: Check, silence_s: float) -> Iterator[bytes]:
    poller = select.poll()
    poller.register(descriptor, select.POLLIN)
    heard = clock.monotonic()
    while clock.monotonic() - heard < silence_s:
        check()
        if poller.poll(_POLL_S * 1000):
            piece = os.read(descriptor, 1 << 20)
            if not piece:
                return
            yield piece
            heard = clock.monotonic()
    raise BackupError(f"{program} made no progress for {silence_s:.0f} s.")
