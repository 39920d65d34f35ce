"""Tests the replication connection to the primary, and copies its database over it."""

from __future__ import annotations

import asyncio
import shutil
import signal
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import psutil
import psycopg
from psycopg.conninfo import make_conninfo

from objstore_core.base.db.conninfo import SILENCE
from objstore_site.embedded import programs
from objstore_site.embedded.postgres import USER
from objstore_site.failover.site import Site
from objstore_site.home import database_path
from objstore_site.home.membership import POSTGRES_PORT
from objstore_site.system import privileges

_TIMEOUT_S = 5
# For the WAL that is written during the copy, beyond the reserve below which writes are refused.
_SPARE_BYTES = 512 << 20
_DEFAULT_RESERVE_BYTES = 1 << 30
_SIZE = "SELECT sum(pg_database_size(oid))::bigint FROM pg_database"


class CloneError(Exception):
    """Says in a sentence why there is no clone."""


@dataclass(frozen=True)
class Source:
    """The primary at `address`, as this host reaches it."""

    site: Site
    address: str

    def conninfo(self, application_name: str) -> str:
        """Without the password, which must not appear on a command line."""
        tls = "sslmode=require channel_binding=require" if self.site.uses_tls else ""
        return make_conninfo(
            tls,
            host=self.address,
            port=POSTGRES_PORT,
            user=USER,
            dbname="postgres",
            connect_timeout=_TIMEOUT_S,
            application_name=application_name,
            **SILENCE,
        )

    async def test_replication(self) -> None:
        """Raises `CloneError` unless the primary answers a replication command."""
        await self._ask("IDENTIFY_SYSTEM", replication="true")

    async def clone(self, into: Path, major: int | None) -> None:
        """Make a standby's data directory, and check each file against the primary's manifest."""
        await asyncio.to_thread(shutil.rmtree, into, ignore_errors=True)
        reserve = self.site.config.database.reserve_bytes
        reserve = _DEFAULT_RESERVE_BYTES if reserve is None else reserve
        needed = int(await self._ask(_SIZE)) + _SPARE_BYTES + reserve
        free = shutil.disk_usage(into.parent).free
        if free < needed:
            raise CloneError(
                f"A clone needs {needed >> 20} MiB in {into.parent}, and {free >> 20} MiB are free."
            )
        into.mkdir()
        privileges.own(into, privileges.server_account())
        binaries = await asyncio.to_thread(programs.postgresql, major)
        # With a slot, its stream of WAL could confirm commits as if it were a standby.
        options = ["--wal-method=stream", "--no-slot", "--checkpoint=fast", "--no-password"]
        options += [f"--dbname={self.conninfo('objstore clone')}", f"--pgdata={into}"]
        await self._run(binaries / "pg_basebackup", options, into)
        await self._run(binaries / "pg_verifybackup", ["--quiet", str(into)], into)
        # Whoever starts this directory starts a standby.
        (into / "backup_manifest").rename(into / "standby.signal")
        (into / "standby.signal").write_bytes(b"")
        database_path.sync_directory(into)

    async def _ask(self, statement: str, replication: str = "false") -> str:
        try:
            async with (
                asyncio.timeout(3 * _TIMEOUT_S),
                await psycopg.AsyncConnection.connect(
                    self.conninfo("objstore agent"),
                    password=self.site.membership.cluster_password,
                    replication=replication,
                    autocommit=True,
                ) as connection,
            ):
                rows = await (await connection.execute(statement.encode())).fetchall()
        except (psycopg.Error, TimeoutError) as error:
            reason = str(error).strip().partition("\n")[0] or "it does not answer"
            raise CloneError(f"Replication from the primary fails: {reason}.") from None
        return str(rows[0][0])

    async def _run(self, program: Path, arguments: list[str], directory: Path) -> None:
        process = await asyncio.create_subprocess_exec(
            program,
            *arguments,
            stdin=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.PIPE,
            cwd="/",
            env={"LC_ALL": "C", "PGPASSWORD": self.site.membership.cluster_password},
            preexec_fn=privileges.becoming(
                privileges.server_account(),
                [program, directory / "x"],
                at_parents_death=signal.SIGKILL,
            ),
        )
        try:
            _, errors = await process.communicate()
        finally:
            if process.returncode is None:
                with suppress(psutil.Error):
                    parent = psutil.Process(process.pid)
                    for one in [*parent.children(), parent]:
                        one.kill()
                await process.wait()
        if process.returncode:
            lines = errors.decode(errors="replace").splitlines() or [f"{program.name} was killed"]
            raise CloneError(f"The clone failed: {lines[0]}.")
