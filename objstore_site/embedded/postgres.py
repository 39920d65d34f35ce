"""An embedded PostgreSQL in a directory of ours.

Here: making the data directory, starting, adopting and stopping one postmaster that listens on a
Unix socket and, if `shared`, on the cluster's network. Not here: databases and migrations.

Promise: the server is durable (fsync, full_page_writes and synchronous_commit stay on). It is
stopped when its parent dies. A postmaster of the same data directory that survived is adopted,
never doubled.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from time import monotonic
from urllib.parse import quote

import psutil

from objstore_core.base.io import strict_paths
from objstore_core.base.io.files import replace_durably
from objstore_core.base.settings.sections import drive_reserve
from objstore_site.embedded import (
    passwd_entry,
    postgres_failure,
    programs,
    startup_progress,
    text_files,
)
from objstore_site.embedded.postgres_lock import DEFAULT_PORT, DataDirectoryLock, in_use_message
from objstore_site.home import database_path, ownership
from objstore_site.home.directory import LONGEST_SOCKET_DIRECTORY
from objstore_site.home.membership import Membership
from objstore_site.system import pid_files, privileges
from objstore_site.system.waiting import NotInTime, wait_until
from storage_nodes.volumes.new_tree import made_durable

USER = "objstore"
REPORT_EVERY_S = 2.0
# While a starting server does not claim to be ready.
_ASK_EVERY_S = 0.25
_CREATE_DATABASE = r"""
SELECT 'CREATE DATABASE objstore TEMPLATE template0'
 WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = 'objstore') \gexec
"""
_CLUSTER_HBA = f"""\
local all all trust
local replication all trust
host objstore {USER} all scram-sha-256
host replication {USER} all scram-sha-256
"""

# For one machine shared with everything else; what matters is said beside each value.
TUNING = {
    "listen_addresses": "",
    "max_connections": "100",
    "shared_buffers": "256MB",
    "effective_cache_size": "1GB",
    "work_mem": "8MB",
    "maintenance_work_mem": "128MB",
    "wal_level": "replica",
    "max_wal_senders": "10",  # standbys, the WAL archiver, and two for each base backup
    "max_slot_wal_keep_size": "4GB",  # a stalled WAL archiver or standby cannot fill the disk
    "min_wal_size": "80MB",  # what `shrink_wal` leaves; a busy server recycles as much as it needs
    "max_wal_size": "2GB",  # fewer checkpoints under a burst of small objects
    "checkpoint_timeout": "10min",
    "checkpoint_completion_target": "0.9",
    "random_page_cost": "1.1",
    "jit": "off",  # our statements take microseconds; compiling them takes milliseconds
    "autovacuum_naptime": "15s",
    "autovacuum_vacuum_cost_limit": "1000",
    "max_pred_locks_per_transaction": "10",  # saves memory; nothing is serializable
    "max_worker_processes": "4",
    "max_logical_replication_workers": "0",  # saves the launcher's process
    "max_parallel_workers_per_gather": "0",
    "timezone": "UTC",
    "log_timezone": "UTC",
    "log_min_messages": "warning",
    "log_line_prefix": "%m [%p] %e ",
    "unix_socket_permissions": "0700",
}

# From this size, a disk has room for the WAL that `TUNING` allows.
LARGE_DISK_MIB = 16 << 10


def memory_settings(shared_buffers_bytes: int) -> dict[str, str]:
    """What `database.shared_buffers` changes in `TUNING`."""
    size_mib = shared_buffers_bytes >> 20
    return {
        "shared_buffers": f"{size_mib}MB",
        "maintenance_work_mem": f"{min(size_mib // 2, 128)}MB",
    }


def wal_settings(size_bytes: int, free_bytes: int) -> dict[str, str]:
    """What a small or nearly full disk changes in `TUNING`."""
    size_mib, free_mib = size_bytes >> 20, free_bytes >> 20
    # WAL that grows after the drives have filled must fit into their reserve.
    share_mib = min(size_mib // 16, drive_reserve(size_bytes, 0, None) >> 21)
    found = {}
    if size_mib < LARGE_DISK_MIB:
        found["max_slot_wal_keep_size"] = f"{max(64, share_mib)}MB"
    if size_mib < LARGE_DISK_MIB or free_mib < 4096:
        most_mib = max(32, min(share_mib, free_mib // 4))  # at least two segments
        found |= {"max_wal_size": f"{most_mib}MB", "min_wal_size": f"{min(most_mib, 80)}MB"}
    return found


class EmbeddedPostgres:
    """One postmaster over one data directory."""

    def __init__(
        self,
        data: Path,
        sockets: Path,
        *,
        log: Path | None = None,
        settings: dict[str, str] | None = None,
        shared: Membership | None = None,
        pem: str = "",
        is_private: bool = False,
    ) -> None:
        """With `is_private`, a shared server gets its password but stays off the network."""
        assert len(str(sockets)) <= LONGEST_SOCKET_DIRECTORY, sockets
        self.data = data
        self.sockets = sockets
        self.log = log
        self.shared = shared
        self._pem = pem
        self._is_private = is_private
        self.settings = {**TUNING, **(settings or {})}
        self._log_offset = 0
        self._ask_at = 0.0
        self._last_failure = ""
        # Told now and then how far a long recovery has got.
        self.on_progress: Callable[[str], None] = _to_stderr
        self.process: psutil.Process | subprocess.Popen[bytes] | None = None

    def url(self, database: str = "objstore") -> str:
        """Where one of its databases is."""
        return f"postgresql://{USER}@/{database}?host={quote(str(self.sockets))}"

    def start(self, *, timeout_s: float = 120) -> None:
        """Make the data directory where there is none, start or adopt the server, wait till it
        answers.

        A predecessor that is still going down is waited for. So is a crash recovery: `timeout_s`
        limits only the time without progress.
        """
        account = privileges.server_account()
        if not strict_paths.exists(self.data / "PG_VERSION"):
            self.initialize(None)
        self.process = None

        def answers() -> bool:
            if not is_alive(self.process):
                self._refuse_a_failed_start()
                self.process = self.postmaster() or self._launch_if_unused(account)
            return self.process is not None and self._answers()

        self._wait_while_progressing(answers, timeout_s)
        if self.shared is not None:
            import psycopg.sql  # noqa: PLC0415

            with psycopg.connect(self.url("postgres"), autocommit=True) as connection:
                hashed = connection.pgconn.encrypt_password(
                    self.shared.password.encode(), USER.encode(), b"scram-sha-256"
                )
                connection.execute(
                    psycopg.sql.SQL("ALTER ROLE CURRENT_USER PASSWORD {}").format(hashed.decode())
                )

    def provide_database(self) -> None:
        """Create the store's database on the running server, unless it exists."""
        if failure := self._run_sql(_CREATE_DATABASE):
            if isinstance(self.process, subprocess.Popen):
                postgres_failure.raise_logged_damage(self.log, self._log_offset, is_ready=True)
            raise postgres_failure.error_for("", f"The database cannot be created: {failure}")

    def postmaster(self) -> psutil.Process | None:
        """The living postmaster of this data directory, whoever started it."""
        return pid_files.owner(self.data / "postmaster.pid", "postgres")

    def stop(self, *, timeout_s: float = 60) -> None:
        """Fast shutdown: sessions are ended, a checkpoint is written; then kill what would not
        go.
        """
        server = self.process or self.postmaster()
        self.process = None
        if server is None:
            return
        try:
            server.send_signal(signal.SIGINT)
            server.wait(timeout_s)
        except psutil.TimeoutExpired, subprocess.TimeoutExpired:
            server.send_signal(signal.SIGQUIT)
            server.wait(timeout_s)
        except psutil.NoSuchProcess:
            pass

    @property
    def _lock(self) -> DataDirectoryLock:
        port = int(self.settings.get("port", DEFAULT_PORT))
        return DataDirectoryLock(self.data, self.sockets, port)

    def _wait_while_progressing(self, is_done: Callable[[], bool], timeout_s: float) -> None:
        last, advanced_at, reported_at = None, monotonic(), monotonic()
        while True:
            with suppress(NotInTime):
                return wait_until(is_done, what="", timeout_s=min(timeout_s, 1))
            progress = startup_progress.observe(self.data)
            if progress is not None and progress != last:
                last, advanced_at = progress, monotonic()
            if monotonic() - advanced_at > timeout_s:
                stalled = f"; no progress since: {last.text}" if last else ""
                cause = stalled or f": {self._last_failure}"
                raise NotInTime(f"waited {timeout_s:.0f} s for PostgreSQL to start{cause}")
            if progress is not None and monotonic() - reported_at >= REPORT_EVERY_S:
                reported_at = monotonic()
                self.on_progress(progress.text)

    def _prepare(self, account: privileges.Account | None) -> None:
        ownership.repair_database(self.data, account)
        if (
            account is None
            and strict_paths.exists(self.sockets)
            and self.sockets.stat().st_uid != os.geteuid()
        ):
            for stale in strict_paths.glob(self.sockets, ".s.PGSQL.*"):
                stale.unlink()
            self.sockets.rmdir()
        self.sockets.mkdir(parents=True, exist_ok=True)
        privileges.own(self.sockets, account)

    def initialize(self, major: int | None) -> None:
        """Make the data directory, for this major version or the default one."""
        account, initdb = privileges.server_account(), programs.postgresql(major) / "initdb"
        # Built under another name and renamed: an interrupted initdb is never taken for a database.
        draft = self.data.with_name(self.data.name + ".new")
        shutil.rmtree(draft, ignore_errors=True)
        draft.mkdir(parents=True)
        privileges.own(draft, account)
        command = [str(initdb), "-D", str(draft), "-U", USER, "--auth=trust"]
        command += ["--encoding=UTF8", "--locale=C", "--data-checksums", "--no-instructions"]
        with made_durable(draft), passwd_entry.provided() as variables:
            done = subprocess.run(
                [*command, "--no-sync"],
                check=False,
                capture_output=True,
                preexec_fn=privileges.becoming(
                    account, [initdb, draft / "x"], at_parents_death=signal.SIGKILL
                ),
                env=_environment() | variables,
                cwd="/",
            )
            if done.returncode != 0:
                shutil.rmtree(draft, ignore_errors=True)
                raise RuntimeError(f"initdb failed: {done.stderr.decode(errors='replace').strip()}")
        draft.rename(self.data)
        database_path.sync_directory(self.data.parent)

    def _launch_if_unused(
        self, account: privileges.Account | None
    ) -> subprocess.Popen[bytes] | None:
        if not self._lock.is_in_use():
            self._prepare(account)  # before locking, because it may replace the directory
            with self._lock.acquire() as lock:
                if lock is not None:
                    for file in text_files.renew(self.data):
                        self.on_progress(f"{file} was damaged, and has been written again")
                    return self._launch(account, lock)
        self._lock.end_orphaned_backends()
        self._last_failure = in_use_message(self.data)
        return None

    def _launch(self, account: privileges.Account | None, lock: int) -> subprocess.Popen[bytes]:
        options = {**self.settings, "unix_socket_directories": str(self.sockets)}
        if self.shared is not None and not self._is_private:
            # initdb's own file trusts connections from loopback.
            rules = self.data / "cluster_hba.conf"
            rules.write_text(
                _CLUSTER_HBA.replace("host ", "hostssl ") if self._pem else _CLUSTER_HBA
            )
            rules.chmod(0o644)
            options |= {"listen_addresses": self.shared.address, "hba_file": str(rules)}
        if self._pem:
            pem, owner = self.data / "server.pem", self.data.stat()
            replace_durably(pem, self._pem)
            os.chown(pem, owner.st_uid, owner.st_gid)
            options |= {"ssl": "on", "ssl_cert_file": str(pem), "ssl_key_file": str(pem)}
        postgres = programs.postgresql(self._major()) / "postgres"
        command = [str(postgres), "-D", str(self.data)]
        for name, value in options.items():
            command += ["-c", f"{name}={value}"]
        output = self.log.open("ab") if self.log else subprocess.DEVNULL
        self._log_offset = self.log.stat().st_size if self.log else 0
        try:
            return subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
                preexec_fn=privileges.becoming(
                    account,
                    [postgres, self.data / "x", self.sockets],
                    at_parents_death=signal.SIGINT,
                ),
                pass_fds=[lock],
                env=_environment(),
                cwd="/",
            )
        finally:
            if self.log:
                output.close()  # type: ignore[union-attr]  # a file exactly when there is a log

    def _major(self) -> int:
        """Which major version made the data directory."""
        return int((self.data / "PG_VERSION").read_text().split(".")[0])

    def _answers(self) -> bool:
        ours = self.process if isinstance(self.process, subprocess.Popen) else None
        should_answer = ours and postgres_failure.claims_to_be_ready(self.data, ours.pid)
        if not should_answer and monotonic() < self._ask_at:
            return False
        self._ask_at = monotonic() + _ASK_EVERY_S
        if not (message := self._run_sql("")):
            return True
        # Asked again, because the server may have finished a crash recovery in between.
        if should_answer and self._accepts_connections() and (message := self._run_sql("")):
            postgres_failure.raise_logged_damage(self.log, self._log_offset, is_ready=True)
            sqlstate = postgres_failure.logged_sqlstate(self.log, self._log_offset)
            raise postgres_failure.error_for(sqlstate, f"PostgreSQL refuses connections: {message}")
        if ours:  # each connection may crash it
            postgres_failure.raise_logged_damage(self.log, self._log_offset)
        self._last_failure = message
        return False

    def _accepts_connections(self) -> bool:
        """True also if it then rejects ours; False while it starts, recovers or does not answer."""
        program = programs.postgresql(self._major()) / "pg_isready"
        command = [str(program), "--quiet", f"--dbname={self.url('postgres')}"]
        return subprocess.run(command, check=False, env=_environment(), cwd="/").returncode == 0

    def _run_sql(self, script: str) -> str:
        """Returns the error, if any. A driver would take 12 MiB of the runner for good."""
        psql = programs.postgresql(self._major()) / "psql"
        done = subprocess.run(
            [psql, "--no-psqlrc", "--no-password", "--set=ON_ERROR_STOP=1", self.url("postgres")],
            check=False,
            input=script,
            capture_output=True,
            errors="replace",
            env=_environment() | {"PGCONNECT_TIMEOUT": "5"},
            cwd="/",
        )
        if done.returncode == 0:
            return ""
        return " ".join(done.stderr.split()) or f"psql ended with exit code {done.returncode}"

    def _refuse_a_failed_start(self) -> None:
        """A start of ours that ended is an error, unless a predecessor was in its way."""
        if not isinstance(self.process, subprocess.Popen):
            return
        self._last_failure = words = postgres_failure.logged_cause(self.log, self._log_offset)
        sqlstate = postgres_failure.logged_sqlstate(self.log, self._log_offset)
        if sqlstate != postgres_failure.LOCK_FILE_EXISTS:
            message = f"PostgreSQL ended with exit code {self.process.returncode}: {words}"
            raise postgres_failure.error_for(sqlstate, message)


def is_alive(server: psutil.Process | subprocess.Popen[bytes] | None) -> bool:
    """Does this process, ours or adopted, still run?"""
    if server is None:
        return False
    if isinstance(server, subprocess.Popen):
        return server.poll() is None
    try:
        return bool(server.is_running() and server.status() != psutil.STATUS_ZOMBIE)
    except psutil.NoSuchProcess:
        return False


def create_database(url: str, name: str, *, template: str = "template0") -> None:
    """Make a database on the server of `url`, where there is none of that name."""
    import psycopg  # noqa: PLC0415

    with psycopg.connect(url, autocommit=True) as connection:
        known = connection.execute("select 1 from pg_database where datname = %s", [name])
        if known.fetchone() is None:
            connection.execute(f'create database "{name}" template "{template}"')  # type: ignore[call-overload]  # an identifier of ours


def _to_stderr(text: str) -> None:
    sys.stderr.write(f"{text}.\n")


def _environment() -> dict[str, str]:
    """Nothing inherited: PG* variables and locales of a user must not change the server."""
    return {"LC_ALL": "C", "PATH": os.defpath, "TZ": "UTC"}
