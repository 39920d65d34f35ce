"""Checks PostgreSQL's commit log (`pg_xact`), which has no checksums.

A row that has been read remembers that its transaction committed. The journal reads every row of
`change`, so these rows are witnesses against the commit log.
"""

from __future__ import annotations

from objstore_core.base.db.conninfo import Connection
from objstore_core.base.db.damage import WrongAnswers

# About 500 samples, and at least two in each 4 KiB. A row from a dump has another xmin.
_FORGOTTEN = """
SELECT sample.xid::text
  FROM (SELECT xid::text::bigint FROM change c ORDER BY c.xid LIMIT 1) oldest,
       (SELECT xid::text::bigint FROM change c ORDER BY c.xid DESC LIMIT 1) newest,
       generate_series(newest.xid, oldest.xid, -least(8192, 1 + (newest.xid - oldest.xid) / 500)) n,
       LATERAL (SELECT xid, xmin FROM change WHERE xid >= n::text::xid8 ORDER BY xid LIMIT 1) sample
 WHERE CASE WHEN sample.xmin = sample.xid::xid THEN pg_xact_status(sample.xid) = 'aborted' END
 LIMIT 1
"""
# The last 2,000 transactions that have ended here, and at least four in each earlier sector.
_ROLLED_BACK = """
SELECT ARRAY(
    SELECT n FROM (SELECT generate_series(newest, greatest(oldest, newest - 2000), -1)
                   UNION SELECT generate_series(newest, oldest, -509)) sample (n)
     WHERE pg_xact_status(n::text::xid8) = 'aborted')
  FROM (SELECT pg_snapshot_xmin(pg_current_snapshot())::text::bigint - 1) ended (newest),
       LATERAL (SELECT greatest(3, newest - age(datfrozenxid)) FROM pg_database
                 WHERE datname = current_database()) frozen (oldest)
"""
FIRST_COMMITTED = """
SELECT n FROM unnest(%s::bigint[]) n WHERE pg_xact_status(n::text::xid8) = 'committed' LIMIT 1
"""


def sample_rolled_back(standby: Connection) -> list[int]:
    """For the primary to confirm. A standby's rows do not remember that they were read."""
    return [xid for (xids,) in standby.execute(_ROLLED_BACK) for xid in xids]


def verify(connection: Connection) -> None:
    """Raises `WrongAnswers` if a committed transaction now counts as rolled back."""
    [(has_table,)] = connection.execute("SELECT to_regclass('change') IS NOT NULL")
    if has_table and (found := connection.execute(_FORGOTTEN).fetchone()):
        raise WrongAnswers(f"The commit log has lost transaction {found[0]}.")
