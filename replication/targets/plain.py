"""A bucket of any other S3 server, where the version that arrives last becomes the current one."""

from __future__ import annotations

import hashlib
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import suppress
from html import escape
from urllib.parse import quote, urlencode
from uuid import UUID

from core.db.pools import MISC
from core.errors import NoSuchKey
from core.io.streams import Body
from objects.store import Store
from replication import remotes
from replication.inventory import Entry
from replication.manifest import Manifest
from replication.models import Link, Remote
from replication.targets import plain_protection
from replication.targets.base import Refused, Unavailable
from replication.targets.http import HttpTarget, xml_value

PART_BYTES = 1 << 30

_ONE = "FROM replication_plain_replica WHERE link_id = %s AND identity = %s"
_REMEMBER = """
    INSERT INTO replication_plain_replica (id, link_id, identity, remote_id)
    VALUES (gen_random_uuid(), %s, %s, %s)
    ON CONFLICT (link_id, identity) DO UPDATE SET remote_id = excluded.remote_id
"""
# Of a key's versions, the newest that is either this one or already sent.
_NEWEST = """
    SELECT coalesce(source_id, id) FROM version v WHERE bucket_id = %s AND key = %s
       AND (coalesce(source_id, id) = %s OR EXISTS (SELECT FROM replication_plain_replica
            WHERE link_id = %s AND identity = coalesce(v.source_id, v.id)))
     ORDER BY rank LIMIT 1
"""


class PlainTarget(HttpTarget):
    keeps_identity = False

    def __init__(self, store: Store, link: Link, remote: Remote, bandwidth: float) -> None:
        super().__init__(remote, link.target_bucket, bandwidth)
        self._lanes = store.lanes
        self._link = link
        self._remote = remote

    async def send(self, key: str, manifest: Manifest, content: Body) -> None:
        this = (self._link.id, manifest.identity)
        sent = await self._lanes.fetch_one(MISC, f"SELECT remote_id {_ONE}", this)
        version = {"versionId": sent[0]} if sent and sent[0] else {}
        if manifest.action == "delete":
            if version:
                with suppress(NoSuchKey):
                    await self.request("DELETE", key, version)
            await self._lanes.fetch(MISC, f"DELETE {_ONE}", this, writes=True)
        elif manifest.action == "amend":
            if sent is None:
                raise NoSuchKey(key=key)
            if version or await self._is_newest(key, manifest.identity):
                await self._put_tags(key, version, manifest.tags)
        elif (sent is None or manifest.force) and await self._is_newest(key, manifest.identity):
            remote_id = (await self._put(key, manifest, content)).get("x-amz-version-id", "null")
            await self._lanes.fetch(
                MISC, _REMEMBER, (*this, "" if remote_id == "null" else remote_id), writes=True
            )
            version = {} if remote_id == "null" else {"versionId": remote_id}
        elif sent is None:
            return
        if manifest.lock is not None:
            await plain_protection.apply_lock(self, key, version, manifest.lock)

    def entries(self, after: str) -> Iterator[Entry]:
        pages = remotes.client(self._remote).get_paginator("list_objects_v2")
        try:
            for page in pages.paginate(Bucket=self._link.target_bucket, StartAfter=after):
                for row in page.get("Contents", ()):
                    yield Entry(row["Key"], "", False, row["Size"], row["ETag"].strip('"'))
        except remotes.CLIENT_ERRORS as error:
            raise Unavailable(str(error)) from error

    async def _is_newest(self, key: str, identity: UUID) -> bool:
        """Sending an older version would hide a newer one that is there already."""
        given = (self._link.bucket_id, key, identity, self._link.id)
        return await self._lanes.fetch_one(MISC, _NEWEST, given) == (identity,)

    async def _put(self, key: str, manifest: Manifest, content: Body) -> Mapping[str, str]:
        if manifest.is_marker:
            return (await self.request("DELETE", key, {}))[0]
        headers = manifest.headers | {f"x-amz-meta-{n}": v for n, v in manifest.metadata.items()}
        headers |= plain_protection.encryption_headers(manifest.encryption)
        if manifest.tags:
            headers["x-amz-tagging"] = urlencode(manifest.tags, quote_via=quote)
        if manifest.storage_class != "STANDARD":
            headers["x-amz-storage-class"] = manifest.storage_class
        parts = _Parts(content)
        if manifest.size <= PART_BYTES:
            return await self._upload(key, {}, headers, parts, manifest.size)
        _, created = await self.request("POST", key, {"uploads": ""}, headers)
        upload, listed = {"uploadId": xml_value(created, "UploadId")}, ""
        try:
            for number, start in enumerate(range(0, manifest.size, PART_BYTES), start=1):
                size = min(PART_BYTES, manifest.size - start)
                answer = await self._upload(
                    key, upload | {"partNumber": str(number)}, {}, parts, size
                )
                etag = escape(answer["ETag"])
                listed += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
            document = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>"
            return (await self.request("POST", key, upload, body=document.encode()))[0]
        except Exception:
            with suppress(Refused, Unavailable):
                await self.request("DELETE", key, upload)
            raise

    async def _upload(
        self, key: str, query: dict[str, str], headers: dict[str, str], parts: _Parts, size: int
    ) -> Mapping[str, str]:
        answer, _ = await self.request(
            "PUT",
            key,
            query,
            headers | {"content-length": str(size)},
            parts.next(size) if size else b"",
        )
        is_md5 = not any(name.lower().startswith("x-amz-server-side-encryption") for name in answer)
        etag = answer.get("ETag", "").strip('"')
        if is_md5 and len(etag) == 32 and etag != parts.md5.hexdigest():
            raise Refused("The remote's ETag is not the MD5 of the bytes that were sent.")
        return answer

    async def _put_tags(self, key: str, version: dict[str, str], tags: dict[str, str]) -> None:
        listed = "".join(
            f"<Tag><Key>{escape(k)}</Key><Value>{escape(v)}</Value></Tag>" for k, v in tags.items()
        )
        document = f"<Tagging><TagSet>{listed}</TagSet></Tagging>"
        await self.put_document(key, version | {"tagging": ""}, document)


class _Parts:
    """Cuts one stream into consecutive parts. `md5` is that of the latest part."""

    def __init__(self, content: Body) -> None:
        self._content = content
        self._rest = b""
        self.md5 = hashlib.md5()

    async def next(self, size: int) -> AsyncIterator[bytes]:
        self.md5 = hashlib.md5()
        while size and (buffer := self._rest or await self._content.read()):
            piece, self._rest = buffer[:size], buffer[size:]
            size -= len(piece)
            self.md5.update(piece)
            yield piece
