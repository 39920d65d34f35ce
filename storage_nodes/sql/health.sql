-- What the health loop writes down about nodes and drives.

-- node_seen: a node answered; `seen` is its list of drives (node-protocol.md, operation `drives`).
-- A drive that is back is active again, or draining if it was being emptied; a removed one stays so.
CREATE OR REPLACE FUNCTION node_seen(the_node uuid, the_host text, seen jsonb) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    UPDATE node SET state = CASE WHEN restarting_until > now() THEN 'down' ELSE 'up' END,
                    host = the_host, last_seen = now()
     WHERE id = the_node;
    UPDATE drive d SET
        node_id = the_node, path = s.path, reason = s.reason, last_seen = now(), gone_since = NULL,
        size_bytes = s.size, free_bytes = s.free, trash_bytes = coalesce(s.trash, 0), device = s.device,
        disks = s.disks, purged_until = coalesce(to_timestamp(s.purged_until), d.purged_until),
        last_mark = coalesce(s.mark, d.last_mark),
        state = CASE
            WHEN s.state = 'fenced' THEN 'fenced'
            WHEN d.draining THEN 'draining'
            ELSE 'active'
        END
      FROM jsonb_to_recordset(seen) AS s (
          uuid uuid, path text, state text, reason text, size bigint, free bigint, trash bigint,
          device bigint, disks text[], purged_until float8, mark jsonb)
     WHERE d.uuid = s.uuid AND s.state IN ('serving', 'fenced') AND d.state <> 'removed';
END
$$;

-- A drive whose mark is older than one that it had was rolled back, and silently lacks what was written since.
CREATE OR REPLACE FUNCTION scrub_if_rolled_back(the_drive integer, former jsonb, present jsonb) RETURNS boolean
LANGUAGE plpgsql AS $$
BEGIN
    IF former -> 'history' = present -> 'history' AND former -> 'position' > present -> 'position' OR EXISTS (
        SELECT FROM database_history later, database_history earlier
         WHERE later.id = (former ->> 'history')::uuid AND earlier.id = (present ->> 'history')::uuid
           AND earlier.began < later.began
    ) THEN
        PERFORM owe('scrub', 'drive:' || the_drive);
        UPDATE job SET detail = detail || '{"rolled_back": true}' WHERE family = 'scrub' AND key = 'drive:' || the_drive;
        RETURN true;
    END IF;
    RETURN false;
END
$$;

-- drives_gone: these drives are not coming back by themselves; their shards are to be put back
-- elsewhere (owe_repairs). The ids of those that were not known to be gone.
CREATE OR REPLACE FUNCTION drives_gone(ids integer[], why text) RETURNS SETOF integer
LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY
    UPDATE drive SET state = 'gone', gone_since = now(), reason = why
     WHERE id = ANY (ids) AND state NOT IN ('gone', 'removed') RETURNING id;
END
$$;

-- owe_repairs: owe a repair for those of the next `how_many` segments, by id behind `after`, that name a
-- drive which is gone or removed; those that can lose least come first in the queue. The last id looked
-- at, NULL at the end. The caller may start over at any time: owing twice joins the job there is, and one
-- that waits for a drive, as urgent as now, is left to wait (objstore_core/jobs/queries.py, RELEASE).
CREATE OR REPLACE FUNCTION owe_repairs(after uuid, how_many integer) RETURNS uuid
LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
    lost integer[] := ARRAY(SELECT id FROM drive WHERE state IN ('gone', 'removed'));
    it record;
    seen uuid;
BEGIN
    -- A removed drive keeps its row for ever. Once its shards are repaired, there is no need to walk the table.
    IF after = '00000000-0000-0000-0000-000000000000' AND NOT EXISTS (
        SELECT FROM segment WHERE drives && lost AND (state IN ('sealed', 'stored')) IS TRUE
    ) THEN
        RETURN NULL;
    END IF;
    SELECT page.id INTO seen
      FROM (SELECT s.id FROM segment s WHERE s.id > after ORDER BY s.id LIMIT how_many) page
     ORDER BY page.id DESC LIMIT 1;
    FOR it IN
        SELECT hit.id, greatest(0, (
                   SELECT count(*)::integer
                     FROM unnest(hit.drives) WITH ORDINALITY AS shard (drive_id, at)
                    WHERE shard.drive_id <> 0 AND shard.drive_id <> ALL (lost)
                      AND NOT EXISTS (
                          SELECT FROM segment_shard b
                           WHERE b.segment_id = hit.id AND b.epoch = hit.epoch
                             AND b.index = shard.at - 1 AND b.state IN ('missing', 'corrupt'))
               ) - CASE WHEN hit.layout = 'coded' AND starts_with(hit.storage_policy, 'ec-')
                   THEN split_part(hit.storage_policy, '-', 2)::integer ELSE 1 END) AS spare
          FROM segment hit
         WHERE hit.id > after AND hit.id <= seen
           AND hit.drives && lost AND hit.state IN ('sealed', 'stored')
         ORDER BY hit.id
    LOOP
        IF NOT EXISTS (
            SELECT FROM job j
             WHERE j.family = 'repair' AND j.key = it.id::text AND j.state = 'ready'
               AND j.priority BETWEEN 100 AND 100 + it.spare
        ) THEN
            PERFORM owe('repair', it.id::text, it.spare);
        END IF;
    END LOOP;
    RETURN seen;
END
$$;
