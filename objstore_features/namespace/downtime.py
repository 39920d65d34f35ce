"""Notices that this whole cell was down, and marks the other cells as unconfirmed.

Any of them may have taken buckets over meanwhile; `failover.confirmation` finds out. The heartbeat
is in the database, so that the restart of a single process or host does not count as downtime.
"""

from __future__ import annotations

HEARTBEAT_S = 5.0

_OTHERS = "(SELECT jsonb_agg(c.name) FROM namespace_cell c, namespace n WHERE c.name <> n.cell)"
# A process runs this before it serves its first request. A cell port of 0.4.0 has no heartbeat,
# but keeps `synced` current, which a recovery also sets.
AT_START = f"""
UPDATE namespace_state SET running_at = now(), unconfirmed = {_OTHERS}
 WHERE greatest(running_at, CASE WHEN is_rejoining THEN '-infinity' ELSE synced END)
     < greatest(now() - interval '15 seconds', pg_postmaster_start_time())
"""
# A gap here means that the database was down or the host frozen; a database failover is shorter.
# It waits for no lock and no database standby. If it is lost, the next one finds the same gap.
HEARTBEAT = f"""
UPDATE namespace_state SET running_at = now(), unconfirmed = CASE
       WHEN running_at < now() - interval '1 minute' THEN {_OTHERS} ELSE unconfirmed END
 WHERE is_single IN (SELECT is_single FROM namespace_state FOR UPDATE SKIP LOCKED)
RETURNING set_config('synchronous_commit', 'off', true)
"""
