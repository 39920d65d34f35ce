"""The files of a table, through the ordinary services."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import orjson

from objects.access.requester import Requester
from objects.services.listings import listing
from objects.services.versions import delete, read, write
from objects.store import Store
from objects.values.draft import Conditions, Draft
from objstore_core.base.errors import InvalidRequest, NoSuchKey, StoreError
from objstore_core.base.io import transfers
from objstore_core.base.io.streams import SMALL, Whole
from objstore_features.iceberg.state import gunzip
from objstore_features.iceberg.storage import gather

log = logging.getLogger(__name__)

Json = dict[str, Any]

MAX_METADATA_BYTES = 32 << 20
# The file, its parsed form and the response, as a multiple of its size.
_MEMORY_FACTOR = 8
_TOO_LARGE = f"Metadata has at most {MAX_METADATA_BYTES >> 20} MiB. Expire older snapshots."


@dataclass(frozen=True)
class Files:
    store: Store
    who: Requester
    bucket: str

    async def find(self, key: str) -> read.Readable:
        """A missing file is no 404, which clients would take for a missing table."""
        try:
            return await read.find(self.store, self.who, self.bucket, key, assembles=False)
        except NoSuchKey:
            raise InvalidRequest(f"The file {key} does not exist.") from None

    async def read_metadata(self, key: str) -> Json:
        """A metadata file, which may be compressed."""
        readable = await self.find(key)
        if readable.version.size > MAX_METADATA_BYTES:
            raise InvalidRequest(_TOO_LARGE)
        if readable.version.size > SMALL:
            await transfers.admit(_MEMORY_FACTOR * readable.version.size)
        content = await gather(await readable.open(self.store))
        try:
            is_compressed = content.startswith(b"\x1f\x8b")
            found = orjson.loads(gunzip(content, MAX_METADATA_BYTES) if is_compressed else content)
        except ValueError:
            found = None
        if not (isinstance(found, dict) and isinstance(found.get("location"), str)):
            raise InvalidRequest(f"The file {key} is not Iceberg metadata.")
        return found

    async def read_earlier_metadata(self, key: str) -> Json | None:
        """None if it is gone, archived or out of reach. A failure that may pass is raised."""
        try:
            return await self.read_metadata(key)
        except StoreError as error:
            if error.public.status >= 500:
                raise
            return None

    async def write_metadata(self, key: str, metadata: Json) -> None:
        if len(content := orjson.dumps(metadata)) > MAX_METADATA_BYTES:
            raise InvalidRequest(_TOO_LARGE)
        draft = Draft(
            headers={"content-type": "application/json"}, conditions=Conditions(if_none_match="*")
        )
        await write.put(self.store, self.who, self.bucket, key, Whole(content), draft)

    async def keys(self, prefix: str, after: str = "") -> list[str]:
        """One page of them."""
        page = await listing.list_objects(
            self.store, self.who, self.bucket, prefix=prefix, after=after
        )
        return [row[0] for row in page.entries]

    async def delete(self, keys: Sequence[str]) -> None:
        entries = [delete.Entry(key=key) for key in keys]
        for outcome in await delete.delete_many(self.store, self.who, self.bucket, entries):
            if isinstance(outcome, StoreError):
                raise outcome

    async def discard(self, keys: Sequence[str]) -> None:
        """Delete unused files. A failure must not change how a commit is answered."""
        try:
            await self.delete(keys)
        except StoreError as error:
            log.info("Unused Iceberg metadata was kept", extra={"why": error.message})
