"""Signed requests to a bucket of a remote, with bodies streamed in constant memory."""

from __future__ import annotations

import asyncio
import base64
import hashlib
import re
from collections.abc import AsyncIterator, Mapping
from html import unescape
from urllib.parse import quote, urlencode

import aiohttp
from yarl import URL

from core.errors import NoSuchKey, NoSuchObjectLockConfiguration, StoreError
from core.signing.sigv4 import UNSIGNED
from core.signing.sigv4_client import Signer
from replication.models import Remote
from replication.remotes import CONNECT_S, IDLE_S, secret_of
from replication.targets.base import Refused, Target, Unavailable

_OUTAGE_STATUSES = (429, 502, 503, 504, 507)
_OUTAGE_CODES = ("InvalidAccessKeyId", "InvalidBucketState", "NoSuchBucket")
_PACED_BYTES = 16 << 10


def xml_value(document: bytes, name: str) -> str:
    match = re.search(f"<{name}>([^<]*)<", document.decode(errors="replace"))
    return unescape(match[1]) if match else ""


class HttpTarget(Target):
    """`bandwidth` is in bytes per second; 0 for no limit."""

    def __init__(self, remote: Remote, bucket: str, bandwidth: float) -> None:
        self._url = f"{remote.endpoint}/{bucket}"
        self._signer = Signer(remote.access_key, secret_of(remote), remote.region)
        self._session: aiohttp.ClientSession | None = None
        self._bandwidth = bandwidth
        self._free_at = 0.0

    async def request(
        self,
        method: str,
        key: str,
        query: Mapping[str, str],
        headers: Mapping[str, str] | None = None,
        body: bytes | AsyncIterator[bytes] = b"",
    ) -> tuple[Mapping[str, str], bytes]:
        """The headers and body of a successful response. A streamed body needs content-length."""
        if self._session is None:
            self._session = aiohttp.ClientSession(
                timeout=aiohttp.ClientTimeout(sock_connect=CONNECT_S),
                skip_auto_headers=("Content-Type",),
                cookie_jar=aiohttp.DummyCookieJar(),
            )
        url = f"{self._url}/{quote(key)}?{urlencode(query, quote_via=quote)}".removesuffix("?")
        signed = self._signer.headers(method, url, payload_hash=UNSIGNED, headers=headers)
        if isinstance(body, bytes):
            await self._pace(len(body))
        try:
            async with asyncio.timeout(IDLE_S) as deadline:
                data = body if isinstance(body, bytes) else self._paced(body, deadline)
                # Stored header values are bytes as Latin-1; aiohttp sends text as UTF-8.
                sent = {n: v.encode("latin-1").decode(errors="replace") for n, v in signed.items()}
                async with self._session.request(
                    method, URL(url, encoded=True), headers=sent, data=data, allow_redirects=False
                ) as response:
                    document = await response.read()
        except (aiohttp.ClientError, TimeoutError) as error:
            if isinstance(error.__cause__, StoreError):
                raise error.__cause__ from None  # our own bytes could not be read
            raise Unavailable(str(error) or "The remote did not answer in time.") from error
        _check(response.status, document)
        return response.headers, document

    async def put_document(self, key: str, query: Mapping[str, str], document: str) -> None:
        body = document.encode()
        headers = {"content-md5": base64.b64encode(hashlib.md5(body).digest()).decode()}
        await self.request("PUT", key, query, headers, body)

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()

    async def _paced(
        self, body: AsyncIterator[bytes], deadline: asyncio.Timeout
    ) -> AsyncIterator[bytes]:
        async for piece in body:
            step = _PACED_BYTES if self._bandwidth else len(piece)
            for start in range(0, len(piece), step):
                deadline.reschedule(None)
                await self._pace(min(step, len(piece) - start))
                deadline.reschedule(asyncio.get_running_loop().time() + IDLE_S)
                yield piece[start : start + step]

    async def _pace(self, size_bytes: int) -> None:
        if self._bandwidth:
            now = asyncio.get_running_loop().time()
            self._free_at = max(self._free_at, now - 0.1) + size_bytes / self._bandwidth
            await asyncio.sleep(self._free_at - now)


def _check(status: int, document: bytes) -> None:
    # CompleteMultipartUpload can fail with the status 200.
    if status < 300 and not (document.lstrip().startswith(b"<") and b"<Error>" in document):
        return
    code = xml_value(document, "Code")
    reason = f"The remote answered {status} {code}: {xml_value(document, 'Message')}"[:500]
    if code in ("NoSuchKey", "NoSuchVersion"):
        raise NoSuchKey(reason)
    if code == NoSuchObjectLockConfiguration.code:
        raise NoSuchObjectLockConfiguration(reason)
    # One key's provider being down must not hold up the objects under other keys.
    is_outage = (status in _OUTAGE_STATUSES or code in _OUTAGE_CODES) and not code.startswith(
        "KMS."
    )
    raise (Unavailable if is_outage else Refused)(reason)
