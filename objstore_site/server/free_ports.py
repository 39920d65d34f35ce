"""Chooses the ports that nobody named, so that several servers can share a host."""

from __future__ import annotations

import socket
from contextlib import ExitStack

from objstore_core.base.config import Config
from objstore_core.base.settings.sources import RawValue
from objstore_site.processes import ports
from objstore_site.system.complaint import Complaint

# Below Kubernetes' node ports, and below the ports that the kernel gives to clients.
_SPARE = range(19100, 20000)
# Held until this process ends, because the ports themselves are bound only seconds later.
_claims = ExitStack()


def choose(config: Config) -> dict[str, RawValue]:
    """A free port for each one that is 0, or is a default that something else uses."""
    wanted: dict[str, list[tuple[str, int]]] = {}
    for variable, host, port in ports.ports(config):
        wanted.setdefault(variable, []).append((host, port))
    fixed = {
        name
        for name in wanted.keys() & {*config.explicit, "OBJSTORE_S3_PORT"}
        if wanted[name][0][1]
    }
    avoided = {port for name in fixed for _, port in wanted[name]}
    for port in avoided:
        _claim(range(port, port + 1))
    avoided |= {0, config.cell_port, config.lease_port, config.lease_port + 1}
    chosen = {}
    for variable in sorted(wanted.keys() - fixed):
        host, default = wanted[variable][0]
        port = _first_free(host, default, len(wanted[variable]), avoided)
        if port != default:
            chosen[variable] = RawValue(str(port), variable)
    return chosen


def _first_free(host: str, default: int, count: int, avoided: set[int]) -> int:
    if ports.why_not(host, 0):
        return default  # the host is at fault, which the runner reports
    for first in (default, *_SPARE):
        block = range(first, first + count)
        if (
            avoided.isdisjoint(block)
            and not any(_is_taken(host, one) for one in block)
            and _claim(block)
        ):
            return first
    raise Complaint(f"No port from {_SPARE[0]} to {_SPARE[-1]} is free on {host}.")


def _is_taken(host: str, port: int) -> bool:
    has_ipv6 = host == "0.0.0.0" and not ports.why_not("::", 0)
    return ports.why_not("::" if has_ipv6 else host, port) is not None


def _claim(block: range) -> bool:
    """Tell servers that start at the same time. Abstract sockets have the same scope as ports."""
    with ExitStack() as attempt:
        try:
            for port in block:
                attempt.enter_context(socket.socket(socket.AF_UNIX)).bind(f"\0objstore-port-{port}")
        except OSError:
            return False
        _claims.push(attempt.pop_all())
    return True
