"""The checksum that a client sent: flags, a digest, and for an upload the digests of its parts."""

from base64 import b64encode
from dataclasses import dataclass

from objstore_features.minio_volume.errors import Reason, Unreadable
from objstore_features.minio_volume.streams import Stream

_ALGORITHMS = {
    2: ("SHA256", 32),
    4: ("SHA1", 20),
    8: ("CRC32", 4),
    16: ("CRC32C", 4),
    256: ("CRC64NVME", 8),
}
_TRAILING, _MULTIPART, _HAS_PARTS, _FULL_OBJECT = 1, 64, 128, 512


@dataclass(frozen=True, slots=True)
class Checksum:
    """Values are as in S3's headers: Base64, followed by the number of parts if composite."""

    algorithm: str
    value: str
    is_composite: bool
    parts: tuple[str, ...]


def parse(stored: bytes) -> Checksum | None:
    """None if there is no digest, and `ValueError` if it is cut short."""
    if not stored:
        return None
    stream = Stream([stored])
    flags = stream.varint()
    known = _ALGORITHMS.get(flags & ~(_TRAILING | _MULTIPART | _HAS_PARTS | _FULL_OBJECT))
    if known is None:
        raise Unreadable(Reason.UNKNOWN_FORMAT, f"Its checksum has the unknown type {flags}.")
    if not (digests := stream.rest()):
        return None
    stream, (algorithm, size) = Stream([digests]), known
    value = b64encode(stream.take(size)).decode()
    count = stream.varint() if flags & _MULTIPART else 0
    parts = [
        b64encode(stream.take(size)).decode() for _ in range(count if flags & _HAS_PARTS else 0)
    ]
    is_composite = bool(count) and not flags & _FULL_OBJECT and algorithm != "CRC64NVME"
    return Checksum(
        algorithm, f"{value}-{count}" if is_composite else value, is_composite, (*parts,)
    )
