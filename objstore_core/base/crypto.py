"""Sealing small secrets with AES-256-GCM under the master key.

The master key is a file outside the database: losing it loses every access key's secret, copying
the database alone gives none away. The file keeps every generation of the key, so a value opens
however many rotations ago it was sealed.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from objstore_core.base import clock, key_files
from objstore_core.base.config import config
from objstore_core.base.errors import BadFormat
from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import create_durably
from objstore_core.base.key_files import KeyFile, Kind, WatchedKeyFile

_VERSION = b"\x01"
_NONCE = 12
_TAG = 16
KEY_BYTES = key_files.KEY_BYTES


def seal(secret: bytes, purpose: str) -> bytes:
    """`secret` encrypted; only `open_sealed` with the same purpose gives it back."""
    nonce, cipher = os.urandom(_NONCE), _cipher(_watched().reload().current)
    return _VERSION + nonce + cipher.encrypt(nonce, secret, purpose.encode())


def open_sealed(sealed: bytes, purpose: str) -> bytes:
    """The secret; `BadFormat` when it was altered, or sealed otherwise than this."""
    if sealed[:1] != _VERSION:
        raise BadFormat("The encrypted value has an unknown version.")
    watched = _watched()
    # Another process may have seen a new key first.
    for keys in (watched.get, watched.reload):
        secret = _decrypt(sealed, purpose, (one.secret for one in reversed(keys().generations)))
        if secret is not None:
            return secret
    raise BadFormat("The value cannot be decrypted with this master key.")


def open_with(keys: KeyFile, sealed: bytes, purpose: str) -> bytes | None:
    """The secret, if it was sealed under one of these keys."""
    return _decrypt(sealed, purpose, (one.secret for one in keys.generations))


def is_current(sealed: bytes, purpose: str) -> bool:
    """Whether the value was sealed with the generation that `seal` uses."""
    return _decrypt(sealed, purpose, [_watched().reload().current]) is not None


def master_keys() -> KeyFile:
    """All generations of the master key; ConfigurationError if there is none."""
    return _watch(config().crypto.master_key_file).get()


def key_file(path: Path) -> bytes:
    """The current key of a master key file; made on first use, readable by its owner only.

    The file appears whole or not at all, and is on stable storage before the key is used.
    """
    if not strict_paths.exists(path):
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        create_durably(path, os.urandom(KEY_BYTES).hex() + "\n")
    return key_files.read(Kind.MASTER, path).current


def _decrypt(sealed: bytes, purpose: str, keys: Iterable[bytes]) -> bytes | None:
    nonce, body = sealed[1 : 1 + _NONCE], sealed[1 + _NONCE :]
    if len(body) >= _TAG:
        for key in keys:
            with suppress(InvalidTag):
                return _cipher(key).decrypt(nonce, body, purpose.encode())
    return None


def _watched() -> WatchedKeyFile:
    return _create_and_watch(config().crypto.master_key_file)


@lru_cache(maxsize=8)
def _create_and_watch(path: Path) -> WatchedKeyFile:
    key_file(path)
    return _watch(path)


@lru_cache(maxsize=8)
def _watch(path: Path) -> WatchedKeyFile:
    return WatchedKeyFile(Kind.MASTER, path, key_files.read(Kind.MASTER, path))


@lru_cache(maxsize=64)
def _cipher(key: bytes) -> AESGCM:
    return AESGCM(key)


def recent_master_keys(lifetime_s: float) -> list[bytes]:
    """The keys whose signatures of that lifetime are accepted, newest first."""
    accepts_old, oldest = config().crypto.accept_old_signatures, clock.timestamp() - lifetime_s
    return [
        one.secret
        for one in reversed(master_keys().generations)
        if one.retired is None or (accepts_old and one.retired >= oldest)
    ]
