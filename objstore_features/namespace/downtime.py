"""SQL that notices that this whole cell was down, and finds the buckets that must wait.

Any other cell may have taken buckets over meanwhile, and is *unconfirmed* until
`failover.confirmation` has found out. The heartbeat is in the database, so that the restart of one
serving process does not count as downtime.
"""

from __future__ import annotations

HEARTBEAT_S = 2.0
# As long as a lease, after which an automatic failover can begin.
MAX_GAP_S = 15

# For the row `s` of `namespace_state`. A cell of 0.4.0 has no heartbeat, but keeps `synced`
# current, which a recovery also sets.
UNCONFIRMED = f"""
CASE WHEN coalesce(s.running_at, CASE WHEN s.is_rejoining THEN '-infinity' ELSE s.synced END)
          < greatest(now() - interval '{MAX_GAP_S} seconds', pg_postmaster_start_time())
     THEN (SELECT jsonb_agg(c.name) FROM namespace_cell c, namespace n WHERE c.name <> n.cell)
     ELSE s.unconfirmed END
"""
# It waits for no lock and no database standby. If it is lost, the next one finds the same gap.
HEARTBEAT = f"""
UPDATE namespace_state s SET running_at = now(), unconfirmed = {UNCONFIRMED}
 WHERE is_single IN (SELECT is_single FROM namespace_state FOR UPDATE SKIP LOCKED)
RETURNING set_config('synchronous_commit', 'off', true)
"""
# The `name` of each of this cell's buckets, with each of the given cells as `peer` that a failover
# could have made its home. The cell that it failed over from counts once that has returned.
WAITING = """(
SELECT e.name, peer FROM namespace_bucket e JOIN namespace n USING (cell), unnest(%s::text[]) peer
 WHERE peer = e.standby OR EXISTS (
    SELECT FROM namespace_mirror m
     WHERE m.bucket_id = e.id AND m.cell = peer AND m.purpose <> 'drop'
       AND (peer <> e.failed_from OR m.peer_incarnation <> ''))) waiting
"""
AWAITED_BY = f"SELECT peer FROM {WAITING} WHERE name = %s LIMIT 1"
COUNTS = f"SELECT peer, count(*) FROM {WAITING} GROUP BY peer ORDER BY peer"
BUCKET_IDS = f"SELECT DISTINCT b.id FROM {WAITING} JOIN bucket b USING (name)"
