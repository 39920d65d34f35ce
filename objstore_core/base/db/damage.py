"""Tells damage to PostgreSQL's files from faults of its environment. It needs no driver."""

from __future__ import annotations

import re

CORRUPTED = ("XX001", "XX002")
# PostgreSQL has no SQLSTATE of its own for the damage below. It uses these, which also stand for a
# missing library or a bad setting, and libpq passes none on from a failed connection.
_AMBIGUOUS = ("", "XX000", "58P01", "58030", "55000", "22023", "3D000")
_UNCODED_DAMAGE = re.compile(
    "could not locate (a valid|required) checkpoint|could not find the database system"
    "|incorrect checksum in control file|invalid page in block|page verification failed"
    "|is not a valid data directory|WAL contains references to invalid pages"
    "|could not access status of transaction|xlog flush request|contains invalid data"
    "|contains incorrect checksum|has wrong magic|could not find redo location"
    "|contains (unexpected zero|corrupted) page|is not a btree|bad magic number in sequence"
    "|initialized with PG_CONTROL_VERSION"  # checked before the control file's checksum
    r"|could not read (file|blocks?) .*: (read (only )?\d+ of|Input/output error)"
    r'|could not open file "(base|global|pg_replslot)/[^"]*".*: (No such file|Input/output error)'
    r'|subdirectory "base/\d+" is missing|could not open critical system index'
    "|catalog is missing|could not find pg_class tuple|checksum mismatch for replication slot"
    "|could not read from (WAL|log) segment .*: Input/output error"
    "|mergejoin input data is out of order"  # an index leads to the successors of lost rows
)
_UNCODED_ENVIRONMENT = re.compile(
    "Permission denied|No space left|Read-only file|Too many open|quota exceeded"
    "|could not (write|fsync|extend|create|load library|access file|resize)|Stale file handle"
    "|could not (open|read|seek|stat) .*: (?!No such file|Input/output|read |Structure|Bad mess)"
)
# Errors of these classes cannot come from reading an intact database with a correct statement.
_UNEXPLAINED = ("XX", "58", "42", "21", "22", "23", "3F")
_NOT_PERMITTED = "42501"


class DatabaseDamaged(RuntimeError):
    """PostgreSQL's files are damaged or incomplete."""


class WrongAnswers(DatabaseDamaged):
    """Objects or access rules are missing or outdated, and reading them gives no error."""


def is_damage(sqlstate: str, message: str) -> bool:
    """Whether an error of PostgreSQL means that its files are damaged or incomplete."""
    if sqlstate not in _AMBIGUOUS:
        return sqlstate in CORRUPTED
    return bool(_UNCODED_DAMAGE.search(message)) and not _UNCODED_ENVIRONMENT.search(message)


def is_suspicious(sqlstate: str, message: str) -> bool:
    """Whether nothing in the environment explains an error. Lost catalog rows cause many kinds."""
    is_unexplained = sqlstate.startswith(_UNEXPLAINED) and sqlstate != _NOT_PERMITTED
    is_unexplained = is_unexplained and not _UNCODED_ENVIRONMENT.search(message)
    return is_unexplained or is_damage(sqlstate, message)


def is_contradiction(sqlstate: str, message: str) -> bool:
    """Whether a read met an internal error or a duplicate row. A schema change can do that once."""
    is_explained = _UNCODED_ENVIRONMENT.search(message) or "memory" in message
    return sqlstate in ("XX000", "21000") and not is_explained
