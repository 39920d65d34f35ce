"""Takes values of known size from a stream of chunks."""

from collections.abc import Callable, Iterable, Iterator

# One layer of a part: gives the bytes from a start up to an end, in chunks.
RangeReader = Callable[[int, int], Iterator[bytes]]


class Stream:
    """Every method raises `ValueError` if the chunks end too early."""

    def __init__(self, chunks: Iterable[bytes]) -> None:
        self._chunks = iter(chunks)
        self._rest = memoryview(b"")

    def take(self, size_bytes: int) -> bytes:
        pieces = []
        while size_bytes > len(self._rest):
            pieces.append(self._rest)
            size_bytes -= len(self._rest)
            if (chunk := next(self._chunks, None)) is None:
                raise ValueError("it ends too early")
            self._rest = memoryview(chunk)
        pieces.append(self._rest[:size_bytes])
        self._rest = self._rest[size_bytes:]
        return b"".join(pieces)

    def rest(self) -> bytes:
        return b"".join([self.take(len(self._rest)), *self._chunks])

    def little_endian(self, size_bytes: int) -> int:
        return int.from_bytes(self.take(size_bytes), "little")

    def varint(self) -> int:
        number = 0
        for shift in range(0, 70, 7):
            (byte,) = self.take(1)
            number |= (byte & 127) << shift
            if byte < 128:
                return number
        raise ValueError("a number is too long")

    def signed_varint(self) -> int:
        number = self.varint()
        return ~(number >> 1) if number & 1 else number >> 1
