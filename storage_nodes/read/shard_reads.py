"""Shards held open for reading, with the checksums of coded ones.

Here: a bounded set of open readers, shared by all requests of a process; footers; verified ranges
of coded shards. Not here: which shard to read (`window`, `reader`), decoding.

No reader stays in the set for long: an open descriptor keeps the room of a deleted file taken, and
hides that the segment has moved. A reader dropped from the set stays usable for whoever still holds
it: its descriptor is closed with the last of them.
"""

import asyncio
from collections import OrderedDict
from collections.abc import Collection
from uuid import UUID

from objstore_core.base import clock
from objstore_core.base.errors import ShardCorrupt
from objstore_core.base.io import descriptors
from storage_nodes.cluster.fleet import Fleet
from storage_nodes.erasure.striping import BLOCK
from storage_nodes.formats.shard_file import (
    HEADER_SIZE,
    ShardFooter,
    footer_size,
    parse_footer,
    salt,
    verify_blocks,
)
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.stores.base import ShardReader, ShardStore

# One descriptor of a thousand packs, or nine of a hundred coded segments.
LIMIT = 1024
# Of all files this process may open, the part that readers may take.
_PART_OF_FILES = 2
# A reader is dropped when it was not asked for since the last but one `expire`, or is this old.
MAX_AGE_S = 300.0

# The segment as a number: a UUID is hashed and compared by Python code.
Key = tuple[int, int, int]


class OpenShard:
    """One shard held open. `footer` is there once a coded one has been asked for it."""

    __slots__ = ("drive_id", "footer", "name", "opened_at", "reader", "salt", "was_used")

    def __init__(self, name: ShardName, drive_id: int, reader: ShardReader) -> None:
        self.name = name
        self.drive_id = drive_id
        self.reader = reader
        self.salt = salt(name)
        self.footer: ShardFooter | None = None
        self.opened_at = clock.monotonic()
        self.was_used = True

    def verify(self, payload: bytes | bytearray | memoryview, start: int) -> None:
        """Raise ShardCorrupt unless the blocks from `start` on are what was written."""
        assert self.footer is not None
        bad = verify_blocks(payload, start // BLOCK, self.footer.checksums, self.salt)
        if bad is not None:
            raise ShardCorrupt("A block failed verification.", shard=self.name, block=bad)


class ShardReads:
    """The open shards of one process."""

    def __init__(self, fleet: Fleet, limit: int = LIMIT) -> None:
        self._fleet = fleet
        self._limit = min(limit, descriptors.allowed() // _PART_OF_FILES)
        self._open: OrderedDict[Key, OpenShard] = OrderedDict()
        self._opening: dict[Key, asyncio.Task[OpenShard]] = {}
        # Segments nobody names any more, which somebody is still reading.
        self._leftover: set[UUID] = set()
        self._earlier_leftover: set[UUID] = set()

    def cached(self, segment: UUID, epoch: int, index: int, drive_id: int) -> OpenShard | None:
        """The shard, if it is open already."""
        key = (segment.int, epoch, index)
        shard = self._open.get(key)
        if shard is None or shard.drive_id != drive_id:
            return None
        self._open.move_to_end(key)
        shard.was_used = True
        return shard

    async def opened(self, name: ShardName, drive_id: int) -> OpenShard:
        """The shard, open. Several who ask at once wait for one opening."""
        shard = self.cached(name.segment, name.epoch, name.index, drive_id)
        if shard is not None:
            return shard
        key = (name.segment.int, name.epoch, name.index)
        task = self._opening.get(key)
        if task is None:
            task = self._opening[key] = asyncio.create_task(self._really_open(key, name, drive_id))
            task.add_done_callback(lambda done: self._opened(key, done))
        return await asyncio.shield(task)

    async def footed(self, name: ShardName, drive_id: int, payload_length: int) -> OpenShard:
        """A coded shard, open, its footer verified and as long as it must be."""
        shard = await self.opened(name, drive_id)
        if shard.footer is None:
            size = footer_size(payload_length)
            file_size = HEADER_SIZE + payload_length + size
            tail = await shard.reader.read(file_size - size, size)
            if len(tail) != size or shard.reader.size != file_size:
                raise ShardCorrupt("The shard has the wrong length.", shard=name)
            shard.footer = parse_footer(tail, name, file_size)
        return shard

    async def blocks(
        self, name: ShardName, drive_id: int, payload_length: int, start: int, stop: int
    ) -> bytes:
        """[start, stop) of a coded shard's payload, verified. Both are block borders or its end."""
        shard = await self.footed(name, drive_id, payload_length)
        payload = await shard.reader.read(HEADER_SIZE + start, stop - start)
        if len(payload) != stop - start:
            raise ShardCorrupt("The shard is truncated.", shard=name)
        shard.verify(payload, start)
        return payload

    def store(self, drive_id: int) -> ShardStore:
        """The drive itself, for a read that must not use a descriptor that is held here."""
        return self._fleet.store(drive_id)

    def take_leftovers(self, segment: UUID) -> None:
        """For now, open this segment's shards even where they lie in the trash."""
        if not self._is_leftover(segment):
            # What is being opened does not look there.
            for key in [key for key in self._opening if key[0] == segment.int]:
                del self._opening[key]
        self._leftover.add(segment)

    def forget(self, name: ShardName) -> None:
        """Open it anew next time: what is held may be of a file that was taken away."""
        self._open.pop((name.segment.int, name.epoch, name.index), None)

    def forget_drives(self, drive_ids: Collection[int]) -> None:
        """Drop the readers of these drives, so that their deleted files free space at once."""
        for key in [key for key, shard in self._open.items() if shard.drive_id in drive_ids]:
            del self._open[key]

    def expire(self) -> None:
        """Drop what has not been used since the last call, or is old. Called twice a minute."""
        now = clock.monotonic()
        for key, shard in list(self._open.items()):
            if not shard.was_used or now - shard.opened_at > MAX_AGE_S:
                del self._open[key]
            shard.was_used = False
        self._earlier_leftover, self._leftover = self._leftover, set()

    async def close(self) -> None:
        self._open.clear()
        for task in list(self._opening.values()):
            task.cancel()

    async def _really_open(self, key: Key, name: ShardName, drive_id: int) -> OpenShard:
        is_left = self._is_leftover(name.segment)
        reader = await self._fleet.store(drive_id).open(name, trashed=is_left)
        shard = OpenShard(name, drive_id, reader)
        self._open[key] = shard
        self._open.move_to_end(key)
        while len(self._open) > self._limit:
            self._open.popitem(last=False)
        return shard

    def _is_leftover(self, segment: UUID) -> bool:
        return segment in self._leftover or segment in self._earlier_leftover

    def _opened(self, key: Key, task: "asyncio.Task[OpenShard]") -> None:
        if self._opening.get(key) is task:
            del self._opening[key]
        if not task.cancelled():
            task.exception()  # told to whoever waited; nobody may be left
