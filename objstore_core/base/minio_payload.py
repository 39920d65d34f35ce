"""The encrypted payloads of MinIO's admin API. The password is the caller's secret key.

A payload is a 32-byte salt, one byte that names the algorithms, an 8-byte nonce, and the plaintext
in sealed fragments of 16 KiB. Fragments are numbered and the last one is marked, so reordering and
truncation are detected.

Deriving a key takes 64 MiB. A server calls `decrypt_async` and `encrypt_async`, and only for a
caller that it has authenticated and authorized.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

from objstore_core.base.errors import InvalidArgument, SlowDown

ARGON2_AES_GCM, ARGON2_CHACHA20, PBKDF2_AES_GCM = 0, 1, 2
MAX_WAITING = 32

_SALT_BYTES, _NONCE_BYTES, _TAG_BYTES = 32, 8, 16
_HEADER_BYTES = _SALT_BYTES + 1 + _NONCE_BYTES
_FRAGMENT_BYTES = 16 << 10

# One thread, so that a process derives one key at a time.
_thread = ThreadPoolExecutor(1, "minio-payload")
_places = threading.BoundedSemaphore(MAX_WAITING)


def encrypt(plaintext: bytes, password: str, algorithm: int = ARGON2_AES_GCM) -> bytes:
    """A payload that mc and minio-py can read. Blocks."""
    salt, nonce = os.urandom(_SALT_BYTES), os.urandom(_NONCE_BYTES)
    cipher = _cipher(algorithm, password, salt)
    fragments = _fragments(cipher, nonce, plaintext, _FRAGMENT_BYTES)
    return salt + bytes([algorithm]) + nonce + b"".join(cipher.encrypt(*one) for one in fragments)


def decrypt(payload: bytes, password: str) -> bytes:
    """The plaintext. `InvalidArgument` if the payload is damaged or the password wrong. Blocks."""
    if len(payload) < _HEADER_BYTES + _TAG_BYTES:
        raise InvalidArgument("The encrypted payload is too short.")
    cipher = _cipher(payload[_SALT_BYTES], password, payload[:_SALT_BYTES])
    nonce, sealed = payload[_SALT_BYTES + 1 : _HEADER_BYTES], payload[_HEADER_BYTES:]
    return _open(cipher, nonce, sealed)


def open_inspection(answer: bytes) -> bytes:
    """The archive in the answer to `inspect-data`: the byte 1, a key, and the sealed fragments."""
    if not answer.startswith(b"\x01") or len(answer) < 33 + _TAG_BYTES:
        raise InvalidArgument("The answer does not begin with its key.")
    return _open(AESGCM(answer[1:33]), bytes(_NONCE_BYTES), answer[33:])


def _open(cipher: AESGCM | ChaCha20Poly1305, nonce: bytes, sealed: bytes) -> bytes:
    fragments = _fragments(cipher, nonce, sealed, _FRAGMENT_BYTES + _TAG_BYTES)
    try:
        return b"".join(cipher.decrypt(*one) for one in fragments)
    except InvalidTag:
        raise InvalidArgument("The payload is damaged, or encrypted with another secret.") from None


async def encrypt_async(plaintext: bytes, password: str) -> bytes:
    """`encrypt` off the event loop. `SlowDown` if `MAX_WAITING` calls are under way."""
    return await _queued(encrypt, plaintext, password)


async def decrypt_async(payload: bytes, password: str) -> bytes:
    """`decrypt` off the event loop. `SlowDown` if `MAX_WAITING` calls are under way."""
    return await _queued(decrypt, payload, password)


async def _queued(work: Callable[[bytes, str], bytes], data: bytes, password: str) -> bytes:
    if not _places.acquire(blocking=False):
        raise SlowDown("Too many encrypted admin requests are waiting.")
    future = _thread.submit(work, data, password)
    future.add_done_callback(lambda _: _places.release())
    return await asyncio.wrap_future(future)


def _cipher(algorithm: int, password: str, salt: bytes) -> AESGCM | ChaCha20Poly1305:
    if algorithm == PBKDF2_AES_GCM:
        return AESGCM(hashlib.pbkdf2_hmac("sha256", password.encode(), salt, 8192, 32))
    if algorithm not in (ARGON2_AES_GCM, ARGON2_CHACHA20):
        raise InvalidArgument(f"The payload names the unknown algorithm {algorithm}.")
    argon2 = Argon2id(salt=salt, length=32, iterations=1, lanes=4, memory_cost=64 << 10)
    key = argon2.derive(password.encode())
    return AESGCM(key) if algorithm == ARGON2_AES_GCM else ChaCha20Poly1305(key)


def _fragments(
    cipher: AESGCM | ChaCha20Poly1305, nonce: bytes, data: bytes, size_bytes: int
) -> Iterator[tuple[bytes, bytes, bytes]]:
    """The nonce, content and associated data of each fragment. Empty data has one fragment."""
    stream_tag = cipher.encrypt(nonce + bytes(4), b"", None)
    starts = range(0, len(data) or 1, size_bytes)
    for number, start in enumerate(starts, start=1):
        flag = b"\x80" if number == len(starts) else b"\x00"
        content = data[start : start + size_bytes]
        yield nonce + number.to_bytes(4, "little"), content, flag + stream_tag
