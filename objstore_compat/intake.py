"""The memory accounting of `objects.ingest.intake` in earlier releases."""


class Budget:
    """A number of bytes to take from."""

    def __init__(self, size_bytes: int) -> None:
        self._left = size_bytes

    def take(self, size: int) -> bool:
        """False, with nothing taken, if that much is not left."""
        if size > self._left:
            return False
        self._left -= size
        return True

    def give_back(self, size: int) -> None:
        """Undo a `take`."""
        self._left += size


def give_back(self: object, size: int) -> None:
    """Nothing is left to do, because `Taken.close` returns an upload's memory."""
