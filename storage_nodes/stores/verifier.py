"""Asks nodes to verify shards. Always over HTTP: only the verdict is transferred."""

from uuid import UUID

import orjson

from objstore_core.base import clock
from objstore_core.base.errors import NodeUnreachable
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.maintenance.verify.shard import Expected, Verdict
from storage_nodes.stores.http import HttpNode, HttpShardStore

# A drive that timed out is not waited for again for this long.
_SKIP_S = 300.0


class Verifier:
    """Belongs to one event loop, and lives as long as its process."""

    def __init__(self, secret: bytes, timeout_s: float) -> None:
        self._secret = secret
        self._timeout_s = timeout_s
        self._nodes: dict[str, HttpNode] = {}
        self._skip_until: dict[UUID, float] = {}

    async def verify(
        self, address: str, drive: UUID, name: ShardName, expected: Expected
    ) -> Verdict:
        """StoreError if the node gives no verdict."""
        if self._skip_until.get(drive, 0.0) > clock.monotonic():
            raise NodeUnreachable("The drive timed out recently.")
        if address not in self._nodes:
            self._nodes[address] = HttpNode(address, secret=self._secret, timeout_s=self._timeout_s)
        fields = dict(vars(expected))
        if not expected.unpacked_size:
            del fields["unpacked_size"]  # a node of an earlier release would refuse it
        store, body = HttpShardStore(drive, self._nodes[address]), orjson.dumps(fields)
        try:
            answer = await store.ask("POST", f"shards/{name}/verify", "verify", name, None, body)
        except NodeUnreachable as error:
            if isinstance(error.__cause__, TimeoutError):
                self._skip_until[drive] = clock.monotonic() + _SKIP_S
            raise
        return Verdict(**orjson.loads(answer))
