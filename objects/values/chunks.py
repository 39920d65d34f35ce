"""Streams of authenticated chunks: their sizes, encrypting them, and decrypting a range. Pure."""

from __future__ import annotations

import hmac
import os
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from objstore_core.base.errors import DecryptionFailed, IncompleteBody
from objstore_core.base.io.malloc import unfilled

PIECE_BYTES = 65_536
SALT_BYTES = 16
OVERHEAD_BYTES = SALT_BYTES + 16
CHUNK_BYTES = PIECE_BYTES + OVERHEAD_BYTES
_FIRST_NONCE = bytes(12)

Buffer = bytes | bytearray | memoryview
# The part number and the plaintext length of each stream of an object.
Streams = Sequence[tuple[int, int]]


def stored_size(size: int) -> int:
    """The length of a stream's chunks."""
    return size + OVERHEAD_BYTES * -(-size // PIECE_BYTES)


def _cipher(data_key: bytes, salt: bytes, number: int, size: int) -> AESGCM:
    message = b"objstore stream 1" + salt + number.to_bytes(4) + size.to_bytes(8)
    return AESGCM(hmac.digest(data_key, message, "sha256"))


class Encryptor:
    """One attempt to write one stream of `size` bytes.

    With `salt` it writes only `part` of the stream, which starts at a chunk and ends with one.
    Every attempt at that part must then be fed the same plaintext, since the nonces repeat.
    """

    __slots__ = ("_cipher", "_index", "_left", "_pending", "_salt", "stored_size")

    def __init__(
        self,
        data_key: bytes,
        number: int,
        size: int,
        *,
        salt: bytes | None = None,
        part: range | None = None,
    ) -> None:
        part = range(size) if part is None else part
        self._salt = salt or os.urandom(SALT_BYTES)
        self._cipher = _cipher(data_key, self._salt, number, size)
        self.stored_size = stored_size(len(part))
        self._index = part.start // PIECE_BYTES
        self._left = len(part)
        self._pending = bytearray()

    def feed(self, plaintext: Buffer) -> bytes:
        """The chunks that are complete by now. The last byte completes the last chunk."""
        if len(self._pending) + len(plaintext) > self._left:
            raise IncompleteBody()
        chunks: list[bytes] = []
        view = memoryview(plaintext)
        while view:
            length = min(PIECE_BYTES, self._left)
            missing = length - len(self._pending)
            piece: Buffer = view[:missing]
            view = view[missing:]
            if len(piece) < length:
                self._pending += piece
                if len(self._pending) < length:
                    break
                piece, self._pending = self._pending, bytearray()
            chunks += (self._salt, self._cipher.encrypt(self._index.to_bytes(12), piece, None))
            self._index += 1
            self._left -= length
        return b"".join(chunks)


class SingleChunkDecryptor:
    """Decrypts an object of one chunk that a single PUT wrote, any number of times."""

    __slots__ = ("_cipher", "_data_key", "_salt", "_size")

    def __init__(self, data_key: bytes, size: int) -> None:
        self._data_key, self._size = data_key, size
        self._salt = b""
        self._cipher: AESGCM | None = None

    def decrypt(self, chunk: bytes) -> bytes:
        """The authenticated plaintext, or `DecryptionFailed`."""
        if len(chunk) != self._size + OVERHEAD_BYTES:
            raise DecryptionFailed()
        salt = chunk[:SALT_BYTES]
        if self._cipher is None or salt != self._salt:
            self._cipher, self._salt = _cipher(self._data_key, salt, 0, self._size), salt
        try:
            return self._cipher.decrypt(_FIRST_NONCE, chunk[SALT_BYTES:], None)
        except InvalidTag:
            raise DecryptionFailed() from None


class _Span(NamedTuple):
    """The chunks [first, stop) of a stream."""

    number: int
    size: int
    first: int
    stop: int


class Decryptor:
    """Turns the stored bytes [stored_start, stored_stop) into the plaintext [start, stop)."""

    def __init__(self, data_key: bytes, streams: Streams, start: int, stop: int) -> None:
        self._data_key = data_key
        self.stored_start = self.stored_stop = self._skip = 0
        self.left = stop - start
        spans: list[_Span] = []
        base = stored_base = 0
        for number, size in streams:
            if base >= stop:
                break
            low, high = max(start - base, 0), min(stop - base, size)
            if low < high:
                span = _Span(number, size, low // PIECE_BYTES, -(-high // PIECE_BYTES))
                if not spans:
                    self.stored_start = stored_base + span.first * CHUNK_BYTES
                    self._skip = low % PIECE_BYTES
                self.stored_stop = stored_base + min(span.stop * CHUNK_BYTES, stored_size(size))
                spans.append(span)
            base, stored_base = base + size, stored_base + stored_size(size)
        self._chunks = _chunks(spans)
        self._next = next(self._chunks, None)
        self._pending = bytearray()
        self._stream: tuple[_Span, AESGCM, bytes] | None = None

    def feed(self, stored: Buffer) -> memoryview:
        """The plaintext of the chunks that are complete by now, all of it authenticated."""
        view = memoryview(stored)
        output, filled = memoryview(unfilled(len(self._pending) + len(view))), 0
        while view and self._next is not None:
            span, index, length = self._next
            missing = length + OVERHEAD_BYTES - len(self._pending)
            chunk, view = view[:missing], view[missing:]
            if self._pending or len(chunk) < missing:
                self._pending += chunk
                if len(chunk) < missing:
                    break
                chunk, self._pending = memoryview(self._pending), bytearray()
            self._decrypt(span, index, chunk, output[filled : filled + length])
            filled += length
            self._next = next(self._chunks, None)
        plaintext = output[self._skip : filled][: self.left]
        if filled:
            self._skip = 0
        self.left -= len(plaintext)
        return plaintext

    def _decrypt(self, span: _Span, index: int, chunk: memoryview, output: memoryview) -> None:
        salt = bytes(chunk[:SALT_BYTES])
        if self._stream is None or self._stream[0] is not span:
            self._stream = (span, _cipher(self._data_key, salt, span.number, span.size), salt)
        if salt != self._stream[2]:
            raise DecryptionFailed()
        try:
            self._stream[1].decrypt_into(index.to_bytes(12), chunk[SALT_BYTES:], None, output)
        except InvalidTag:
            raise DecryptionFailed() from None


def _chunks(spans: list[_Span]) -> Iterator[tuple[_Span, int, int]]:
    """Each chunk's stream, index and plaintext length."""
    for span in spans:
        for index in range(span.first, span.stop):
            yield span, index, min(PIECE_BYTES, span.size - index * PIECE_BYTES)
