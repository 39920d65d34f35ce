"""Opens what MinIO encrypts under `MINIO_KMS_SECRET_KEY`: data keys, objects and configuration."""

import hmac
import json
import struct
from base64 import b64decode
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305

from objstore_features.minio_volume.errors import Reason, Unreadable, decoding
from objstore_features.minio_volume.streams import RangeReader, Stream

_CIPHERS = (AESGCM, ChaCha20Poly1305)
_SEAL_ALGORITHM = b"DAREv2-HMAC-SHA256"
_PAYLOAD_BYTES, _OVERHEAD_BYTES = 64 << 10, 32
_PACKAGE_BYTES = _PAYLOAD_BYTES + _OVERHEAD_BYTES
_FRAGMENT_BYTES = (16 << 10) + 16
_ESCAPES = {code: f"\\u{code:04x}" for code in (*range(32), *map(ord, "<>&\u2028\u2029"))} | {
    ord(character): json.dumps(character)[1:-1] for character in '"\\\n\r\t'
}


@dataclass(frozen=True, slots=True)
class MasterKey:
    name: str
    secret: bytes = field(repr=False)


class _SealedKey(msgspec.Struct):
    iv: bytes
    nonce: bytes
    ciphertext: bytes = msgspec.field(name="bytes")
    id: str = ""


class _ConfigHeader(msgspec.Struct):
    keyid: str
    kmskey: bytes
    algorithm: str
    nonce: bytes


def derive(key: bytes, purpose: bytes) -> bytes:
    """The key for one purpose."""
    return hmac.digest(key, purpose, "sha256")


def object_key(master: MasterKey | None, sse: Mapping[str, bytes], bucket: str, key: str) -> bytes:
    """Unwraps the key of an SSE-S3 or SSE-KMS version. `sse` has its fields without a prefix."""
    if sse["seal-algorithm"] != _SEAL_ALGORITHM:
        raise Unreadable(Reason.UNKNOWN_FORMAT, "Its key is wrapped with an unknown algorithm.")
    path = f"{bucket}/{key}".removesuffix("/")
    context = {bucket: path}
    kind = "kms" if "kms-sealed-key" in sse else "s3"
    if kind == "kms" and sse.get("context"):
        context |= msgspec.json.decode(b64decode(sse["context"]), type=dict[str, str])
    name, sealed = sse["s3-kms-key-id"].decode(), b64decode(sse["s3-kms-sealed-key"])
    data_key = _data_key(master, name, sealed, context)
    purpose = (
        b64decode(sse["iv"]) + f"SSE-{kind.upper()}".encode() + _SEAL_ALGORITHM + path.encode()
    )
    return unseal(data_key, purpose, b64decode(sse[f"{kind}-sealed-key"]))


def plain_size(sealed_bytes: int) -> int:
    """The size of a DARE stream's content."""
    packages, rest = divmod(sealed_bytes, _PACKAGE_BYTES)
    if 0 < rest <= _OVERHEAD_BYTES:
        raise Unreadable(Reason.DAMAGED, f"No encrypted data has a size of {sealed_bytes} bytes.")
    return packages * _PAYLOAD_BYTES + max(rest - _OVERHEAD_BYTES, 0)


def unseal(key: bytes, purpose: bytes, sealed: bytes) -> bytes:
    """The content of a small DARE stream."""
    key, size = derive(key, purpose), len(sealed)
    return b"".join(read(lambda start, end: iter([sealed]), size, key, 0, plain_size(size)))


def read(
    source: RangeReader, source_bytes: int, key: bytes, start: int, end: int
) -> Iterator[bytes]:
    """Authenticated plain bytes of a DARE 2.0 stream."""
    first, stop = start // _PAYLOAD_BYTES, -(-end // _PAYLOAD_BYTES)
    stream = Stream(source(first * _PACKAGE_BYTES, min(stop * _PACKAGE_BYTES, source_bytes)))
    cipher = None
    with decoding("The encrypted data"):
        for number in range(first, stop):
            remaining = source_bytes - number * _PACKAGE_BYTES
            header = stream.take(16)
            if header[0] != 0x20 or bool(header[4] & 0x80) != (remaining <= _PACKAGE_BYTES):
                raise ValueError(f"package {number} has an unexpected header")
            cipher = cipher or _CIPHERS[header[1]](key)
            nonce = header[4:12] + struct.pack("<I", int.from_bytes(header[12:], "little") ^ number)
            sealed = stream.take(min(remaining, _PACKAGE_BYTES) - len(header))
            plain, position = cipher.decrypt(nonce, sealed, header[:4]), number * _PAYLOAD_BYTES
            yield plain[max(start - position, 0) : end - position]


def open_config(master: MasterKey | None, bucket: str, key: str, content: bytes) -> bytes:
    """The plain content of a configuration object, which need not be encrypted."""
    if (content[:1], content[5:7]) != (b"\x01", b'{"'):
        return content
    with decoding(key):
        stream = Stream([content[1:]])
        header = msgspec.json.decode(stream.take(stream.little_endian(4)), type=_ConfigHeader)
        data_key = _data_key(master, header.keyid, header.kmskey, {bucket: f"{bucket}/{key}"})
        cipher = (AESGCM if header.algorithm.startswith("AES") else ChaCha20Poly1305)(data_key)
        stream_tag = cipher.encrypt(header.nonce + bytes(4), b"", None)
        sealed, fragments = stream.rest(), []
        starts = range(0, len(sealed) or 1, _FRAGMENT_BYTES)
        for number, at in enumerate(starts, start=1):
            associated = (b"\x80" if number == len(starts) else b"\0") + stream_tag
            nonce = header.nonce + struct.pack("<I", number)
            fragments.append(cipher.decrypt(nonce, sealed[at : at + _FRAGMENT_BYTES], associated))
        return b"".join(fragments)


def _data_key(master: MasterKey | None, name: str, sealed: bytes, context: dict[str, str]) -> bytes:
    parsed = _parse_sealed_key(name, sealed)
    if master is None:
        raise Unreadable(
            Reason.KEY_MISSING,
            f"It is encrypted under the key {name}. Set MINIO_KMS_SECRET_KEY as it was for MinIO. "
            "If KES holds that key, import from a running MinIO instead.",
        )
    pairs = (
        f'"{k.translate(_ESCAPES)}":"{context[k].translate(_ESCAPES)}"' for k in sorted(context)
    )
    arguments = parsed.nonce, parsed.ciphertext, ("{" + ",".join(pairs) + "}").encode()
    with suppress(InvalidTag):
        return AESGCM(derive(master.secret, parsed.iv)).decrypt(*arguments)
    with suppress(InvalidTag):  # written on a processor without AES instructions
        return ChaCha20Poly1305(_hchacha20(master.secret, parsed.iv)).decrypt(*arguments)
    raise Unreadable(
        Reason.WRONG_KEY, f"MINIO_KMS_SECRET_KEY is not the key {name} that it is encrypted under."
    )


def _parse_sealed_key(name: str, sealed: bytes) -> _SealedKey:
    if len(sealed) == 76:
        return _SealedKey(ciphertext=sealed[:48], iv=sealed[48:64], nonce=sealed[64:])
    with suppress(msgspec.DecodeError):
        parsed = msgspec.json.decode(sealed, type=_SealedKey)
        if not parsed.id:  # MinIO itself writes none
            return parsed
    raise Unreadable(Reason.KES, f"KES or another key server holds the key {name}.")


def _hchacha20(key: bytes, iv: bytes) -> bytes:
    """The outer rows of a ChaCha20 block, without the final addition of its input."""
    block = Cipher(algorithms.ChaCha20(key, iv), None).encryptor().update(bytes(64))
    sums = struct.unpack("<8I", block[:16] + block[48:])
    inputs = struct.unpack("<8I", b"expand 32-byte k" + iv)
    return struct.pack("<8I", *((sums[i] - inputs[i]) & 0xFFFFFFFF for i in range(8)))
