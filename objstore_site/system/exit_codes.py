"""The codes by which a child process tells the runner why it failed."""

from __future__ import annotations

import sys
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from enum import IntEnum

from objstore_core.base.config import environment
from objstore_core.base.errors import DatabaseUnavailable
from objstore_site.system.marks import MARK

# A broken connection, a shutdown, a primary that became a standby, and no free connection.
_UNAVAILABLE_SQLSTATES = ("08", "57P", "25006", "53300")


class ExitCode(IntEnum):
    """The values are those of sysexits.h."""

    FAILED = 1
    DATABASE_DAMAGED = 65
    SERVER_UNAVAILABLE = 69


def causes(error: BaseException | None) -> Iterator[BaseException]:
    """The error and those that led to it, including any that `from None` hides."""
    seen = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        yield error
        error = error.__cause__ or error.__context__


def is_server_unavailable(error: BaseException) -> bool:
    """Whether PostgreSQL or Redis was out of reach, as during a failover."""
    return any(map(_is_unavailable, causes(error)))


def of(error: BaseException) -> ExitCode:
    """The exit code for an error. Only the runner's children use more than `FAILED`."""
    is_reported = MARK in environment() and is_server_unavailable(error)
    return ExitCode.SERVER_UNAVAILABLE if is_reported else ExitCode.FAILED


@contextmanager
def reported() -> Iterator[None]:
    """Exit with the code for any error that leaves the block."""
    try:
        yield
    except (Exception, SystemExit) as error:
        if of(error) is ExitCode.FAILED or (isinstance(error, SystemExit) and not error.code):
            raise
        if not isinstance(error, SystemExit):
            traceback.print_exc()
        elif isinstance(error.code, str):
            sys.stderr.write(f"{error.code}\n")
        sys.exit(int(of(error)))


def _is_unavailable(error: BaseException) -> bool:
    # A library that was never imported has raised nothing.
    psycopg, redis = sys.modules.get("psycopg"), sys.modules.get("redis")
    if psycopg and isinstance(error, psycopg.Error):
        if error.sqlstate is None:
            return isinstance(error, psycopg.OperationalError | psycopg.InterfaceError)
        return bool(error.sqlstate.startswith(_UNAVAILABLE_SQLSTATES))
    if redis and isinstance(error, redis.ConnectionError | redis.TimeoutError):
        return True
    return isinstance(error, DatabaseUnavailable)
