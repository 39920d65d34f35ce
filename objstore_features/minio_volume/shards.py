"""Reads the stored bytes of one part. For each block, a shard has a hash and then a cell."""

import os
from collections.abc import Iterator

from objstore_features.minio_volume import highwayhash, reed_solomon, xl_meta
from objstore_features.minio_volume.errors import Reason, Unreadable
from objstore_features.minio_volume.highwayhash import DIGEST_BYTES
from objstore_features.minio_volume.voting import Candidate, Copy, stamp_of


class PartShards:
    """Opens files when a read needs them, and keeps them until `close`."""

    def __init__(self, path: str, candidate: Candidate, position: int) -> None:
        self._path, self._entry = path, candidate.entry
        width = self._entry.data_shards + self._entry.parity_shards
        self._copies = [copy for copy in candidate.copies if 0 <= copy.shard < width]
        self._number = self._entry.numbers[position]
        self.size_bytes = self._entry.stored_sizes[position]
        self._descriptors: dict[Copy, int] = {}

    def close(self) -> None:
        while self._descriptors:
            os.close(self._descriptors.popitem()[1])

    def check(self) -> None:
        """Raises `Unreadable` unless enough files are long enough. Reads none of them."""
        if not self.size_bytes:
            return
        last = (self.size_bytes - 1) // self._entry.block_bytes
        length = self._offset(last) + DIGEST_BYTES + self._cell_bytes(last)
        present = set()
        for copy in self._copies:
            try:
                size = copy.drive.file_size(self._file(copy)) or 0
            except OSError as error:
                copy.drive.fault(error)
                continue
            if size >= (copy.inline_offset or 0) + length:
                present.add(copy.shard)
            if len(present) == self._entry.data_shards:
                return
        raise self._too_few(len(present))

    def read(self, start: int, end: int) -> Iterator[bytes]:
        """Verified bytes. It reads only the cells of the range, unless one of them is bad."""
        while start < end:
            block = start // self._entry.block_bytes
            base, cell_bytes = block * self._entry.block_bytes, self._cell_bytes(block)
            stop = min(end, base + self._entry.block_bytes)
            cells: dict[int, bytes | None] = {}
            while start < stop:
                shard, within = divmod(start - base, cell_bytes)
                cell = self._cell(block, shard, cells) or self._recover(block, shard, cells)
                yield (piece := cell[within : within + stop - start])
                start += len(piece)

    def count_damaged(self) -> int:
        """Reads every shard. Raises `Unreadable` if a block has too few intact ones."""
        damaged: set[int] = set()
        for block in range(-(-self.size_bytes // self._entry.block_bytes)):
            intact = {copy.shard for copy in self._copies if self._load(copy, block)}
            if len(intact) < self._entry.data_shards:
                raise self._too_few(len(intact))
            damaged |= {copy.shard for copy in self._copies} - intact
        return len(damaged)

    def _recover(self, block: int, wanted: int, cells: dict[int, bytes | None]) -> bytes:
        intact = {}
        for shard in sorted(copy.shard for copy in self._copies):
            if cell := self._cell(block, shard, cells):
                intact[shard] = cell
            if len(intact) == self._entry.data_shards:
                return reed_solomon.recover(intact, wanted)
        raise self._too_few(len(intact))

    def _cell(self, block: int, shard: int, cells: dict[int, bytes | None]) -> bytes | None:
        if shard not in cells:
            attempts = (self._load(copy, block) for copy in self._copies if copy.shard == shard)
            cells[shard] = next(filter(None, attempts), None)
        return cells[shard]

    def _load(self, copy: Copy, block: int) -> bytes | None:
        offset, size = (copy.inline_offset or 0) + self._offset(block), self._cell_bytes(block)
        try:
            if copy not in self._descriptors:
                self._descriptors[copy] = copy.drive.open(self._file(copy))
            descriptor = self._descriptors[copy]
            # In a newer xl.meta, the offset could lead to an intact shard of another version.
            if copy.inline_offset is not None and stamp_of(descriptor) != copy.stamp:
                return None
            digest = os.pread(descriptor, DIGEST_BYTES, offset)
            cell = os.pread(descriptor, size, offset + DIGEST_BYTES)
        except OSError as error:
            copy.drive.fault(error)
            return None
        return cell if len(cell) == size and highwayhash.digest(cell) == digest else None

    def _file(self, copy: Copy) -> str:
        if copy.inline_offset is None:
            return f"{self._path}/{self._entry.part_file(self._number)}"
        return f"{self._path}/{xl_meta.FILE_NAME}"

    def _offset(self, block: int) -> int:
        return block * (DIGEST_BYTES + self._cell_bytes(0))

    def _cell_bytes(self, block: int) -> int:
        size = min(self._entry.block_bytes, self.size_bytes - block * self._entry.block_bytes)
        return -(-size // self._entry.data_shards)

    def _too_few(self, count: int) -> Unreadable:
        return Unreadable(
            Reason.TOO_FEW_SHARDS,
            f"Part {self._number} has {count} of the {self._entry.data_shards} intact shards "
            "that it needs.",
        )
