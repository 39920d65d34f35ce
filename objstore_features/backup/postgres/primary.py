"""A session with the current primary: what it allows, its WAL position and the replication slot."""

from __future__ import annotations

import select
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from datetime import datetime
from functools import cached_property
from typing import Any

import psycopg
from psycopg.conninfo import make_conninfo

from objstore_core.base import clock
from objstore_core.base.config import config
from objstore_core.base.db import conninfo
from objstore_core.base.errors import BackupError, BackupUnavailable
from objstore_features.backup import timelines
from objstore_features.backup.destinations.base import Check
from objstore_features.backup.timelines import Span

SLOT = "objstore_backup"
_NAME = "objstore backup"
# The session holds a lock while it idles through a whole base backup.
_SESSION = {"idle_session_timeout": 0}
_PROBE_TIMEOUT_S = 60.0
_WAL_MESSAGE_HEADER_BYTES = 25
_DAMAGE = ("58P01", "58030", "XX001")  # undefined_file, io_error, data_corrupted
_OTHER_DATABASES = """
SELECT string_agg(datname, ', ' ORDER BY datname) FROM pg_database
 WHERE NOT datistemplate AND datname NOT IN ('postgres', current_database())
"""


class Primary:
    """The tools connect to the same server as this session, even if the URL lists several."""

    def __init__(self, connection: conninfo.Connection) -> None:
        self._connection = connection
        info = connection.info
        self.major, self.user, self.database = info.server_version // 10_000, info.user, info.dbname
        self._parameters = conninfo.parameters(config().database, _NAME)
        self._parameters |= {"host": info.host, "hostaddr": info.hostaddr, "port": info.port}

    def now(self) -> datetime:
        """By the server's clock, which also stamps the commits."""
        found: datetime = self._one("SELECT clock_timestamp()")
        return found

    def flushed_lsn(self) -> int:
        return timelines.parse_lsn(self._one("SELECT pg_current_wal_flush_lsn()::text"))

    def commit_marker(self) -> datetime:
        """Commit something. Recovery can stop at a time only if a later commit is in the WAL."""
        at: datetime = self._one(
            "UPDATE backup_state SET polled = clock_timestamp() RETURNING polled"
        )
        return at

    @cached_property
    def segment_bytes(self) -> int:
        return int(self._one("SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'"))

    def other_databases(self) -> str:
        """The names of the databases that a base backup would copy besides ours."""
        return str(self._one(_OTHER_DATABASES) or "")

    def history(self) -> list[Span]:
        """The server's timelines. Raises `BackupUnavailable` if it allows no replication."""
        role = "SELECT rolsuper OR rolreplication FROM pg_roles WHERE rolname = session_user"
        if not self._one(role):
            raise BackupUnavailable(f"The role {self.user} lacks the REPLICATION privilege.")
        if self._one("SHOW max_wal_senders") == "0":
            raise BackupUnavailable("The server's max_wal_senders is 0.")
        if "sslpassword" in self._parameters:
            raise BackupUnavailable("PostgreSQL's tools cannot be given an sslpassword safely.")
        replication = make_conninfo(**self._parameters, replication="true")
        try:
            with psycopg.connect(replication, autocommit=True) as connection:
                timeline = int(_second_column(connection, "IDENTIFY_SYSTEM"))
                asked = f"TIMELINE_HISTORY {timeline}"
                content = _second_column(connection, asked) if timeline > 1 else b""
        except psycopg.OperationalError as error:
            if "pg_hba.conf" not in str(error) and "startup parameter" not in str(error):
                raise
            reason = " ".join(str(error).split())
            raise BackupUnavailable(f"The server refuses replication: {reason}") from None
        return timelines.parse_history(timeline, content)

    def has_removed(self, timeline: int, lsn: int) -> bool:
        """Whether the server no longer has the WAL file with this position.

        The tools show only the server's message, which is in its language, so this asks again to
        get the SQLSTATE.
        """
        return self._stream(timeline, lsn, lsn) == psycopg.errors.UndefinedFile.sqlstate

    def has_damaged_wal(self, timeline: int, start: int, end: int) -> bool:
        """Whether a WAL file with these positions is absent, too short or unreadable."""
        return self._stream(timeline, start - start % self.segment_bytes, end) in _DAMAGE

    def switch_wal(self) -> None:
        """Begin a new WAL file. If the role may not, the next attempt at a base backup does it."""
        with suppress(psycopg.errors.InsufficientPrivilege):
            self._one("SELECT pg_switch_wal()")

    def _stream(self, timeline: int, start: int, end: int) -> str | None:
        command = f"START_REPLICATION PHYSICAL {timelines.format_lsn(start)} TIMELINE {timeline}"
        replication = make_conninfo(**self._parameters, replication="true")
        with closing(psycopg.connect(replication, autocommit=True)) as connection:
            return _streaming_error(connection, command, end - start)

    def tool_arguments(self) -> tuple[list[str], dict[str, str]]:
        """The arguments and environment variables that connect a tool. Only those have secrets."""
        public = {key: value for key, value in self._parameters.items() if key != "password"}
        password = self._parameters.get("password")
        arguments = ["--no-password", "--dbname", make_conninfo(**public)]
        return arguments, {"PGPASSWORD": password} if password else {}

    def why_no_slot(self) -> str:
        """Empty if a slot on this server cannot fill its disk."""
        if self._one("SHOW max_slot_wal_keep_size") == "-1":
            return "The server's max_slot_wal_keep_size is unlimited."
        if self._one("SHOW max_replication_slots") == "0":
            return "The server's max_replication_slots is 0."
        return ""

    def has_slot(self) -> bool:
        """Whether the slot exists and still keeps WAL."""
        return bool(
            self._one(
                "SELECT restart_lsn IS NOT NULL AND wal_status <> 'lost'"
                " FROM pg_replication_slots WHERE slot_name = %s",
                SLOT,
            )
        )

    def create_slot(self) -> None:
        if self.has_slot():
            return
        self.drop_slot()
        try:
            self._one("SELECT pg_create_physical_replication_slot(%s, true)", SLOT)
        except psycopg.errors.DuplicateObject:
            return  # Patroni was quicker

    def advance_slot(self, lsn: int) -> None:
        """Let the server recycle the WAL before the segment that contains `lsn`."""
        self._one(
            "SELECT pg_replication_slot_advance(slot_name, %s::pg_lsn) FROM pg_replication_slots"
            " WHERE slot_name = %s AND restart_lsn < %s::pg_lsn AND NOT active",
            timelines.format_lsn(lsn),
            SLOT,
            timelines.format_lsn(lsn),
        )

    def drop_slot(self) -> None:
        self._one(
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots"
            " WHERE slot_name = %s AND NOT active",
            SLOT,
        )

    @contextmanager
    def lock(self, name: str, check: Check, wait_s: float = 0) -> Iterator[bool]:
        """A cluster-wide lock; yields whether it was obtained."""
        key, until = f"{_NAME} {name}", clock.monotonic() + wait_s
        while not (is_held := self._one("SELECT pg_try_advisory_lock(hashtext(%s))", key)):
            if clock.monotonic() >= until:
                break
            check()
            self._one("SELECT pg_sleep(0.2)")
        try:
            yield is_held
        finally:
            if is_held and not self._connection.closed:
                self._one("SELECT pg_advisory_unlock(hashtext(%s))", key)

    def _one(self, statement: str, *parameters: object) -> Any:
        row = self._connection.execute(statement, parameters or None).fetchone()
        return row[0] if row else None


@contextmanager
def connect() -> Iterator[Primary]:
    """A session with whichever server is the primary now. Its errors become `BackupError`."""
    try:
        with conninfo.connect(config().database, _NAME, autocommit=True) as connection:
            for name, value in _SESSION.items():
                connection.execute(
                    "SELECT set_config(name, %s, false) FROM pg_settings WHERE name = %s",
                    (str(value), name),
                )
            yield Primary(connection)
    except psycopg.Error as error:
        raise BackupError(f"PostgreSQL failed: {' '.join(str(error).split())}") from error


def _second_column(connection: psycopg.Connection[Any], command: str) -> bytes:
    """A replication connection understands only the simple query protocol."""
    result = connection.pgconn.exec_(command.encode())
    if result.status != psycopg.pq.ExecStatus.TUPLES_OK:
        raise BackupError(f"{command} failed: {result.error_message.decode(errors='replace')}")
    return bytes(result.get_value(0, 1) or b"")


def _streaming_error(
    connection: psycopg.Connection[Any], command: str, size_bytes: int
) -> str | None:
    """The SQLSTATE with which streaming fails before it has sent this much WAL, or any for 0."""
    server, poller = connection.pgconn, select.poll()
    poller.register(server.socket, select.POLLIN)
    result: psycopg.pq.abc.PGresult | None = server.exec_(command.encode())
    until = clock.monotonic() + _PROBE_TIMEOUT_S
    while result is not None and result.status == psycopg.pq.ExecStatus.COPY_BOTH:
        length, message = server.get_copy_data(1)
        if length < 0:
            result = server.get_result()
        elif bytes(message[:1]) == b"w":
            size_bytes -= length - _WAL_MESSAGE_HEADER_BYTES
            if size_bytes <= 0:
                return None
        elif clock.monotonic() > until:
            return None
        elif length == 0 and poller.poll(1000):
            server.consume_input()
    state = result.error_field(psycopg.pq.DiagnosticField.SQLSTATE) if result else None
    return state.decode() if state else None
