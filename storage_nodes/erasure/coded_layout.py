"""A coded layout, and what follows from it: its shards' names, headers and lengths. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass
from uuid import UUID

from storage_nodes.erasure.striping import Striping
from storage_nodes.formats.shard_file import ShardHeader
from storage_nodes.formats.shard_name import ShardName
from storage_nodes.policy import StoragePolicy


@dataclass(frozen=True, slots=True, kw_only=True)
class CodedLayout:
    """Which shards on which drives: as its row says it is, or as it is to be written."""

    cluster: UUID
    segment: UUID
    epoch: int
    policy: StoragePolicy
    cell_size: int
    size: int  # of the stored bytes
    drives: Sequence[int]
    unpacked_size: int = 0  # of the content if that is compressed

    def name(self, index: int) -> ShardName:
        return ShardName(self.segment, self.epoch, index)

    @property
    def shard_length(self) -> int:
        return Striping(self.size, self.policy.needed, self.cell_size).shard_length

    def header(self, index: int) -> ShardHeader:
        return ShardHeader(
            cluster=self.cluster,
            name=self.name(index),
            layout="coded",
            needed=self.policy.needed,
            parity=self.policy.parity,
            cell_size=self.cell_size,
            unpacked_size=self.unpacked_size,
        )
