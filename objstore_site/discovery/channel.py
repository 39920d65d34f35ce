"""One request and its answer, between hosts that share nothing but a secret.

The connection is TLS 1.3 with a throwaway certificate. SCRAM-SHA-256-PLUS (RFC 5802 and 7677) then
authenticates both ends, and binds that to the certificate (RFC 5929).
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
import secrets
import ssl
import tempfile
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import cache

from scramp import ScramClient, ScramException, ScramMechanism

from storage_nodes.node import tls

log = logging.getLogger(__name__)

TIMEOUT_S = 5.0
WRONG_GUESS_DELAY_S = 1.0
_MECHANISM, _BINDING, _USER = "SCRAM-SHA-256-PLUS", "tls-server-end-point", "host"
_MAX_REQUEST_BYTES, _MAX_ANSWER_BYTES = 128 << 10, 1 << 20


class WrongSecret(Exception):
    """The other end has another secret, or somebody is in between."""


async def ask(address: str, port: int, secret: str, request: bytes) -> bytes:
    """Raises `WrongSecret`, or `OSError` if the host does not answer in time."""
    context, password = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), _stretched(secret)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    async with asyncio.timeout(TIMEOUT_S):
        reader, writer = await asyncio.open_connection(
            address, port, ssl=context, limit=_MAX_ANSWER_BYTES
        )
        try:
            binding = (_BINDING, writer.get_extra_info("ssl_object"))
            scram = ScramClient([_MECHANISM], _USER, password, channel_binding=binding)
            _send(writer, scram.get_client_first())
            scram.set_server_first(await _receive(reader))
            _send(writer, scram.get_client_final())
            scram.set_server_final(await _receive(reader))
            _send(writer, request.decode())
            return (await _receive(reader)).encode()
        except ScramException:
            raise WrongSecret from None
        finally:
            writer.transport.abort()


class Listener:
    """Calls `answer` only for clients that have proved the secret."""

    def __init__(self, secret: str, answer: Callable[[bytes], Awaitable[bytes]]) -> None:
        self._answer, self._mechanism = answer, ScramMechanism(_MECHANISM)
        self._verifier = self._mechanism.make_auth_info(_stretched(secret))
        self._pem = tls.server_pem(secrets.token_bytes(32), "objstore")
        self._delayed: set[str] = set()

    async def start(self, ip: str, port: int) -> asyncio.Server:
        """Raises `OSError` if the port is taken."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        with tempfile.NamedTemporaryFile("w") as file:
            file.write(self._pem)
            file.flush()
            context.load_cert_chain(file.name)
        return await asyncio.start_server(
            self._serve,
            ip,
            port,
            ssl=context,
            ssl_handshake_timeout=TIMEOUT_S,
            limit=_MAX_REQUEST_BYTES,
        )

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Python 3.11 logs a traceback for a handler that ends as cancelled.
        with suppress(OSError, ScramException, asyncio.CancelledError):
            try:
                async with asyncio.timeout(TIMEOUT_S):
                    if await self._authenticate(reader, writer):
                        request = (await _receive(reader)).encode()
                        _send(writer, (await self._answer(request)).decode())
                    await reader.read(1)  # the client closes once it has read everything
            finally:
                writer.transport.abort()

    async def _authenticate(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> bool:
        client = writer.get_extra_info("peername")[0]
        scram = self._mechanism.make_server(lambda _: self._verifier, (_BINDING, self._pem))
        scram.set_client_first(await _receive(reader))
        _send(writer, scram.get_server_first())
        proof = await _receive(reader)
        while client in self._delayed:  # noqa: ASYNC110
            await asyncio.sleep(WRONG_GUESS_DELAY_S / 4)
        try:
            scram.set_client_final(proof)
        except ScramException:
            log.info("%s did not prove the cluster's secret", client)
            self._delayed.add(client)
            loop = asyncio.get_running_loop()
            loop.call_later(WRONG_GUESS_DELAY_S, self._delayed.discard, client)
            _send(writer, "e=invalid-proof")
            return False
        _send(writer, scram.get_server_final())
        return True


@cache
def _stretched(secret: str) -> str:
    """Whoever poses as a listed host receives a proof, and could choose a cheap iteration count."""
    text = secret.encode(errors="surrogateescape")
    return hashlib.scrypt(text, salt=b"objstore discovery 1", n=1 << 14, r=8, p=5, dklen=32).hex()


def _send(writer: asyncio.StreamWriter, line: str) -> None:
    writer.write(f"{line}\n".encode())


async def _receive(reader: asyncio.StreamReader) -> str:
    try:
        return (await reader.readuntil())[:-1].decode()
    except EOFError, asyncio.LimitOverrunError, UnicodeError:
        raise ConnectionError("incomplete or malformed message") from None
