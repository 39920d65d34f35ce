"""A short linear signature of a shard (docs/formats/node-protocol.md).

The signature and the erasure code are both linear over GF(2^8). The signatures of a segment's
shards therefore form a codeword themselves, so parity can be checked without transferring shards.
"""

from storage_nodes.erasure.coding import coder

_FOLD = 16
_STATE_BYTES = 64 << 10


class Signature:
    """Takes a payload in pieces of 1 MiB; only the last may be shorter."""

    def __init__(self) -> None:
        self._state = bytes(_STATE_BYTES)

    def update(self, piece: bytes) -> None:
        self._state = _fold(self._state, piece.ljust(_FOLD * _STATE_BYTES, b"\0"))

    def digest(self) -> bytes:
        """256 bytes."""
        return _fold(bytes(256), _fold(bytes(4096), self._state))


def _fold(state: bytes, content: bytes) -> bytes:
    size, view = len(state), memoryview(content)
    assert len(view) == _FOLD * size
    folded = bytearray(size)
    cells = [view[at : at + size] for at in range(0, len(view), size)]
    coder(_FOLD + 1, 1).encode([state, *cells], [folded])
    return bytes(folded)
