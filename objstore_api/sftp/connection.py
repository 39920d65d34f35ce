"""One SSH connection: its log-in and its sessions. AsyncSSH refuses forwarding by default."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Any

import asyncssh
from asyncssh.constants import MSG_IGNORE

from objects.values.client import ClientInfo
from objstore_api.sftp.client import Client
from objstore_api.sftp.logins import Login
from objstore_api.sftp.session import Session
from objstore_core.base.errors import StoreError, TooManyLoginFailures
from objstore_core.base.observability import metrics
from objstore_core.tenants import login_audit

if TYPE_CHECKING:
    from objstore_api.sftp.server import Server

log = logging.getLogger(__name__)

MAX_SESSIONS = 10


class Connection(asyncssh.SSHServer):
    def __init__(self, server: Server) -> None:
        self._server = server
        # Of the latest attempt. A public key's signature is checked only after this is set.
        self._candidate: Login | None = None
        self._attempts = 0
        self._has_unrecorded_attempt = False
        self._client: Client | None = None
        self._sessions: set[Session] = set()
        self._used_at = monotonic()
        self._has_room = asyncio.Event()
        self._has_room.set()

    @property
    def has_open_files(self) -> bool:
        return any(session.handlers.open for session in self._sessions)

    def connection_made(self, conn: asyncssh.SSHServerConnection) -> None:
        self._ssh, self._peer = conn, (conn.get_extra_info("peername") or [""])[0]
        # AsyncSSH ignores a full socket, and would buffer as much as the client's window allows.
        conn.pause_writing = self._has_room.clear  # type: ignore[method-assign]
        conn.resume_writing = self._has_room.set  # type: ignore[method-assign]
        ciphers = self._server.settings.ciphers
        if all("-ctr" in name or "@openssh" in name for name in ciphers.split(",")):
            _omit_ignored_packets(conn)
        self._server.open.add(self)

    def connection_lost(self, exc: Exception | None) -> None:
        self._server.open.discard(self)
        self._has_room.set()
        if self._client is not None:
            self._server.logins.give_back(self._client.login.caller.user_id, 1)
        elif self._has_unrecorded_attempt:
            self._audit(self._candidate, is_accepted=False)
        self._client = self._candidate = None

    def public_key_auth_supported(self) -> bool:
        return True

    def password_auth_supported(self) -> bool:
        return not self._server.settings.keys_only

    async def validate_public_key(self, username: str, key: asyncssh.SSHKey) -> bool:
        # Clients offer each key that they have, so only giving up counts as a refusal.
        self._has_unrecorded_attempt = True
        return await self._try(self._server.authenticator.by_key(username, key.get_fingerprint()))

    async def validate_password(self, username: str, password: str) -> bool:
        attempt = self._server.authenticator.by_password(username, password, self._peer)
        if await self._try(attempt):
            return True
        self._has_unrecorded_attempt = False
        key_id = username.removesuffix("=svc")
        self._record(partial(login_audit.record_key, "sftp", key_id, self._peer, is_accepted=False))
        return False

    def auth_completed(self) -> None:
        server, login = self._server, self._candidate
        if login is None or self not in server.open:
            self._ssh.abort()
        elif not server.logins.take(login.caller.user_id, 1):
            self.end("There are too many connections.")
        else:
            agent = self._ssh.get_extra_info("client_version")
            info = ClientInfo(peer=self._peer, secure=True, headers={"user-agent": agent})
            self._client = Client(
                server.store, server.reporter, server.memory, server.stalls, login, info
            )
            self._audit(login, is_accepted=True)
            metrics.sftp_logins.add(("accepted",))
            log.info("SFTP log-in", extra={"access_key": login.caller.key_id, "peer": self._peer})

    def session_requested(self) -> Session | bool:
        if self._client is None or len(self._sessions) >= MAX_SESSIONS:
            return False
        return Session(self._client, self._has_room, self._start)

    async def check(self) -> None:
        """End the connection if it is idle, or its credential is no longer valid."""
        if self._client is None:
            return
        self._used_at = max((self._used_at, *(session.used_at for session in self._sessions)))
        if monotonic() - self._used_at > self._server.settings.idle_timeout_s:
            self.end("The connection was idle for too long.")
            return
        try:
            await self._client.login.confirm(self._server.store)
        except StoreError as error:
            if error.status < 500:
                self.end("The credential is no longer valid.")

    def end(self, reason: str) -> None:
        log.info("SFTP connection ended", extra={"peer": self._peer, "why": reason})
        self._ssh.disconnect(asyncssh.DISC_BY_APPLICATION, reason)

    async def _try(self, attempt: Awaitable[Login]) -> bool:
        self._attempts += 1
        number, self._candidate = self._attempts, None
        try:
            login = await attempt
        except StoreError as error:
            is_throttled = isinstance(error, TooManyLoginFailures)
            metrics.sftp_logins.add(("throttled" if is_throttled else "refused",))
            log.info("SFTP log-in refused", extra={"peer": self._peer, "why": error.message})
            if is_throttled:
                self.end(error.message)
            elif error.status >= 500:
                self.end("Log-ins cannot be checked now. Try again later.")
            return False
        if number == self._attempts:
            self._candidate = login
        return number == self._attempts

    def _audit(self, login: Login | None, *, is_accepted: bool) -> None:
        name, tenant_id = (login.caller.key_id, login.caller.tenant_id) if login else (None, None)
        self._record(
            partial(
                login_audit.record, "sftp", name, tenant_id, self._peer, is_accepted=is_accepted
            )
        )

    def _record(self, write: Callable[[], None]) -> None:
        async def run() -> None:
            try:
                await self._server.store.control(write)
            except StoreError as error:
                log.warning("A log-in cannot be recorded", extra={"why": error.message})

        task = asyncio.create_task(run())
        self._server.sessions.add(task)  # a stop waits for these
        task.add_done_callback(self._server.sessions.discard)

    def _start(self, session: Session, work: Coroutine[None, None, None]) -> None:
        def forget(task: asyncio.Task[None]) -> None:
            self._used_at = monotonic()
            self._sessions.discard(session)
            self._server.sessions.discard(task)

        task = asyncio.create_task(work)
        task.add_done_callback(forget)
        self._sessions.add(session)
        self._server.sessions.add(task)


def _omit_ignored_packets(conn: asyncssh.SSHServerConnection) -> None:
    """AsyncSSH sends an empty packet before each real one, which only CBC ciphers need."""
    send = conn.send_packet

    def send_unless_ignored(pkttype: int, *fields: bytes, **options: Any) -> None:
        if pkttype != MSG_IGNORE:
            send(pkttype, *fields, **options)

    conn.send_packet = send_unless_ignored  # type: ignore[method-assign]
