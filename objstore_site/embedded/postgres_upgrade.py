"""Makes a data directory for a later major release of PostgreSQL, and leaves the original alone."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

import psycopg
from psycopg import sql

from objstore_core.base.io import strict_paths
from objstore_site.embedded import passwd_entry, programs
from objstore_site.embedded.postgres import USER, EmbeddedPostgres
from objstore_site.home import database_path
from objstore_site.system import privileges
from objstore_site.system.complaint import Complaint

_SPARE_BYTES = 512 << 20
# The copy must not start as a standby.
_LEFT_OUT = shutil.ignore_patterns("*.signal", "postmaster.pid", "lost+found")
_TABLES = """
    SELECT schemaname, tablename FROM pg_tables
     WHERE schemaname NOT IN ('pg_catalog', 'information_schema')
"""


def require_room(data: Path) -> None:
    needed, free = _SPARE_BYTES, shutil.disk_usage(data).free
    for folder, _, names in os.walk(data):
        needed += sum(_size(Path(folder, name)) for name in names)
    if free < needed:
        raise Complaint(
            f"The upgrade needs {needed >> 20} MiB beside {data}, and {free >> 20} MiB are free."
        )


def build(data: Path, major: int, sockets: Path, log: Path, say: Callable[[str], None]) -> Path:
    """Upgrade a copy of the stopped `data`, check its tables' row counts, and return its path."""
    work = data.with_name(f"{data.name}.upgrading")
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir()
    privileges.own(work, privileges.server_account())
    old, new = (EmbeddedPostgres(work / name, sockets, log=log) for name in ("old", "new"))
    try:
        say("Copying the database.")
        _copy(data, old.data)
        before = _count_rows(old)
        say(f"Upgrading the copy to PostgreSQL {major}.")
        new.initialize(major)
        _run_pg_upgrade(old, new, major)
        if _count_rows(new, analyze=True) != before:
            raise Complaint("The upgraded copy has other rows than the database.")
    except BaseException:
        shutil.rmtree(work, ignore_errors=True)
        raise
    return new.data


def install(upgraded: Path, data: Path) -> None:
    """Move the directory that `build` returned to a vacant place, and delete the workspace."""
    upgraded.rename(data)
    database_path.sync_directory(data.parent)
    shutil.rmtree(upgraded.parent, ignore_errors=True)


def _size(file: Path) -> int:
    try:
        return file.stat().st_size
    except FileNotFoundError:  # the server is still running
        return 0


def _copy(data: Path, copy: Path) -> None:
    shutil.copytree(data, copy, ignore=_LEFT_OUT)
    for name in ("postgresql.conf", "postgresql.auto.conf"):
        (copy / name).write_text("")
    if (account := privileges.server_account()) is not None:
        for path in (copy, *strict_paths.descendants(copy)):
            os.chown(path, account.uid, account.gid)


def _count_rows(server: EmbeddedPostgres, *, analyze: bool = False) -> dict[tuple[str, str], int]:
    """The server is shut down cleanly afterwards, as pg_upgrade requires."""
    try:
        server.start()
        with psycopg.connect(server.url(), autocommit=True) as connection:
            if analyze:  # pg_upgrade drops the planner's statistics
                connection.execute("ANALYZE")
            counts = {}
            for table in connection.execute(_TABLES).fetchall():
                query = sql.SQL("SELECT count(*) FROM ONLY {}").format(sql.Identifier(*table))
                counts[table] = connection.execute(query).fetchall()[0][0]
            return counts
    finally:
        server.stop()


def _run_pg_upgrade(old: EmbeddedPostgres, new: EmbeddedPostgres, major: int) -> None:
    old_programs = programs.postgresql(int((old.data / "PG_VERSION").read_text()))
    program = programs.postgresql(major) / "pg_upgrade"
    options = {
        "old-bindir": old_programs,
        "old-datadir": old.data,
        "new-bindir": program.parent,
        "new-datadir": new.data,
        "socketdir": new.sockets,
        "username": USER,
    }
    with passwd_entry.provided() as variables:
        done = subprocess.run(
            [program, "--link", *(f"--{name}={value}" for name, value in options.items())],
            check=False,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            cwd=new.data.parent,
            env={"LC_ALL": "C", "PATH": os.defpath, "TZ": "UTC", **variables},
            preexec_fn=privileges.becoming(
                privileges.server_account(), [program, new.data], at_parents_death=signal.SIGKILL
            ),
        )
    if done.returncode:
        old.stop()
        new.stop()
        cause = describe_failure(done.stdout, new.data)
        if "pg_restore: error: could not execute query" in cause:
            cause += _release_hint(old_programs, program.parent)
        raise Complaint(f"pg_upgrade failed, and the database is unchanged:\n{cause}")


def describe_failure(output: str, data: Path) -> str:
    """The end of the log that pg_upgrade names, which is deleted with the workspace."""
    for log in sorted(strict_paths.glob(data, "pg_upgrade_output.d/*/log/*.log")):
        if f'{log.name}"' in output:
            output = log.read_text(errors="replace")
            break
    # pg_restore quotes the failed command, which starts with many lines of its own bookkeeping.
    lines = output.partition("\nCommand was:")[0].strip().splitlines()
    errors = [number for number, line in enumerate(lines) if line.startswith("pg_restore: error:")]
    return "\n".join(lines[errors[0] :][:12] if errors else lines[-12:])


def _release_hint(old_programs: Path, new_programs: Path) -> str:
    old, new = (programs.version_text(to / "postgres") for to in (old_programs, new_programs))
    return (
        f"\nIf PostgreSQL {new} was released before {old}, it may not understand that schema."
        f" {new_programs} then needs a later minor release."
    )
