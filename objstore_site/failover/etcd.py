"""A client of etcd's JSON gateway."""

from __future__ import annotations

import json
from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import aiohttp

from objstore_site.failover.members import ETCD_CLIENT_PORT, peer_url
from objstore_site.system.network import bracketed

PREFIX = "/service/objstore/"
LEADER, PATRONI_CONFIG = f"{PREFIX}leader", f"{PREFIX}config"
# Which standbys have every commit.
SYNC = f"{PREFIX}sync"
HISTORY = f"{PREFIX}history"
# The positions that the last primary had flushed (`optime`) and its standbys confirmed (`slots`).
STATUS = f"{PREFIX}status"
# Outside Patroni's own prefix, whose changes wake it.
ROSTER = "/objstore/roster"
# The member whose turn it is to be cloned again, and the defaults last given to Patroni.
CLONING, DEFAULTS = "/objstore/cloning", "/objstore/defaults"
# The last primary that was known never to acknowledge a commit without a standby.
STRICT = "/objstore/strict"
_TIMEOUT = aiohttp.ClientTimeout(total=1.5)


class EtcdError(Exception):
    """No endpoint answered, or etcd refused the request."""


@dataclass(frozen=True)
class Entry:
    value: bytes
    revision: int
    lease: int = 0


def parsed(keys: Mapping[str, Entry], key: str) -> Any:
    """The JSON value of a key; an empty object if it is missing."""
    return json.loads(keys.get(key, Entry(b"", 0)).value or b"{}")


@dataclass(frozen=True)
class Status:
    """What one server says about itself."""

    version: str
    alarms: tuple[str, ...]


@dataclass(frozen=True)
class Member:
    """`name` is empty until the member has started."""

    id: str
    name: str
    peer_url: str
    is_learner: bool


class Etcd:
    """Asks one voter after another, beginning with the one that answered last."""

    def __init__(self, session: aiohttp.ClientSession) -> None:
        self._session = session
        self._addresses: list[str] = []

    def use(self, addresses: Sequence[str]) -> None:
        if set(addresses) != set(self._addresses):
            self._addresses = list(addresses)

    async def read(self, *keys: str) -> dict[str, Entry]:
        """A linearizable read, which fails without a quorum."""
        ranges = [{"request_range": {"key": _encoded(key.encode())}} for key in keys]
        answer = await self._call("kv/txn", {"success": ranges})
        return {
            b64decode(pair["key"]).decode(): Entry(
                b64decode(pair.get("value", "")),
                int(pair["mod_revision"]),
                int(pair.get("lease", 0)),
            )
            for response in answer["responses"]
            for pair in response["response_range"].get("kvs", ())
        }

    async def swap(self, key: str, revision: int, value: bytes | None) -> bool:
        """Set or delete a key if it is still at `revision`, which is 0 for a missing key."""
        name = _encoded(key.encode())
        change = (
            {"request_delete_range": {"key": name}}
            if value is None
            else {"request_put": {"key": name, "value": _encoded(value)}}
        )
        unchanged = {"key": name, "target": "MOD", "mod_revision": revision}
        answer = await self._call("kv/txn", {"compare": [unchanged], "success": [change]})
        return bool(answer.get("succeeded"))

    async def lease_left_s(self, lease: int) -> int:
        """Rounded down; 0 if it has expired."""
        answer = await self._call("lease/timetolive", {"ID": lease})
        # While etcd's leader changes, it may say that a lease lasts for centuries.
        return max(0, min(int(answer.get("TTL", 0)), int(answer.get("grantedTTL", 0))))

    async def status(self) -> Status:
        answer = await self._call("maintenance/status", {})
        alarms = (error for error in answer.get("errors", ()) if "alarm" in error)
        return Status(answer.get("version", ""), tuple(alarms))

    async def members(self) -> list[Member]:
        return [_member(one) for one in (await self._call("cluster/member/list", {}))["members"]]

    async def add_learner(self, address: str) -> Member:
        request = {"peerURLs": [peer_url(address)], "isLearner": True}
        return _member((await self._call("cluster/member/add", request))["member"])

    async def promote(self, member: Member) -> None:
        await self._call("cluster/member/promote", {"ID": member.id})

    async def move(self, member: Member, address: str) -> None:
        await self._call(
            "cluster/member/update", {"ID": member.id, "peerURLs": [peer_url(address)]}
        )

    async def remove(self, member: Member) -> None:
        await self._call("cluster/member/remove", {"ID": member.id})

    def _endpoint(self, address: str) -> str:
        return f"{bracketed(address)}:{ETCD_CLIENT_PORT}"

    async def _call(self, method: str, request: dict[str, Any]) -> Any:
        failure = "the roster has no voter"
        for address in list(self._addresses):
            url = f"https://{self._endpoint(address)}/v3/{method}"
            try:
                async with self._session.post(url, json=request, timeout=_TIMEOUT) as response:
                    if response.ok:
                        return await response.json(content_type=None)
                    failure = (await response.text())[:300]
            except (aiohttp.ClientError, OSError, TimeoutError, ValueError) as error:
                failure = f"{address}: {error!r}"
            if address in self._addresses:
                self._addresses.remove(address)
                self._addresses.append(address)
        raise EtcdError(f"{method}: {failure}")


def _member(found: dict[str, Any]) -> Member:
    return Member(
        found["ID"], found.get("name", ""), found["peerURLs"][0], found.get("isLearner", False)
    )


def _encoded(raw: bytes) -> str:
    return b64encode(raw).decode()
