"""A version as S3 shows it, and its bytes."""

from collections.abc import Generator, Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from typing import TypeVar
from urllib.parse import parse_qsl

from objstore_features.minio_volume import checksums, encryption, s2
from objstore_features.minio_volume.encryption import MasterKey
from objstore_features.minio_volume.errors import Reason, Unreadable, decoding
from objstore_features.minio_volume.shards import PartShards
from objstore_features.minio_volume.streams import RangeReader
from objstore_features.minio_volume.voting import Candidate

FOLDER_SUFFIX = "__XLDIR__"

_METADATA, _LOCK, _TAGS = "x-amz-meta-", "x-amz-object-lock-", "x-amz-tagging"
_NOT_HEADERS = ("etag", _METADATA, _LOCK, _TAGS, "x-minio-internal-")
_Value = TypeVar("_Value")


@dataclass(frozen=True, slots=True)
class Part:
    number: int
    size_bytes: int


@dataclass(frozen=True, slots=True)
class Lock:
    """The values of S3's three headers, each empty if it is not set."""

    mode: str
    retain_until: str
    legal_hold: str


@dataclass(frozen=True, slots=True)
class Encryption:
    algorithm: str  # AES256, aws:kms or SSE-C
    key_name: str
    context: str  # the client's, as JSON in Base64


def split_path(path: str) -> tuple[str, str]:
    """The bucket and the key that a directory stands for."""
    bucket, _, name = path.partition("/")
    return bucket, name.removesuffix(FOLDER_SUFFIX) + "/" if name.endswith(FOLDER_SUFFIX) else name


class Version:
    """With a `problem`, it cannot be read, and its ETag, parts and checksum may be empty.

    The names of headers and metadata are in lower case. An object that was not uploaded in parts
    has one part. A version can be read by several threads at once, until its volume is closed.

    MinIO's CopyObject keeps the source's checksum field as it is, so the checksum may be of other
    parts. If it is sealed under another key, S3 shows none, and `checksum_problem` is set.
    """

    def __init__(
        self, path: str, candidate: Candidate, master: MasterKey | None, check_shards: bool
    ) -> None:
        entry, lock = candidate.entry, _below(_LOCK, candidate.entry.user)
        self._path, self._candidate, self._entry, self._key = path, candidate, entry, b""
        self.id = entry.version_id
        self.modified_ns = entry.modified_ns
        self.is_delete_marker = entry.is_marker
        self.data_shards, self.parity_shards = entry.data_shards, entry.parity_shards
        self.headers = {k: v for k, v in entry.user.items() if not k.startswith(_NOT_HEADERS)}
        self.metadata = _below(_METADATA, entry.user)
        self.tags = dict(parse_qsl(entry.user.get(_TAGS, ""), keep_blank_values=True))
        self.lock = Lock(
            *(lock.get(name, "") for name in ("mode", "retain-until-date", "legal-hold"))
        )
        self.etag = ""
        self.parts: tuple[Part, ...] = ()
        self.checksum: checksums.Checksum | None = None
        self.checksum_problem: Unreadable | None = None
        self.encryption: Encryption | None = None
        self.problem = candidate.problem
        try:
            if not entry.is_marker:
                with decoding("Its metadata"):
                    self._describe(master)
                self._check(check_shards)
        except Unreadable as problem:
            self.problem = self.problem or problem

    @property
    def size_bytes(self) -> int:
        return sum(part.size_bytes for part in self.parts)

    @property
    def stored_bytes(self) -> int:
        """After compression and encryption, and before erasure coding."""
        return self._entry.stored_bytes

    @property
    def spare_shards(self) -> int:
        """How many more of the drives that record it could be lost."""
        return len({copy.shard for copy in self._candidate.copies}) - self.data_shards

    @property
    def is_multipart(self) -> bool:
        return "-" in self.etag

    def read(self, start: int = 0, end: int | None = None) -> Generator[bytes, None, None]:
        """The bytes from `start` up to `end`, in verified chunks of at most one block.

        Blocks, and may raise `Unreadable` at any chunk. Close it if it is not read to its end.
        """
        if self.problem:
            raise Unreadable(self.problem.reason, str(self.problem))
        end = self.size_bytes if end is None else end
        if self.is_delete_marker or not 0 <= start <= end <= self.size_bytes:
            raise ValueError(f"Version {self.id} has no bytes from {start} to {end}.")
        for position, part in enumerate(self.parts):
            if (first := max(start, 0)) < (stop := min(end, part.size_bytes)):
                yield from self._read_part(position, first, stop)
            start, end = start - part.size_bytes, end - part.size_bytes

    def count_damaged_shards(self) -> int:
        """Reads all shards, which needs no key. Raises `Unreadable` if too few are intact."""
        if self.problem and self.problem.reason is not Reason.KEY_MISSING:
            raise Unreadable(self.problem.reason, str(self.problem))
        count = 0
        for position in range(len(self.parts)):
            with closing(PartShards(self._path, self._candidate, position)) as shards:
                count += shards.count_damaged()
        return count

    def _read_part(self, position: int, start: int, end: int) -> Iterator[bytes]:
        entry = self._entry
        with closing(PartShards(self._path, self._candidate, position)) as shards:
            source: RangeReader = shards.read
            size = shards.size_bytes
            if key := self._key:
                if "encrypted-multipart" in entry.system:
                    key = encryption.derive(key, entry.numbers[position].to_bytes(4, "little"))
                source = partial(encryption.read, source, size, key)
                size = encryption.plain_size(size)
            if "compression" in entry.system:
                indexes = entry.indexes or ()
                index = indexes[position] if start and position < len(indexes) else None
                source = partial(s2.read, source, size, self._unseal(b"compression-index", index))
            yield from source(start, end)

    def _describe(self, master: MasterKey | None) -> None:
        entry, sse = self._entry, _below("server-side-encryption-", self._entry.system)
        sizes = self._part_sizes(is_encrypted=bool(sse))
        self.parts = tuple(Part(*pair) for pair in zip(entry.numbers, sizes, strict=True))
        if "sealed-key" in sse:
            self.encryption = Encryption("SSE-C", "", "")
            raise Unreadable(Reason.SSE_C, "It is encrypted with a key that only its client has.")
        etag = entry.user.get("etag", "")
        if sse:
            is_kms = "kms-sealed-key" in sse
            name, context = sse["s3-kms-key-id"].decode(), sse.get("context", b"").decode()
            self.encryption = Encryption("aws:kms" if is_kms else "AES256", name, context)
            self._key = encryption.object_key(master, sse, *split_path(self._path))
            if len(self._key) != 32:
                raise ValueError("the object's key has the wrong size")
            if len(etag) > 32 and "-" not in etag:
                etag = (
                    etag[-32:] if is_kms else self._unseal(b"SSE-etag", bytes.fromhex(etag)).hex()
                )
        self.etag = etag
        if stored := entry.system.get("crc"):
            try:
                with decoding("Its checksum"):
                    self.checksum = checksums.parse(self._unseal(b"object-checksum", stored))
            except Unreadable as problem:
                self.checksum_problem = problem

    def _part_sizes(self, is_encrypted: bool) -> tuple[int, ...]:
        entry, sizes = self._entry, self._entry.stored_sizes
        if sum(sizes) != entry.stored_bytes:
            raise ValueError("the parts do not add up to the stored size")
        if "compression" not in entry.system:
            return tuple(map(encryption.plain_size, sizes)) if is_encrypted else sizes
        if entry.system["compression"] != b"klauspost/compress/s2":
            raise Unreadable(Reason.UNKNOWN_FORMAT, "It is compressed with an unknown algorithm.")
        total = int(entry.system.get("actual-size") or sum(entry.plain_sizes or (-1,)))
        sizes = (total,) if len(sizes) == 1 else entry.plain_sizes or ()
        if min(sizes) < 0 or sum(sizes) != total:
            raise ValueError("the parts do not add up to the size")
        return sizes

    def _check(self, check_shards: bool) -> None:
        if self._entry.system.get("transition-status") == b"complete":
            tier = self._entry.system.get("transition-tier", b"").decode(errors="replace")
            raise Unreadable(Reason.TIERED, f"Its bytes are in the remote tier {tier}.")
        if check_shards:
            for position in range(len(self.parts)):
                PartShards(self._path, self._candidate, position).check()

    def _unseal(self, purpose: bytes, value: bytes | None) -> bytes:
        return encryption.unseal(self._key, purpose, value) if self._key and value else value or b""


def _below(prefix: str, fields: Mapping[str, _Value]) -> dict[str, _Value]:
    return {name[len(prefix) :]: value for name, value in fields.items() if name.startswith(prefix)}
