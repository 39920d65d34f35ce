"""The method `Md5.blocks`."""

from collections.abc import Sequence

from objstore_core.base.hashing.md5 import Md5


def blocks(self: Md5, pieces: Sequence[bytes], *, is_last: bool) -> bytes:
    """Return the next input of the hash, with MD5's padding if the body ends here.

    An incomplete last block is returned too, and the next result starts with it again.
    """
    runs = self.runs(pieces)
    if is_last:
        runs += self.ending("<Q")
        self._rest = b""
    return b"".join(piece[start:end] for piece, start, end in runs) + self._rest
