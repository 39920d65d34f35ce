"""Compares the addresses on a command line with this host's and with the roster's."""

from __future__ import annotations

import socket
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from objstore_site.failover.roster import Profile
from objstore_site.system import network
from objstore_site.system.complaint import Complaint

_THREADS = 32


def resolve(addresses: Iterable[str]) -> dict[str, set[str]]:
    """The IP addresses of each; none for a name that is unknown now."""
    distinct = list(dict.fromkeys(addresses))
    with ThreadPoolExecutor(_THREADS) as threads:
        return dict(zip(distinct, threads.map(_resolve, distinct), strict=True))


def is_local(address: str) -> bool:
    """Whether this host can listen there."""
    with suppress(OSError):
        return bool(network.listening_ip(address))
    return False


def find_own(hosts: Sequence[str], listening_on: str) -> str | None:
    """This host among the listed ones. None if it may be one whose name is unknown yet."""
    ips = resolve(hosts)
    local = [host for host in hosts if any(map(is_local, ips[host]))]
    if len(local) > 1:
        named = [host for host in local if listening_on in (host, *ips[host])]
        if len(named) != 1:
            raise Complaint(
                f"{', '.join(local)} are all addresses of this machine. Name this host's with"
                f" `--address {network.bracketed(local[0])}:9000`."
            )
        local = named
    if not local and all(ips.values()):
        raise Complaint(f"None of the listed hosts is this one: {', '.join(hosts)}.")
    return network.own_address(local[0]) if local else None


def last_at(address: str, profiles: Sequence[Profile]) -> Profile | None:
    """The last of these hosts that has the address, or else another spelling of it."""
    found = [one for one in profiles if one.address == address]
    if not found and profiles:
        ips = resolve([address, *(one.address for one in profiles)])
        found = [one for one in profiles if ips[one.address] & ips[address]]
    return found[-1] if found else None


def _resolve(address: str) -> set[str]:
    with suppress(OSError):
        return {str(one[4][0]) for one in socket.getaddrinfo(address, 0, type=socket.SOCK_STREAM)}
    return set()
