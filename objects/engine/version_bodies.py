"""A stored version as the body of another write."""

from __future__ import annotations

from objects.engine.reading import Reading, open_stored, open_version
from objects.metadata.found import Found
from objects.store import Store
from objstore_core.base.ranges import ByteRange


class Copied:
    """A range of a version's plaintext."""

    def __init__(
        self, store: Store, found: Found, start: int, stop: int, customer_key: bytes | None = None
    ) -> None:
        assert found.version is not None
        self._store, self._version, self._customer_key = store, found.version, customer_key
        self._range = ByteRange(start, stop)
        self._reading: Reading | None = None
        self.length: int | None = stop - start
        self.trailer: dict[str, str] = {}

    async def read(self) -> bytes:
        if self._reading is None:
            self._reading = await self._open()
        return bytes(await self._reading.next())

    async def aclose(self) -> None:
        """Stop reading, however much was taken."""
        if self._reading is not None:
            await self._reading.close()

    async def _open(self) -> Reading:
        return await open_version(self._store, self._version, self._range, self._customer_key)


class StoredBytes(Copied):
    """All of a version as it is stored, which takes no key."""

    def __init__(self, store: Store, found: Found) -> None:
        assert found.version is not None
        super().__init__(store, found, 0, found.version.stored_size)

    async def _open(self) -> Reading:
        return await open_stored(self._store, self._version, self._range)
