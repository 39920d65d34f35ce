-- How far the `change` table may be read and pruned.

-- change_horizon: every transaction of this database below this id has ended, so no change can appear
-- there any more. Transaction ids are shared by the whole server; one counts as ours unless it is seen in
-- another database.
CREATE OR REPLACE FUNCTION change_horizon() RETURNS xid8 LANGUAGE plpgsql AS $$
DECLARE
    visible pg_snapshot := pg_current_snapshot();
    ours xid8[];
BEGIN
    -- Activity must be read after the snapshot: a backend's slot may be reused while it is read.
    PERFORM pg_stat_clear_snapshot();
    ours := ARRAY(
        SELECT running FROM pg_snapshot_xip(visible) running
        WHERE NOT EXISTS (SELECT FROM pg_stat_activity a
                          WHERE a.backend_xid = running::xid AND a.datname <> current_database())
          AND NOT EXISTS (SELECT FROM pg_prepared_xacts p
                          WHERE p.transaction = running::xid AND p.database <> current_database()));
    -- A transaction that has ended since the snapshot is not seen in any database, and holds nothing back.
    RETURN least(pg_snapshot_xmax(visible), pg_current_xact_id_if_assigned(), (
        SELECT running FROM unnest(ours) running
        WHERE NOT pg_visible_in_snapshot(running, pg_current_snapshot())
        ORDER BY running LIMIT 1));
END
$$;

-- change_lag: the age in seconds of the first change after a position; 0 if there is none.
CREATE OR REPLACE FUNCTION change_lag(after_xid xid8, after_id bigint) RETURNS double precision
LANGUAGE sql STABLE AS $$
    SELECT greatest(0, (
        SELECT extract(epoch FROM now() - at)::double precision FROM change
        WHERE (xid, id) > (after_xid, after_id) ORDER BY xid, id LIMIT 1))
$$;

-- change_consumed: the position that the journal and every unexpired cursor have reached. No row before the
-- journal has started.
CREATE OR REPLACE FUNCTION change_consumed() RETURNS TABLE (xid xid8, id bigint) LANGUAGE sql STABLE AS $$
    SELECT s.xid, s.id FROM journal_state s
    UNION ALL
    SELECT c.xid::text::xid8, c.change_id FROM feed_cursor c, journal_state WHERE c.state <> 'expired'
    ORDER BY 1, 2 LIMIT 1
$$;
