"""Writing one version to a plain S3 server, with checksums, in steps that survive a restart."""

from __future__ import annotations

import asyncio
import base64
import hashlib
from collections.abc import Awaitable, Callable, Mapping
from contextlib import aclosing, suppress
from functools import partial
from html import escape
from urllib.parse import quote, urlencode

import orjson

from objects.values import swift_headers
from objstore_core.base import clock
from objstore_core.base.db.pools import MISC
from objstore_core.base.errors import IncompleteBody, NoSuchKey, NoSuchUpload
from objstore_core.base.hashing.checksums import multipart_etag
from objstore_core.base.io.streams import SMALL, Whole, pieces
from objstore_core.base.names import is_hex
from objstore_features.replication.errors import InvalidParts, Refused
from objstore_features.replication.formats.manifest import Manifest
from objstore_features.replication.targets import plain_protection, plain_versions
from objstore_features.replication.targets.http import RemoteBucket, xml_value
from objstore_features.replication.targets.plain_versions import Listed
from objstore_features.replication.transfers.changes import Change
from objstore_features.replication.transfers.pump import piece_bytes, size_class

# S3 documents that completing an upload can take several minutes.
_COMPLETE_S = 600.0
_SAVE = """
    UPDATE replication_transfer
       SET attempted_at = %s, etag = %s, upload_id = %s, part_etags = %s::jsonb WHERE id = %s
"""


class PlainUpload:
    """The transfer's row holds the progress, and is saved before a request can create a version."""

    def __init__(self, http: RemoteBucket, change: Change) -> None:
        self._http, self._change = http, change
        self._transfer, self._key = change.transfer, change.transfer.key

    async def step(self, manifest: Manifest) -> str | None:
        """Send the version or its next part. Returns the server's id once the version is there."""
        if manifest.is_marker:
            await self._announce("")
            answer, _ = await self._http.request("DELETE", self._key, {})
        elif size_class(manifest.size) != "large":
            headers = _headers(manifest)
            md5, whole = await self._digest(manifest, 0, manifest.size)
            await self._announce(md5.hex())
            answer = await self._put(manifest, {}, headers, range(manifest.size), md5, whole)
        else:
            try:
                if not await self._next_part(manifest):
                    return None
                answer = await self._complete()
            except NoSuchUpload:
                await self._forget()  # the server has aborted it, so the next attempt starts anew
                raise
        remote_id = answer.get("x-amz-version-id", "null")
        return "" if remote_id == "null" else remote_id

    async def is_copy(self, manifest: Manifest | None, listed: Listed) -> bool:
        """Whether a listed version of the same size has our bytes. False if that is unknown."""
        ours = {self._transfer.etag} - {""}
        if manifest is not None and listed.etag not in ours:
            ours.add(await _etag(manifest.size, partial(self._md5, manifest)))
        if listed.etag in ours:
            return True
        if not (ours and await plain_versions.has_opaque_etag(self._http, self._key, listed)):
            return False
        try:
            theirs = partial(plain_versions.md5_of, self._http, self._key, listed)
            return await _etag(listed.size, theirs) in ours
        except Refused, NoSuchKey:
            return False

    async def abort(self) -> None:
        """Drop the parts that were sent. A key that may not do so leaves them to lifecycle."""
        if self._transfer.upload_id:
            with suppress(NoSuchUpload, NoSuchKey, Refused):
                query = {"uploadId": self._transfer.upload_id}
                await self._http.request("DELETE", self._key, query)

    async def _next_part(self, manifest: Manifest) -> bool:
        """Returns whether all parts are there."""
        transfer, size = self._transfer, piece_bytes(manifest.size)
        if not transfer.upload_id:
            _, created = await self._http.request(
                "POST", self._key, {"uploads": ""}, _headers(manifest)
            )
            transfer.upload_id, transfer.part_etags = xml_value(created, "UploadId"), []
            if not transfer.upload_id:
                raise Refused("The remote returned no upload id.")
            await self._save()
        etags = transfer.part_etags or []
        part = range(manifest.size)[len(etags) * size :][:size]
        if part:
            query = {"uploadId": transfer.upload_id, "partNumber": str(len(etags) + 1)}
            md5, whole = await self._digest(manifest, part.start, part.stop)
            answer = await self._put(manifest, query, {}, part, md5, whole)
            transfer.part_etags = [*etags, answer.get("ETag", md5.hex()).strip('"')]
            transfer.sent_bytes = part.stop
            await self._save()
        return part.stop == manifest.size

    async def _complete(self) -> Mapping[str, str]:
        etags = self._transfer.part_etags or []
        listed = "".join(
            f'<Part><PartNumber>{number}</PartNumber><ETag>"{escape(etag)}"</ETag></Part>'
            for number, etag in enumerate(etags, start=1)
        )
        document = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
        await self._announce(multipart_etag(etags) if all(is_hex(e, 32) for e in etags) else "")
        query = {"uploadId": self._transfer.upload_id}
        try:
            answer, result = await self._http.request(
                "POST", self._key, query, body=document, extra_s=_COMPLETE_S
            )
        except InvalidParts:
            await self.abort()
            await self._forget()
            raise
        if not xml_value(result, "ETag"):
            raise Refused("The remote did not confirm that the upload is complete.")
        return answer

    async def _md5(self, manifest: Manifest, part: range) -> str:
        return (await self._digest(manifest, part.start, part.stop))[0].hex()

    async def _digest(
        self, manifest: Manifest, start: int, stop: int
    ) -> tuple[bytes, bytes | None]:
        """The MD5 of a range, which precedes its bytes, and the bytes too if they are few."""
        md5, kept, size = hashlib.md5(usedforsecurity=False), [], 0
        is_small = size_class(stop - start) == "small"
        async with aclosing(self._change.content(manifest, start, stop)) as content:
            async for piece in pieces(content):
                size += len(piece)
                if len(piece) > SMALL:
                    await asyncio.to_thread(md5.update, piece)
                else:
                    md5.update(piece)
                if is_small:
                    kept.append(piece)
        if size != stop - start:
            raise IncompleteBody()
        return md5.digest(), b"".join(kept) if is_small else None

    async def _put(
        self,
        manifest: Manifest,
        query: dict[str, str],
        headers: dict[str, str],
        part: range,
        md5: bytes,
        whole: bytes | None,
    ) -> Mapping[str, str]:
        headers = headers | {
            "content-length": str(len(part)),
            "content-md5": base64.b64encode(md5).decode(),
        }
        async with aclosing(self._change.content(manifest, part.start, part.stop)) as content:
            if whole is not None and len(whole) <= SMALL:
                answer, _ = await self._http.request("PUT", self._key, query, headers, whole)
            else:
                body = pieces(content if whole is None else Whole(whole))
                answer, _ = await self._http.request("PUT", self._key, query, headers, body)
        is_md5 = not any(name.lower().startswith("x-amz-server-side-encryption") for name in answer)
        etag = answer.get("ETag", "").strip('"')
        if is_md5 and len(etag) == 32 and etag != md5.hex():
            raise Refused("The remote's ETag is not the MD5 of the bytes that were sent.")
        return answer

    async def _announce(self, etag: str) -> None:
        """Record that the next request may create the version, whether or not it is answered."""
        transfer = self._transfer
        if transfer.attempted_at is None or transfer.etag != etag:
            transfer.attempted_at, transfer.etag = transfer.attempted_at or clock.now(), etag
            await self._save()

    async def _forget(self) -> None:
        self._transfer.upload_id, self._transfer.part_etags = "", []
        await self._save()

    async def _save(self) -> None:
        one = self._transfer
        etags = orjson.dumps(one.part_etags or []).decode()
        given = (one.attempted_at, one.etag, one.upload_id, etags, one.id)
        await self._change.store.lanes.fetch(MISC, _SAVE, given, writes=True)


async def _etag(size_bytes: int, md5_of: Callable[[range], Awaitable[str]]) -> str:
    """The ETag that these bytes get from a server that uses MD5, if `PlainUpload` sends them."""
    whole, step = range(size_bytes), piece_bytes(size_bytes)
    if size_class(size_bytes) != "large":
        return await md5_of(whole)
    return multipart_etag([await md5_of(whole[start:][:step]) for start in whole[::step]])


def _headers(manifest: Manifest) -> dict[str, str]:
    if swift_headers.is_manifest(manifest.headers):
        raise Refused("A Swift large object can only be replicated to another objstore.")
    headers = swift_headers.without(manifest.headers, swift_headers.ALL)
    headers |= {f"x-amz-meta-{n}": v for n, v in manifest.metadata.items()}
    headers |= plain_protection.encryption_headers(manifest.encryption)
    if manifest.tags:
        headers["x-amz-tagging"] = urlencode(manifest.tags, quote_via=quote)
    if manifest.storage_class != "STANDARD":
        headers["x-amz-storage-class"] = manifest.storage_class
    return headers
