"""The SSH server of one worker, over an open store."""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Callable, Sequence
from time import monotonic

import asyncssh

from objects.store import Store
from objstore_api.sftp.allowance import Allowance
from objstore_api.sftp.connection import Connection
from objstore_api.sftp.logins import Authenticator
from objstore_api.sftp.reporting import Reporter
from objstore_api.sftp.session import WINDOW_BYTES
from objstore_core.base.config import Sftp
from objstore_core.base.errors import ConfigurationError
from objstore_core.base.io.progress import StallWatchdog

log = logging.getLogger(__name__)

CHECK_EVERY_S = 5.0
# At a stop, open files get this long. The rest of the process's time is for dropping them.
_FINISH_S = 15.0

# AsyncSSH has no option against normalizing passwords, after which one with a character such as a
# superscript would never match.
asyncssh.auth.saslprep = str  # type: ignore[attr-defined,assignment]


class Server:
    def __init__(
        self, store: Store, settings: Sftp, host_keys: Sequence[str], reporter: Reporter
    ) -> None:
        self.store, self.settings, self.reporter = store, settings, reporter
        self.authenticator = Authenticator(store)
        self.memory, self.logins = Allowance(settings.memory_bytes), Allowance(settings.connections)
        self.stalls = StallWatchdog(store.config.s3.stall_timeout_s)
        self.open: set[Connection] = set()
        self.sessions: set[asyncio.Task[None]] = set()
        self.on_connection: Callable[[], None] = lambda: None
        asyncssh.set_log_level(logging.WARNING)
        try:
            self._options = asyncssh.SSHServerConnectionOptions(
                server_factory=self._accept,
                server_version="objstore",
                server_host_keys=[asyncssh.import_private_key(key) for key in host_keys],
                encryption_algs=settings.ciphers or (),
                mac_algs=settings.macs or (),
                kex_algs=settings.key_exchanges or (),
                pubkey_signature_algs=settings.key_algorithms or (),
                compression_algs=["none"],
                gss_host=None,
                x509_trusted_certs=None,
                allow_pty=False,
                agent_forwarding=False,
                line_editor=False,
                encoding=None,
                window=WINDOW_BYTES,
                max_pktsize=128 << 10,
                login_timeout=60,
                max_startups=256,
                per_source_max_startups=64,
            )
        except ValueError as error:
            raise ConfigurationError(f"The SFTP settings cannot be used: {error}") from None

    async def listen(self, sock: socket.socket) -> asyncssh.SSHAcceptor:
        backlog = self.store.config.s3.backlog
        return await asyncssh.listen(sock=sock, backlog=backlog, options=self._options)

    async def watch(self) -> None:
        """Keep ending connections that are idle or have lost their credential."""
        while True:
            await asyncio.sleep(CHECK_EVERY_S)
            checks = [connection.check() for connection in self.open]
            for failure in filter(None, await asyncio.gather(*checks, return_exceptions=True)):
                log.warning("A connection cannot be checked", extra={"why": str(failure)})

    async def stop(self) -> None:
        """End each connection once it has no open file, and then all others."""
        deadline = monotonic() + _FINISH_S
        while self.open:
            for connection in list(self.open):
                if not connection.has_open_files or monotonic() > deadline:
                    connection.end("The server is stopping.")
            await asyncio.sleep(0.1)
        await asyncio.gather(*self.sessions, return_exceptions=True)

    def _accept(self) -> Connection:
        self.on_connection()
        return Connection(self)
