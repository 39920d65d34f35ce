"""Large bodies written to drives in memory, and their shards read back.

Here: the bench of all that writes segments of its own. Not here: drives and rows (`segments`).
"""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from random import Random

from objstore_core.base.config import Coding, config
from objstore_core.base.errors import DriveFenced
from storage_nodes.cluster.fleet import Avoided
from storage_nodes.erasure.striping import Striping
from storage_nodes.formats.shard_file import (
    HEADER_SIZE,
    footer_size,
    parse_footer,
    parse_header,
    salt,
    verify_blocks,
)
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.located import Stored
from storage_nodes.write.own_segments import OwnSegments
from storage_nodes.write.segment_writer import SegmentWriter
from tests.support.segments import MemoryBench

CELL = 8192
STRIPE = 4 * CELL
# Units are as large as in life; segments are small, so that a body needs several.
SETTINGS = replace(config().coding, cell_size=CELL, segment_size=6 << 20)
BODY = Random(1).randbytes(9 << 20)
FAILURE = DriveFenced(drive="test")


class BodyBench(MemoryBench):
    def __init__(self, drives: int = 9, settings: Coding = SETTINGS, grace_s: float = 60) -> None:
        super().__init__(drives)
        self.threads = ThreadPoolExecutor(2)
        self.own = OwnSegments(
            self.rows,  # type: ignore[arg-type]  # a fake with the same methods
            self.fleet,
            settings,
            self.threads,
            Avoided(),
            grace_s=grace_s,
        )

    def writer(self, policy: str = "ec-4-2", size: int | None = None) -> SegmentWriter:
        return SegmentWriter(self.own, policy, "fast", size=size)

    async def write(
        self, content: bytes, policy: str = "ec-4-2", piece: int = 300_000
    ) -> list[Stored]:
        writer = self.writer(policy, len(content))
        for start in range(0, len(content), piece):
            await writer.feed(content[start : start + piece])
        return await writer.finish()

    def file(self, stored: Stored, index: int) -> bytes:
        drive = self.row(stored).drives[index]
        return bytes(self.fleet.stores[drive].shards[ShardName(stored.segment_id, 1, index)])

    def payload(self, stored: Stored, index: int) -> bytes:
        """A shard's payload, everything about its file verified."""
        name = ShardName(stored.segment_id, 1, index)
        whole = self.file(stored, index)
        length = Striping(stored.length, 4, CELL).shard_length
        footer = parse_footer(whole[-footer_size(length) :], name, len(whole))
        content = whole[HEADER_SIZE : HEADER_SIZE + length]
        assert verify_blocks(content, 0, footer.checksums, salt(name)) is None
        assert (footer.payload_length, footer.segment_size) == (length, stored.length)
        assert parse_header(whole).name == name
        return content

    def close(self) -> None:
        self.fleet.release()
        self.threads.shutdown()
