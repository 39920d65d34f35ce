"""A folder that is open for listing."""

from __future__ import annotations

from objects.services.files import entries
from objects.services.files.entries import Entry
from objstore_api.sftp.client import Client
from objstore_api.sftp.paths import Place
from objstore_core.base.errors import InvalidRequest

# So many of the longest names fit into a packet that OpenSSH accepts.
_NAMES_PER_REPLY = 100


class Folder:
    entry = Entry()

    def __init__(self, client: Client, place: Place) -> None:
        self.place, self._client = place, client
        self._unread: list[Entry] = []
        self._after: str | None = ""

    @classmethod
    async def open(cls, client: Client, place: Place) -> Folder:
        """The root of a confined key exists even while it is empty."""
        folder = cls(client, place)
        await folder._fill()
        is_known = folder._unread or place.is_root
        if not is_known and not (await client.call(entries.stat, place)).is_folder:
            raise InvalidRequest("This is a file, and not a folder.")
        return folder

    async def read(self) -> list[Entry]:
        """The next names; none at the end."""
        await self._fill()
        taken, self._unread = self._unread[:_NAMES_PER_REPLY], self._unread[_NAMES_PER_REPLY:]
        return taken

    async def close(self) -> None:
        self._unread = []

    async def _fill(self) -> None:
        service = entries.list_folder if self.place.bucket else entries.list_buckets
        while not self._unread and self._after is not None:
            page = await self._client.call(service, self.place, after=self._after)
            self._unread, self._after = page.entries, page.next
