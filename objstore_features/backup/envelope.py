"""The compressed and encrypted form of every backup file (docs/formats/backup.md)."""

from __future__ import annotations

import os
import struct
import zlib
from hashlib import sha256

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from objstore_core.base import crypto
from objstore_core.base.config import config
from objstore_core.base.errors import BackupDamaged, BackupError, BadFormat
from objstore_core.base.io import strict_paths

# Larger streams are split, so that no file has to be streamed.
MAX_CONTENT_BYTES = 8 << 20
MAX_FILE_BYTES = MAX_CONTENT_BYTES + (64 << 10)

_MAGIC = b"OBJSBAK1"
_HEADER = struct.Struct(">8sH")
_CHECKSUM_BYTES = 32
_PURPOSE = "backup"
# Each data key encrypts one message.
_NONCE = bytes(12)


def part_bytes() -> int:
    """Where streams are split. Sealing or opening a part copies it repeatedly."""
    return min(MAX_CONTENT_BYTES, config().memory.limit // 256)


def seal(name: str, content: bytes) -> bytes:
    """The file that holds `content`. It opens only under the same name."""
    assert len(content) <= MAX_CONTENT_BYTES
    _require_master_key()
    data_key = os.urandom(crypto.KEY_BYTES)
    wrapped = crypto.seal(data_key, _PURPOSE)
    header = _HEADER.pack(_MAGIC, len(wrapped)) + wrapped
    body = AESGCM(data_key).encrypt(_NONCE, zlib.compress(content, 1), header + name.encode())
    return header + body + _checksum(name, header + body)


def is_intact(name: str, file: bytes) -> bool:
    """Whether the file is undamaged and belongs under this name. It needs no key."""
    return file[-_CHECKSUM_BYTES:] == _checksum(name, file[:-_CHECKSUM_BYTES])


def unseal(name: str, file: bytes) -> bytes:
    """The content. Raises `BackupDamaged`, or `BackupError` if the master key is another."""
    if len(file) < _HEADER.size + _CHECKSUM_BYTES or not is_intact(name, file):
        raise BackupDamaged(f"The backup file {name} does not match its checksum.")
    magic, wrapped_bytes = _HEADER.unpack_from(file)
    if magic != _MAGIC:
        raise BackupError(f"The backup file {name} was written by a later release.")
    _require_master_key()
    header = file[: _HEADER.size + wrapped_bytes]
    try:
        data_key = crypto.open_sealed(header[_HEADER.size :], _PURPOSE)
    except BadFormat:
        raise BackupError(
            f"The backup file {name} was encrypted under another master key than"
            f" {config().crypto.master_key_file}. Import the newest export of the keys."
        ) from None
    body = file[len(header) : -_CHECKSUM_BYTES]
    try:
        return zlib.decompress(AESGCM(data_key).decrypt(_NONCE, body, header + name.encode()))
    except InvalidTag:
        raise BackupDamaged(f"The backup file {name} failed authentication.") from None


def _checksum(name: str, data: bytes) -> bytes:
    digest = sha256(name.encode() + b"\0")
    digest.update(data)
    return digest.digest()


def _require_master_key() -> None:
    """`crypto` would generate a new key, which opens nothing."""
    path = config().crypto.master_key_file
    if not strict_paths.exists(path):
        raise BackupError(f"Backups are encrypted with the master key, and {path} is missing.")
