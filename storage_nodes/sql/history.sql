-- Which histories this database contains, and whether it covers what its drives hold.
-- See docs/adr/0031-recovery.md.

CREATE OR REPLACE FUNCTION history_begin(the_cause text) RETURNS database_history LANGUAGE plpgsql AS $$
BEGIN
    RETURN history_begin_with(the_cause, history_inherited(NULL, false));
END
$$;

-- history_begin_with: end the current history and begin the next. The end is a journaled change, so the
-- journal has the final position of every history but the last.
CREATE OR REPLACE FUNCTION history_begin_with(the_cause text, from_parent jsonb) RETURNS database_history
LANGUAGE plpgsql AS $$
DECLARE
    parent database_history;
    first_id bigint;
    begun database_history;
    -- A UUID of version 8 that ends with this transaction's id; see docs/formats/journal.md.
    new_id uuid := overlay(left(gen_random_uuid()::text, 24) PLACING '8' FROM 15)
                   || lpad(to_hex(pg_current_xact_id()::text::bigint), 12, '0');
BEGIN
    SELECT * INTO parent FROM database_history WHERE is_current;
    IF the_cause = 'start' AND FOUND THEN
        -- Clients may have written before anybody noticed the start.
        SELECT min(id) INTO first_id FROM change
         WHERE xid > parent.position::text::xid8 AND at >= pg_postmaster_start_time();
    END IF;
    DELETE FROM copy_hold WHERE the_cause <> 'start';  -- a recovery moves files
    UPDATE database_history SET is_current = false WHERE is_current;
    UPDATE database_history SET inherited = inherited - 'transactions'
     WHERE began < now() - interval '30 days' AND length(inherited ->> 'transactions') > 1000;
    INSERT INTO database_history (id, number, cause, server, is_current, position, first_change, lineage, inherited)
    VALUES (new_id, (SELECT coalesce(max(number), 0) + 1 FROM database_history), the_cause,
            history_server(), true, 0, coalesce(first_id, nextval('change_id_seq')),
            (SELECT lineage FROM journal_state), from_parent)
    RETURNING * INTO begun;
    RETURN begun;
END
$$;

-- history_transaction: identifies a transaction among all copies of the database, which reuse each other's ids.
CREATE OR REPLACE FUNCTION history_transaction(xid xid8, at timestamptz) RETURNS text LANGUAGE sql STABLE AS $$
    SELECT left(md5(xid::text || '/' || extract(epoch FROM at)), 16)
$$;

-- history_inherited: what this copy has of the history that it leaves, in which another copy may go on.
-- The fields are in docs/formats/journal.md, and objstore_site/recovery/shared_history.py reads them.
-- A recovery passes the position without the marks that it only accepted, and whether it took in a journal.
CREATE OR REPLACE FUNCTION history_inherited(contained bigint, has_merged boolean) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    most constant integer := 50000;
    parent database_history;
    up_to bigint;
BEGIN
    SELECT * INTO parent FROM database_history WHERE is_current;
    contained := coalesce(contained, parent.position);
    -- Transactions below the position may have been open, unlike those that are journaled.
    -- If this server has flushed the journal already, it may have added its own.
    SELECT least(greatest(xid::text::bigint - (id = 0)::integer, 0),
                 CASE WHEN origin = journal_origin() AND copied >= pg_postmaster_start_time()
                      THEN contained END)
      INTO up_to FROM journal_state WHERE NOT has_merged AND starts_with(parent.server, origin || '/');
    up_to := coalesce(up_to, contained);
    IF up_to = 0 THEN  -- as after a recovery; `change` has no index on `id`
        up_to := coalesce((SELECT c.xid::text::bigint FROM change c
                            WHERE id < parent.first_change AND c.xid < pg_snapshot_xmax(pg_current_snapshot())
                            ORDER BY c.xid DESC, id DESC LIMIT 1), 0);
    END IF;
    RETURN jsonb_strip_nulls(jsonb_build_object(
        'history', parent.id, 'position', parent.position, 'up_to', up_to,
        'last_change', (SELECT id FROM change c WHERE c.xid <= up_to::text::xid8 ORDER BY c.xid DESC, id DESC LIMIT 1),
        'transactions', (
            SELECT CASE WHEN count(*) <= most THEN coalesce(string_agg(history_transaction(xid, at), ' '), '') END
              FROM (SELECT DISTINCT xid, at FROM change WHERE xid > up_to::text::xid8 AND id >= parent.first_change
                     ORDER BY xid, at LIMIT most + 1) later),
        -- A later time than now shows that this host's clock is behind the former primary's.
        'replayed', CASE WHEN pg_last_xact_replay_timestamp() < now() THEN pg_last_xact_replay_timestamp() END));
EXCEPTION WHEN data_corrupted OR index_corrupted THEN
    RETURN '{}';
END
$$;

-- history_server: differs after every start and promotion, either of which may be that of an old copy.
CREATE OR REPLACE FUNCTION history_server() RETURNS text LANGUAGE sql AS $$
    SELECT journal_origin() || '/' || extract(epoch FROM pg_postmaster_start_time())
$$;

-- history_current: the history of the running server. It holds a lock until the transaction ends.
CREATE OR REPLACE FUNCTION history_current() RETURNS database_history LANGUAGE plpgsql AS $$
DECLARE
    current database_history;
BEGIN
    PERFORM pg_advisory_xact_lock(x'0B7EC8'::integer);
    SELECT * INTO current FROM database_history WHERE is_current AND server = history_server();
    IF NOT FOUND THEN
        current := history_begin('start');
    END IF;
    RETURN current;
END
$$;

CREATE OR REPLACE FUNCTION history_covers(mark jsonb) RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT mark IS NULL OR EXISTS (
        SELECT FROM database_history
         WHERE id = (mark ->> 'history')::uuid AND position >= (mark ->> 'position')::bigint)
$$;

-- history_awaited_members: the hosts that may have commits which another member has lost.
-- See objstore_site/failover/awaited_members.py.
CREATE OR REPLACE FUNCTION history_awaited_members() RETURNS text[] LANGUAGE sql STABLE AS $$
    SELECT string_to_array(coalesce(current_setting('objstore.awaited_members', true), ''), ',')
$$;

-- history_is_in_doubt: a drive or a standby has, or may have, data that this database lacks.
CREATE OR REPLACE FUNCTION history_is_in_doubt() RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT EXISTS (SELECT FROM drive_coverage c JOIN drive d ON d.id = c.drive_id
                    WHERE c.state <> 'covered' AND d.state <> 'removed')
        OR history_awaited_members() <> '{}'
$$;

-- history_is_outdated: this database's access rules cannot be trusted. Without a journal as evidence,
-- that takes the marks of two drives, so that one faulty drive does not stop the store.
CREATE OR REPLACE FUNCTION history_is_outdated() RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (SELECT count(*) > 0 AND (count(c.journal_number) > 0 OR count(*) >= least(2, (
                       SELECT count(*) FROM drive WHERE state <> 'removed')))
              FROM drive_coverage c JOIN drive d ON d.id = c.drive_id
             WHERE c.has_newer_rules AND d.state <> 'removed');
END
$$;

-- history_is_compared: this server has compared itself with that drive, or with NULL with any.
-- That is not asked of a database whose dispatchers have never compared anything.
CREATE OR REPLACE FUNCTION history_is_compared(the_drive integer DEFAULT NULL) RETURNS boolean
LANGUAGE sql AS $$
    SELECT NOT EXISTS (SELECT FROM drive_coverage) OR EXISTS (
        SELECT FROM drive_coverage c JOIN database_history h ON h.id = c.history
         WHERE h.is_current AND h.server = history_server() AND c.drive_id = coalesce(the_drive, c.drive_id))
$$;

-- may_collect: whether files may be removed from that drive, or with NULL from any drive or tier.
CREATE OR REPLACE FUNCTION may_collect(the_drive integer DEFAULT NULL) RETURNS boolean LANGUAGE sql AS $$
    SELECT NOT history_is_in_doubt() AND NOT metadata_is_damaged() AND history_is_compared(the_drive)
       AND NOT EXISTS (SELECT FROM copy_hold)
$$;

-- end_copy_holds: end those that ran out, or all if a write waits for space. A hold counts until this deletes
-- it, so its holder knows that it never lapsed. After a start, holders get a minute to reach the database.
CREATE OR REPLACE FUNCTION end_copy_holds(started timestamptz) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    is_full boolean;
BEGIN
    IF NOT EXISTS (SELECT FROM copy_hold) THEN
        RETURN;
    END IF;
    is_full := EXISTS (SELECT FROM job WHERE family = 'reclaim' AND key = 'shortage' AND state IN ('ready', 'leased'));
    WITH ended AS (
        DELETE FROM copy_hold
         WHERE is_full OR abs(extract(epoch FROM now() - renewed)) > lease_s AND abs(extract(epoch FROM now() - started)) > 60
        RETURNING id)
    INSERT INTO audit (actor, action, subject, detail)
    SELECT 'system', 'backup.release', id, jsonb_build_object('cause', CASE WHEN is_full THEN 'full' ELSE 'expired' END)
      FROM ended;
END
$$;

-- history_compare: record how the drives' marks compare with this database, and advance its position.
-- `seen` has the `uuid`, `mark` and `takes_marks` of each drive, and `has_newer_journal` if its journal was listed.
-- The result has the mark for the covered drives, and what to list on each unverified one.
CREATE OR REPLACE FUNCTION history_compare(seen jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    current database_history := history_current();
    newest bigint;
BEGIN
    IF EXISTS (SELECT FROM jsonb_to_recordset(seen) AS s (mark jsonb)
                WHERE (s.mark ->> 'history')::uuid = current.id AND NOT history_covers(s.mark)) THEN
        -- A virtual machine was reverted with its memory. It must not catch up with the marks.
        current := history_begin('start');
    END IF;
    PERFORM end_copy_holds(current.began);
    INSERT INTO drive_coverage AS known (drive_id, state, history, lineage, has_newer_rules)
    SELECT d.id, verdict.state, current.id,
           CASE WHEN verdict.state = 'ahead' THEN (s.mark ->> 'lineage')::uuid END,
           -- Newer data that no recovery expected may be anything. A damaged mark has position 0.
           CASE WHEN c.state <> 'covered' THEN c.has_newer_rules
                WHEN verdict.state = 'ahead' THEN (s.mark ->> 'position')::bigint > 0 END
      FROM jsonb_to_recordset(seen) AS s (uuid uuid, mark jsonb, has_newer_journal boolean)
      JOIN drive d ON d.uuid = s.uuid LEFT JOIN drive_coverage c ON c.drive_id = d.id,
      LATERAL (SELECT CASE
          WHEN NOT history_covers(s.mark) OR c.state = 'ahead' OR s.has_newer_journal THEN 'ahead'
          WHEN c.state = 'unverified' AND s.has_newer_journal IS NULL THEN 'unverified'
          ELSE 'covered' END AS state) verdict
     WHERE verdict.state IS DISTINCT FROM c.state OR c.history IS DISTINCT FROM current.id
        ON CONFLICT (drive_id) DO UPDATE
        SET state = excluded.state, history = excluded.history, lineage = excluded.lineage,
            has_newer_rules = excluded.has_newer_rules,
            journal_number = CASE WHEN known.state <> 'covered' THEN known.journal_number END;
    PERFORM owe('journal', 'examine:' || d.id)
       FROM drive_coverage c JOIN drive d ON d.id = c.drive_id
      WHERE c.state = 'ahead' AND c.has_newer_rules IS NULL AND c.journal_number IS NOT NULL
        AND seen @> jsonb_build_array(jsonb_build_object('uuid', d.uuid));

    -- A transaction that is still open must not keep the marks behind those that have committed.
    SELECT xid::text::bigint INTO newest FROM change c
     WHERE c.xid < pg_snapshot_xmax(pg_current_snapshot()) ORDER BY c.xid DESC, c.id DESC LIMIT 1;
    -- Whoever hands out a position writes it, and so waits until the standbys have it.
    IF newest > current.position OR EXISTS (
        SELECT FROM jsonb_to_recordset(seen) AS s (uuid uuid, mark jsonb, takes_marks boolean)
          JOIN drive d ON d.uuid = s.uuid JOIN drive_coverage c ON c.drive_id = d.id
         WHERE s.takes_marks AND c.state = 'covered'
           AND s.mark @> jsonb_build_object('history', current.id, 'position', current.position) IS NOT TRUE
    ) THEN
        UPDATE database_history SET position = greatest(position, newest) WHERE id = current.id
        RETURNING * INTO current;
    END IF;
    RETURN jsonb_build_object(
        'mark', jsonb_build_object('history', current.id, 'position', current.position) || coalesce((
            SELECT jsonb_build_object('lineage', lineage, 'journaled', xid::text::bigint) FROM journal_state
             WHERE snapshot IS NOT NULL AND origin = journal_origin()), '{}'),
        'may_remove', NOT history_is_in_doubt() AND NOT metadata_is_damaged() AND NOT EXISTS (SELECT FROM copy_hold),
        'is_in_doubt', history_is_in_doubt() OR metadata_is_damaged(),
        'covered', ARRAY(SELECT d.uuid FROM drive_coverage c JOIN drive d ON d.id = c.drive_id
                          WHERE c.history = current.id AND c.state = 'covered' AND d.state <> 'removed'),
        'unverified', (SELECT coalesce(jsonb_object_agg(d.uuid, c.journal_number), '{}')
                         FROM drive_coverage c JOIN drive d ON d.id = c.drive_id WHERE c.state = 'unverified'));
END
$$;
