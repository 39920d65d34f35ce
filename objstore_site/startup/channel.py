"""The messages between the runner and the child that takes the steps which need Django.

The runner sends a `Request`. The child answers with any number of lines for the operator, and then
with the new `Facts` or a `Failure`. Only these two processes hold the socket pair.
"""

from __future__ import annotations

import socket
from dataclasses import dataclass
from multiprocessing.connection import Connection

from objstore_site.startup.facts import Facts
from objstore_site.startup.planning import Step
from objstore_site.system.exit_codes import ExitCode


@dataclass(frozen=True)
class Request:
    """Without a step, the child carries out the whole plan for a running store."""

    step: Step | None
    facts: Facts


@dataclass(frozen=True)
class Failure:
    """A code to branch on, and the text to show."""

    code: ExitCode
    message: str


@dataclass(frozen=True)
class Progress:
    """What a long step is doing. The runner shows the latest one every few seconds."""

    text: str


def connect(end: socket.socket) -> Connection:
    """Take over one end of a socket pair."""
    return Connection(end.detach())
