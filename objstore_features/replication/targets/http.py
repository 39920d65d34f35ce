"""Signed requests to a bucket of a remote, with bodies streamed in constant memory.

Each exchange has a deadline, which only the bytes of the request's body move.
"""

from __future__ import annotations

import asyncio
import base64
import hashlib
import re
import ssl
from collections.abc import AsyncIterator, Mapping
from functools import cache
from html import unescape
from urllib.parse import quote, urlencode

import aiohttp
from yarl import URL

from objstore_core.base.config import config
from objstore_core.base.errors import (
    NoSuchKey,
    NoSuchObjectLockConfiguration,
    NoSuchUpload,
    StoreError,
)
from objstore_core.base.outbound import policy
from objstore_core.base.outbound.verification import without_strict_mode
from objstore_core.base.signing.sigv4 import UNSIGNED
from objstore_core.base.signing.sigv4_client import Signer
from objstore_features.replication.errors import Denied, Down, InvalidParts, Refused, Unavailable
from objstore_features.replication.models import Remote
from objstore_features.replication.peers import remote_client
from objstore_features.replication.peers.remote_client import (
    CONNECT_S,
    LISTING_FACTOR,
    MAX_ANSWER_BYTES,
    MIN_BYTES_PER_S,
    secret_of,
)
from objstore_features.replication.transfers.changes import READ_S

_BUSY_STATUSES = (502, 503, 504)
_DOWN_STATUSES = (407, 429, 507)
_DOWN_CODES = ("InvalidAccessKeyId", "InvalidBucketState", "NoSuchBucket")
_NOT_FOUND: dict[str, type[StoreError]] = {
    "NoSuchKey": NoSuchKey,
    "NoSuchVersion": NoSuchKey,
    "NoSuchUpload": NoSuchUpload,
    NoSuchObjectLockConfiguration.code: NoSuchObjectLockConfiguration,
}
_PACED_BYTES, _UNPACED_BYTES = 16 << 10, 256 << 10
# Only listings are longer.
_SHORT_ANSWER_BYTES = 1 << 20
# Socket buffers take bytes long before a slow link delivers them. This allows for that delay.
_BUFFERED_S = 120.0


def xml_value(document: bytes, name: str) -> str:
    match = re.search(f"<{name}>([^<]*)<", document.decode(errors="replace"))
    return unescape(match[1]) if match else ""


class RemoteBucket:
    """`bandwidth` is in bytes per second; 0 for no limit."""

    def __init__(self, remote: Remote, bucket: str, bandwidth: float) -> None:
        self._endpoint, self._bucket = remote.endpoint, bucket
        self._signer = Signer(remote.access_key, secret_of(remote), remote.region)
        self._session: aiohttp.ClientSession | None = None
        self._tunnel_headers: dict[str, str] = {}
        self._bandwidth = bandwidth
        self._free_at = 0.0

    async def request(
        self,
        method: str,
        key: str,
        query: Mapping[str, str],
        headers: Mapping[str, str] | None = None,
        body: bytes | AsyncIterator[bytes] = b"",
        *,
        extra_s: float = 0.0,
    ) -> tuple[Mapping[str, str], bytes]:
        """The headers and body of a successful response. A streamed body needs content-length.

        `extra_s` extends the deadline of a request that takes a server long to carry out.
        """
        path = f"{self._bucket}/{quote(key)}?{urlencode(query, quote_via=quote)}".removesuffix("?")
        url = f"{self._endpoint}/{path}"
        if isinstance(body, bytes):
            await self._pace(len(body))
            extra_s += min(len(body) / MIN_BYTES_PER_S, _BUFFERED_S)
        signed = self._signer.headers(method, url, payload_hash=UNSIGNED, headers=headers)
        # Stored header values are bytes as Latin-1; aiohttp sends text as UTF-8.
        sent = {n: v.encode("latin-1").decode(errors="replace") for n, v in signed.items()}
        limit = _SHORT_ANSWER_BYTES
        if method == "GET" and not key:
            limit, extra_s = MAX_ANSWER_BYTES, (LISTING_FACTOR - 1) * remote_client.ANSWER_S
        return await self._exchange(method, url, sent, body, extra_s, limit)

    async def service_headers(self, query: str) -> Mapping[str, str]:
        """The headers of the answer to an unsigned `GET /?QUERY`."""
        url = f"{self._endpoint}/?{query}"
        return (await self._exchange("GET", url, {}, b"", 0.0, _SHORT_ANSWER_BYTES))[0]

    async def put_document(self, key: str, query: Mapping[str, str], document: str) -> None:
        body = document.encode()
        headers = {"content-md5": base64.b64encode(hashlib.md5(body).digest()).decode()}
        await self.request("PUT", key, query, headers, body)

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()

    def _open_session(self) -> aiohttp.ClientSession:
        uses_tls = self._endpoint.startswith("https:")
        try:
            proxy = policy.proxy_for(self._endpoint)
            tls = _tls_context() if uses_tls or (proxy and proxy.uses_tls) else True
        except policy.BadSetting as error:
            raise Down(str(error)) from error
        self._tunnel_headers = proxy.headers if proxy else {}
        return aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(ssl=tls),
            proxy=proxy.url if proxy else None,
            # Without a tunnel, the proxy reads each request itself.
            headers={} if uses_tls else self._tunnel_headers,
            timeout=aiohttp.ClientTimeout(sock_connect=CONNECT_S),
            skip_auto_headers=("Content-Type", "Accept-Encoding"),
            cookie_jar=aiohttp.DummyCookieJar(),
            auto_decompress=False,
            middlewares=(_never_repeat,),
        )

    async def _exchange(
        self,
        method: str,
        url: str,
        headers: Mapping[str, str],
        body: bytes | AsyncIterator[bytes],
        extra_s: float,
        limit_bytes: int,
    ) -> tuple[Mapping[str, str], bytes]:
        if self._session is None:
            self._session = self._open_session()
        document = bytearray()
        try:
            async with asyncio.timeout(remote_client.ANSWER_S + extra_s) as deadline:
                data = body if isinstance(body, bytes) else self._paced(body, deadline)
                async with self._session.request(
                    method,
                    URL(url, encoded=True),
                    headers=headers,
                    data=data,
                    allow_redirects=False,
                    proxy_headers=self._tunnel_headers,
                ) as response:
                    async for piece in response.content.iter_any():
                        document += piece
                        if len(document) > limit_bytes:
                            raise Unavailable("The remote's answer is too long.")
        except aiohttp.ClientHttpProxyError as error:
            raise Down(f"The proxy answered {error.status} {error.message}.") from error
        except (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError) as error:
            raise Down(str(error)) from error
        except (aiohttp.ClientError, TimeoutError) as error:
            if isinstance(error.__cause__, StoreError):
                raise error.__cause__ from None  # our own bytes could not be read
            raise Unavailable(str(error) or "The remote did not answer in time.") from error
        _check(response.status, bytes(document))
        return response.headers, bytes(document)

    async def _paced(
        self, body: AsyncIterator[bytes], deadline: asyncio.Timeout
    ) -> AsyncIterator[bytes]:
        """Each byte earns time. Pacing and reading our own bytes do not use any up."""
        now = asyncio.get_running_loop().time
        step = _PACED_BYTES if self._bandwidth else _UNPACED_BYTES
        left_s = remote_client.ANSWER_S
        deadline.reschedule(now() + left_s + READ_S)
        async for piece in body:
            for start in range(0, len(piece), step):
                part = piece[start : start + step]
                deadline.reschedule(None)
                await self._pace(len(part))
                left_s = min(
                    left_s + len(part) / MIN_BYTES_PER_S, remote_client.ANSWER_S + _BUFFERED_S
                )
                ends = now() + left_s
                deadline.reschedule(ends)
                yield part
                left_s = ends - now()
                deadline.reschedule(ends + READ_S)
        deadline.reschedule(now() + max(left_s, remote_client.ANSWER_S))

    async def _pace(self, size_bytes: int) -> None:
        if self._bandwidth:
            now = asyncio.get_running_loop().time()
            self._free_at = max(self._free_at, now - 0.1) + size_bytes / self._bandwidth
            await asyncio.sleep(self._free_at - now)


async def _never_repeat(
    request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
) -> aiohttp.ClientResponse:
    """aiohttp repeats a PUT or DELETE whose answer is lost, and each would create a version."""
    try:
        return await send(request)
    except (aiohttp.ClientOSError, aiohttp.ServerDisconnectedError) as error:
        if request.method in ("GET", "HEAD") or isinstance(error, aiohttp.ClientConnectorError):
            raise
        raise aiohttp.ClientConnectionError(str(error)) from error.__cause__


def _check(status: int, document: bytes) -> None:
    # CompleteMultipartUpload can fail with the status 200.
    if status < 300 and not (document.lstrip().startswith(b"<") and b"<Error>" in document):
        return
    raise error_of(status, xml_value(document, "Code"), xml_value(document, "Message"))


def error_of(status: int, code: str, message: str) -> Exception:
    """What a remote's error response means for the change that was sent."""
    reason = f"The remote answered {status} {code}: {message}"[:500]
    if code in _NOT_FOUND:
        return _NOT_FOUND[code](reason)
    # One key's provider being down must not hold up the objects under other keys.
    if code.startswith("KMS."):
        return Refused(reason)
    if status in _DOWN_STATUSES or code in _DOWN_CODES:
        return Down(reason)
    if code == "AccessDenied":
        return Denied(reason)
    if code in ("InvalidPart", "InvalidPartOrder"):
        return InvalidParts(reason)
    return (Unavailable if status in _BUSY_STATUSES else Refused)(reason)


def _tls_context() -> ssl.SSLContext:
    return policy.tls_context() if config().outbound.ca_file else _system_context()


@cache
def _system_context() -> ssl.SSLContext:
    """Shared, because loading the system's authorities would delay each run."""
    return without_strict_mode(ssl.create_default_context())
