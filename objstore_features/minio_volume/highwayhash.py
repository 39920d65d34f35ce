"""HighwayHash-256 under the fixed key with which MinIO protects each cell of a shard."""

import struct
from collections.abc import Sequence
from operator import itemgetter

from objstore_core.base import native

KEY = bytes.fromhex("4be734fa8e238acd263e83e6bb968552040f935da39f441497e09d1322de36a0")
DIGEST_BYTES = 32

_MUL0 = (0xDBE6D5D5FE4CCE2F, 0xA4093822299F31D0, 0x13198A2E03707344, 0x243F6A8885A308D3)
_MUL1 = (0x3BD39E10CB0EF593, 0xC0ACF169B5F18A8C, 0xBE5466CF34E90C6C, 0x452821E638D01377)
_ZIPPER = (3, 12, 2, 5, 14, 1, 15, 0, 11, 4, 10, 13, 9, 6, 8, 7)
_zip = itemgetter(*_ZIPPER, *(16 + index for index in _ZIPPER))
_PACKET = struct.Struct("<4Q")
_WORD, _HALF = (1 << 64) - 1, (1 << 32) - 1


def digest(content: bytes) -> bytes:
    """The hash, from the C extension if that has it."""
    if native.extension is not None and hasattr(native.extension, "highway_hash"):
        return native.extension.highway_hash(KEY, content, native.extension.VECTORS)
    return reference(KEY, content)


def reference(key: bytes, content: bytes) -> bytes:
    """The same in Python, at a few megabytes a second."""
    state = _State(_PACKET.unpack(key))
    whole = len(content) - len(content) % _PACKET.size
    for packet in _PACKET.iter_unpack(content[:whole]):
        state.update(packet)
    if tail := content[whole:]:
        state.update_tail(tail)
    return state.finish()


def _swap_halves(word: int) -> int:
    return (word & _HALF) << 32 | word >> 32


class _State:
    def __init__(self, key: Sequence[int]) -> None:
        self.mul0, self.mul1 = list(_MUL0), list(_MUL1)
        self.v0 = [_MUL0[i] ^ key[i] for i in range(4)]
        self.v1 = [_MUL1[i] ^ _swap_halves(key[i]) for i in range(4)]

    def update(self, packet: Sequence[int]) -> None:
        v0, v1, mul0, mul1 = self.v0, self.v1, self.mul0, self.mul1
        for i, word in enumerate(packet):
            v1[i] = (v1[i] + mul0[i] + word) & _WORD
            mul0[i] ^= (v1[i] & _HALF) * (v0[i] >> 32)
            v0[i] = (v0[i] + mul1[i]) & _WORD
            mul1[i] ^= (v0[i] & _HALF) * (v1[i] >> 32)
        for target, source in ((v0, v1), (v1, v0)):
            for i, word in enumerate(_PACKET.unpack(bytes(_zip(_PACKET.pack(*source))))):
                target[i] = (target[i] + word) & _WORD

    def update_tail(self, tail: bytes) -> None:
        size, odd = len(tail), len(tail) % 4
        self.v0 = [(word + (size << 32 | size)) & _WORD for word in self.v0]
        halves = struct.unpack("<8I", _PACKET.pack(*self.v1))
        rotated = [(half << size | half >> (32 - size)) & _HALF for half in halves]
        self.v1 = list(_PACKET.unpack(struct.pack("<8I", *rotated)))
        packet = bytearray(tail[: size - odd].ljust(_PACKET.size, b"\0"))
        if size >= 16:
            packet[28:] = tail[-4:]
        elif odd:
            packet[16:19] = tail[-odd], tail[odd // 2 - odd], tail[-1]
        self.update(_PACKET.unpack(packet))

    def finish(self) -> bytes:
        for _ in range(10):
            self.update([_swap_halves(self.v0[i ^ 2]) for i in range(4)])
        lows = [(self.v0[i] + self.mul0[i]) & _WORD for i in range(4)]
        highs = [(self.v1[i] + self.mul1[i]) & _WORD for i in range(4)]
        result = b""
        for i in (0, 2):
            low, high = lows[i] | lows[i + 1] << 64, (highs[i] | highs[i + 1] << 64) % (1 << 126)
            result += (low ^ high << 1 ^ high << 2).to_bytes(16, "little")
        return result
