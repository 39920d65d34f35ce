"""The state of this host's own PostgreSQL, read over its Unix socket."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import psycopg
from psycopg import sql

from objstore_core.base.errors import InvalidRequest
from objstore_site.embedded.postgres import USER
from objstore_site.failover.reports import Standby

_TIMEOUT_S = 3.0
_WAL_SEGMENT_BYTES = 16 << 20
_ROLE = """
    SELECT pg_is_in_recovery(),
           EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'),
           coalesce(greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0', 0),
           coalesce((SELECT received_tli FROM pg_stat_wal_receiver WHERE status = 'streaming'), 0)
"""
_WRITTEN = """
    SELECT pg_walfile_name(lsn), lsn - '0/0', EXISTS (
        SELECT FROM pg_stat_get_activity(NULL) WHERE wait_event_type IN ('IO', 'LWLock')
           AND lower(wait_event) IN ('walwrite', 'walsync', 'walinitwrite', 'walinitsync'))
      FROM pg_current_wal_flush_lsn() AS lsn
"""
_STANDBYS = """
    SELECT application_name, state = 'streaming', sync_state IN ('sync', 'quorum'),
           coalesce(greatest(pg_current_wal_lsn() - replay_lsn, 0), 0),
           coalesce(extract(epoch FROM replay_lag), 0), coalesce(replay_lsn - '0/0', 0)
      FROM pg_stat_replication WHERE state <> 'backup' ORDER BY 1
"""
_LAST_CHECK = """
    SELECT damage, extract(epoch FROM checked)::float FROM metadata_check
     WHERE origin = journal_origin() AND checked IS NOT NULL
"""
_OLDEST_WAL = "SELECT min(substr(name, 9)) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'"


@dataclass(frozen=True, kw_only=True)
class DatabaseState:
    """All false and zero while the server does not answer."""

    is_primary: bool = False
    is_streaming: bool = False
    # The end of the WAL that it has. The timeline is 0 on a standby that is not streaming.
    received_lsn: int = 0
    timeline: int = 0
    oldest_wal_lsn: int = 0
    standbys: tuple[Standby, ...] = ()
    waits_for_wal: bool = False


class Check(NamedTuple):
    """The result of a metadata check. `damage` is empty if it passed."""

    damage: str
    began_at: float


async def last_check(sockets: Path) -> Check | None:
    """None if this primary has had none since its promotion. Raises `InvalidRequest`."""
    async with _session(sockets, "objstore") as connection:
        table = await connection.execute("SELECT to_regclass('metadata_check')")
        if await table.fetchone() == (None,):
            raise InvalidRequest("The database is not migrated yet.")
        row = await (await connection.execute(_LAST_CHECK)).fetchone()
    return Check(*row) if row else None


async def queue_check(sockets: Path) -> None:
    """On a new primary, which may have no standby yet. Raises `InvalidRequest`."""
    async with _session(sockets, "objstore") as connection:
        await connection.execute("SET synchronous_commit = local; SELECT owe('scrub_metadata', '')")


async def set_password(sockets: Path, password: str) -> None:
    """On the primary. Raises `InvalidRequest` if the change is not confirmed."""
    async with _session(sockets) as connection:
        hashed = connection.pgconn.encrypt_password(
            password.encode(), USER.encode(), b"scram-sha-256"
        )
        statement = sql.SQL("ALTER ROLE CURRENT_USER PASSWORD {}").format(hashed.decode())
        await connection.execute(statement)


async def end_remote_sessions(sockets: Path) -> None:
    """A session outlives the password that it was opened with. The cluster's hosts reconnect."""
    async with _session(sockets) as connection:
        await connection.execute(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE client_addr IS NOT NULL"
        )


@asynccontextmanager
async def _session(sockets: Path, name: str = "postgres") -> AsyncIterator[psycopg.AsyncConnection]:
    try:
        async with (
            asyncio.timeout(_TIMEOUT_S),
            await psycopg.AsyncConnection.connect(
                host=str(sockets), port=5432, user=USER, dbname=name, autocommit=True
            ) as connection,
        ):
            yield connection
    except (psycopg.Error, TimeoutError) as error:
        raise InvalidRequest(f"PostgreSQL does not answer: {error}") from None


class LocalDatabase:
    def __init__(self, sockets: Path) -> None:
        self._sockets = sockets
        self._connection: psycopg.AsyncConnection[tuple[Any, ...]] | None = None
        # The synchronous standbys, and the end of the WAL when they were first seen as that set.
        self._synchronous: set[str] = set()
        self._synchronous_since_lsn = 0

    async def state(self) -> DatabaseState:
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                return await self._read()
        except psycopg.Error, TimeoutError:
            if self._connection is not None:
                await self._connection.close()
            self._connection, self._synchronous = None, set()
            return DatabaseState()

    async def _read(self) -> DatabaseState:
        [(is_standby, is_streaming, received, timeline)] = await self._rows(_ROLE)
        if is_standby:
            self._synchronous = set()
            return DatabaseState(
                is_streaming=is_streaming, received_lsn=int(received), timeline=timeline
            )
        rows = await self._rows(_STANDBYS)
        [(oldest,)] = await self._rows(_OLDEST_WAL)
        oldest_lsn = (int(oldest[:8], 16) << 32) + int(oldest[8:], 16) * _WAL_SEGMENT_BYTES
        [(segment, written, waits_for_wal)] = await self._rows(_WRITTEN)
        synchronous = {name for name, _, counts, *_ in rows if counts}
        if synchronous != self._synchronous:
            self._synchronous, self._synchronous_since_lsn = synchronous, int(written)
        standbys = tuple(
            Standby(
                name=name,
                is_streaming=streams,
                is_synchronous=counts,
                lag_bytes=int(lag_bytes),
                lag_s=float(lag_s),
                is_catching_up=replayed < self._synchronous_since_lsn,
            )
            for name, streams, counts, lag_bytes, lag_s, replayed in rows
        )
        return DatabaseState(
            is_primary=True,
            received_lsn=int(written),
            timeline=int(segment[:8], 16),
            standbys=standbys,
            oldest_wal_lsn=oldest_lsn,
            waits_for_wal=waits_for_wal,
        )

    async def _rows(self, statement: str) -> list[tuple[Any, ...]]:
        if self._connection is None:
            self._connection = await psycopg.AsyncConnection.connect(
                host=str(self._sockets),
                port=5432,
                user=USER,
                dbname="postgres",
                application_name="objstore agent",
                autocommit=True,
            )
        return await (await self._connection.execute(statement.encode())).fetchall()
