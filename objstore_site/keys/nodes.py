"""Asks the cluster's nodes about their hosts' key files, and sends them new ones."""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

from django.db import connection

from objstore_core.base import key_files
from objstore_core.base.config import config
from objstore_core.base.errors import InvalidArgument, StoreError
from objstore_core.base.key_files import KeyFile, Kind, Phase
from storage_nodes.models import Drive, Node
from storage_nodes.node import key_envelope, keyfile
from storage_nodes.stores.http import HttpNode

_TIMEOUT_S = 10.0
_CLIENTS = """
    SELECT DISTINCT host(client_addr) FROM pg_stat_activity
     WHERE datname = current_database() AND application_name LIKE 'objstore%'
       AND client_addr IS DISTINCT FROM inet_client_addr() AND client_addr IS NOT NULL
"""


@dataclass(frozen=True)
class FileState:
    """What a node says of one key file."""

    fingerprints: list[str]
    phase: Phase
    writable: bool

    @property
    def used(self) -> list[str]:
        return self.fingerprints[:-1] if self.phase is Phase.STAGED else self.fingerprints

    def has(self, keys: KeyFile) -> bool:
        """Whether the file has these keys, at their phase or a later one."""
        return self.fingerprints == keys.fingerprints and self.phase.reached(keys.phase)


@dataclass(frozen=True)
class NodeState:
    """`problem` says why a node gave no answer. `files` lacks the keys that its host lacks."""

    name: str
    address: str
    files: dict[Kind, FileState] = field(default_factory=dict)
    exported: list[str] = field(default_factory=list)
    problem: str = ""
    needs_upgrade: bool = False

    def __str__(self) -> str:
        return f"{self.name} ({self.address})"


def registered() -> list[NodeState]:
    """Every node that has a drive which was not removed, without asking it."""
    in_use = Drive.objects.exclude(state=Drive.State.REMOVED).values("node")
    nodes = Node.objects.filter(pk__in=in_use).order_by("name")
    return [NodeState(name, address) for name, address in nodes.values_list("name", "address")]


def survey(*, down: Collection[str] = ()) -> list[NodeState]:
    """Ask every registered node, except those known to be `down`."""
    nodes = registered()

    async def ask(name: str, address: str) -> NodeState:
        if name in down:
            return NodeState(name, address, problem="It is down.")
        return await _describe(name, address)

    async def ask_all() -> list[NodeState]:
        return await asyncio.gather(*(ask(node.name, node.address) for node in nodes))

    return asyncio.run(ask_all())


def send(node: NodeState, kind: Kind, keys: KeyFile) -> None:
    """Have the node install `keys`, which must include the key that it uses."""
    known_key = keys.generations[keys.fingerprints.index(node.files[kind].used[-1])].secret

    async def exchange() -> None:
        client = _client(node.address)
        try:
            public = await client.ask("POST", "/keys/offer", operation="keys", subject=node.name)
            body = key_envelope.seal(keys.to_text(), public, known_key)
            await client.ask("PUT", f"/keys/{kind}", operation="keys", subject=node.name, body=body)
        finally:
            await client.close()

    asyncio.run(exchange())


def other_database_clients(nodes: list[NodeState]) -> list[str]:
    """Addresses at which objstore processes run, other than this host's and the nodes'."""
    with connection.cursor() as cursor:
        cursor.execute(_CLIENTS)
        clients = {address for (address,) in cursor.fetchall()}
    for node in nodes:
        with suppress(OSError):
            found = socket.getaddrinfo(urlsplit(node.address).hostname, None)
            clients -= {entry[4][0] for entry in found}
    return sorted(address for address in clients if not ip_address(address).is_loopback)


def own_file(kind: Kind) -> KeyFile:
    return key_files.read(kind, own_path(kind))


def own_path(kind: Kind) -> Path:
    return config().crypto.master_key_file if kind is Kind.MASTER else config().nodes.key_file


async def _describe(name: str, address: str) -> NodeState:
    client = _client(address)
    try:
        answer = json.loads(await client.ask("GET", "/keys", operation="keys", subject=name))
    except InvalidArgument:
        # How a node answers a route that it does not have.
        return NodeState(name, address, problem="It runs an earlier release.", needs_upgrade=True)
    except StoreError as error:
        return NodeState(name, address, problem=error.message)
    finally:
        await client.close()
    files = {
        kind: FileState(found["fingerprints"], Phase(found["phase"]), found["writable"])
        for kind in Kind
        if (found := answer[kind])
    }
    return NodeState(name, address, files, answer["exported"])


def _client(address: str) -> HttpNode:
    return HttpNode(address, secret=keyfile.load(own_path(Kind.NODE)).secret, timeout_s=_TIMEOUT_S)
