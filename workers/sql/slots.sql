-- What beat asks before it queues a periodic job, so that an idle store starts no worker.
-- docs/idle.md lists these conditions.

-- Positions in another history say nothing about this one (objstore_core/jobs/sql/journal.sql).
CREATE OR REPLACE FUNCTION journal_is_behind() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    RETURN NOT EXISTS (
        SELECT FROM journal_state s
        WHERE s.snapshot IS NOT NULL AND s.origin = journal_origin() AND (
            SELECT true FROM change c WHERE (c.xid, c.id) > (s.xid, s.id)
            ORDER BY c.xid, c.id LIMIT 1) IS NULL);
END
$$;

CREATE OR REPLACE FUNCTION feed_is_behind(consumer text) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    RETURN EXISTS (
        SELECT FROM feed_cursor f WHERE f.name = consumer AND (f.state <> 'active' OR (
            SELECT true FROM change c WHERE (c.xid, c.id) > (f.xid::text::xid8, f.change_id)
            ORDER BY c.xid, c.id LIMIT 1)));
END
$$;

-- Whether metadata or shards may have changed since then. A degraded store always counts as active.
CREATE OR REPLACE FUNCTION store_active_since(since timestamptz) RETURNS boolean
LANGUAGE plpgsql AS $$
BEGIN
    RETURN since IS NULL OR since NOT BETWEEN pg_postmaster_start_time() AND clock_timestamp()
        OR EXISTS (SELECT FROM journal_state WHERE greatest(copied, snapshot_at) >= since)
        OR journal_is_behind()
        OR EXISTS (SELECT FROM drive d JOIN node n ON n.id = d.node_id
                    WHERE d.state <> 'removed' AND (d.state <> 'active' OR n.state <> 'up'))
        OR EXISTS (SELECT FROM job_done WHERE finished >= since AND key NOT LIKE 'slot:%'
                      AND family IN ('repair', 'scrub', 'rebalance', 'reclaim', 'default_policy'));
END
$$;

-- When the last complete pass over all segments began at the earliest. A pass may take many rounds.
CREATE OR REPLACE FUNCTION last_pass_began(the_family text) RETURNS timestamptz
LANGUAGE plpgsql AS $$
BEGIN
    RETURN (SELECT finished FROM job_done
             WHERE family = the_family AND subject = '' AND outcome = 'done'
               AND cursor #>> '{}' = '00000000-0000-0000-0000-000000000000'
             ORDER BY finished DESC OFFSET 1 LIMIT 1);
END
$$;

-- `settings` has the host's trash_s and compact_after_s, backup_is_due and is_asleep.
-- The answer is yes once an hour in any case, which bounds the delay of whatever a condition misses.
CREATE OR REPLACE FUNCTION slot_has_work(the_family text, settings jsonb) RETURNS boolean
LANGUAGE plpgsql SET enable_seqscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    last timestamptz;
    has_own_interval boolean;
    -- The types that run every second or two do their upkeep twice a minute.
    may_tend boolean;
    rest interval;
    began timestamptz;
    -- Upkeep that is due every ten minutes does not wake a store.
    upkeep_due timestamptz := CASE WHEN settings @> '{"is_asleep": true}' THEN '-infinity'
                                   ELSE date_bin('10 min', now(), 'epoch') END;
BEGIN
    IF the_family = 'identity_sync' THEN
        RETURN EXISTS (SELECT FROM identity_source);
    ELSIF the_family = 'scrub_metadata' THEN
        RETURN metadata_check_is_due()
            OR EXISTS (SELECT FROM job_family WHERE name = the_family AND interval_s IS NOT NULL);
    ELSIF the_family IN ('shrink_tables', 'shrink_wal') THEN
        IF time_without_changes() BETWEEN interval '2 min' AND interval '30 min' THEN
            RETURN CASE the_family WHEN 'shrink_wal' THEN surplus_wal_bytes() > 0
                                   ELSE EXISTS (SELECT FROM sparse_tables()) END;
        END IF;
        RETURN the_family = 'shrink_tables' AND extract(minute FROM now()) = 0 AND EXISTS (SELECT FROM sparse_tables());
    ELSIF the_family = 'ownership' THEN
        RETURN NOT EXISTS (SELECT FROM store_instance WHERE copy_reason <> '') AND (
            EXISTS (SELECT FROM outside_place) OR EXISTS (SELECT FROM storage_class WHERE backend <> '')
            OR EXISTS (SELECT FROM replication_link WHERE remote_id IS NOT NULL));
    ELSIF the_family = 'compress' THEN
        IF NOT EXISTS (SELECT FROM compression WHERE enabled) THEN
            RETURN false;
        ELSIF EXISTS (SELECT FROM job WHERE family = 'compress' AND state <> 'failed') THEN
            RETURN false;  -- a second pass would race the first for each segment
        END IF;
    END IF;
    SELECT last_slot, interval_s IS NOT NULL INTO last, has_own_interval
      FROM job_family WHERE name = the_family;
    may_tend := last < now() - interval '30 s';
    -- A last slot that lies ahead is a clock's mistake, which queue_slot corrects.
    IF last IS NULL OR last > now() OR (may_tend AND last < date_bin('1 hour', now(), 'epoch')) THEN
        RETURN true;
    END IF;
    CASE the_family
        WHEN 'seal' THEN
            RETURN EXISTS (SELECT FROM segment WHERE state = 'open' AND lease_until < clock_timestamp());
        WHEN 'usage' THEN
            RETURN EXISTS (SELECT FROM usage_delta);
        WHEN 'journal' THEN
            RETURN journal_is_behind() OR (may_tend AND settings <> '{}'
                AND store_active_since((SELECT tended FROM journal_state)));
        WHEN 'events' THEN
            RETURN feed_is_behind('events') OR EXISTS (SELECT FROM event_delivery WHERE NOT dead)
                OR (may_tend AND EXISTS (SELECT FROM event_target)
                    AND (EXISTS (SELECT FROM event_saved) OR EXISTS (SELECT FROM event_delivery)
                         OR store_active_since(last - interval '30 s')));
        WHEN 'replication' THEN
            RETURN feed_is_behind('replication') OR EXISTS (SELECT FROM replication_transfer)
                OR (may_tend AND (EXISTS (SELECT FROM replication_link)
                                  OR EXISTS (SELECT FROM replication_resync)));
        WHEN 'cdn' THEN
            RETURN feed_is_behind('cdn') OR (EXISTS (SELECT FROM cdn)
                AND (EXISTS (SELECT FROM cdn_purge WHERE state <> 'done') OR store_active_since(last)));
        ELSE
            IF has_own_interval THEN
                RETURN true;
            END IF;
    END CASE;
    -- Without these indexes, the conditions would scan all versions.
    IF the_family IN ('transition', 'restore', 'delete_at') AND (
        SELECT count(*) < 3 FROM pg_index WHERE indisvalid AND indexrelid IN (
            to_regclass('version_moving'), to_regclass('version_restoring'), to_regclass('version_expiring'))
    ) THEN
        RETURN true;
    END IF;
    CASE the_family
        WHEN 'collect' THEN
            RETURN store_active_since(last_pass_began('collect'))
                OR EXISTS (SELECT FROM retired_layout WHERE trashed_at IS NULL AND not_before <= now())
                OR EXISTS (SELECT FROM retired_layout
                            WHERE trashed_at < trusted_time(now()) - make_interval(secs => (settings ->> 'trash_s')::float8))
                OR EXISTS (SELECT FROM segment WHERE state = 'writing' AND lease_until < now())
                OR EXISTS (SELECT FROM segment s WHERE state = 'dead' AND NOT EXISTS (
                            SELECT FROM retired_layout r WHERE r.segment_id = s.id AND r.epoch = s.epoch))
                OR EXISTS (SELECT FROM segment WHERE state = 'sealed' AND layout = 'replicated'
                              AND storage_policy LIKE 'ec-%')
                OR EXISTS (SELECT FROM segment_shard);
        WHEN 'compact' THEN
            -- One pass after the last change, and another when its segments have rested.
            began := last_pass_began('compact');
            rest := make_interval(secs => (settings ->> 'compact_after_s')::float8);
            RETURN EXISTS (SELECT FROM segment) AND (store_active_since(began)
                OR (store_active_since(began - rest) AND NOT store_active_since(now() - rest)));
        WHEN 'compress' THEN
            rest := make_interval(secs => least(60, (settings ->> 'compact_after_s')::float8));
            RETURN EXISTS (SELECT FROM segment WHERE changed BETWEEN last - interval '2 min' AND now() - rest
                              AND stored_size IS NULL AND NOT is_incompressible
                              AND (state = 'stored' OR state = 'sealed' AND storage_policy LIKE 'rep-%'));
        WHEN 'survey' THEN
            -- The status of a large store relies on a survey of the last 15 minutes.
            RETURN store_active_since(last - interval '5 min') AND EXISTS (SELECT FROM segment)
                OR last < upkeep_due AND EXISTS (SELECT FROM segment OFFSET 2000);
        WHEN 'check_recent' THEN
            RETURN store_active_since(last - interval '1 min') AND (
                EXISTS (SELECT FROM segment WHERE state = 'open')
                OR EXISTS (SELECT FROM segment WHERE changed >= last - interval '1 min'));
        WHEN 'default_policy' THEN
            RETURN store_active_since(last)
                OR EXISTS (SELECT FROM bucket WHERE follows_default AND policy_changed IS NOT NULL);
        WHEN 'transition' THEN
            RETURN EXISTS (SELECT FROM version WHERE tiering ? 'target')
                OR (EXISTS (SELECT FROM remote_copy) AND store_active_since(last - interval '5 min'));
        WHEN 'restore' THEN
            RETURN EXISTS (SELECT FROM version WHERE tiering ? 'restore_days' OR tiering ? 'restored_until');
        WHEN 'collect_remote' THEN
            RETURN EXISTS (SELECT FROM tier_transfer) OR EXISTS (SELECT FROM storage_class WHERE backend <> '');
        WHEN 'promote' THEN
            RETURN EXISTS (SELECT FROM object_access WHERE wants_promotion);
        WHEN 'delete_at' THEN
            RETURN EXISTS (SELECT FROM version WHERE is_latest AND headers ? 'x-delete-at'
                              AND headers ->> 'x-delete-at' <= ceil(extract(epoch FROM trusted_time(now())))::text);
        WHEN 'sweep_uploads' THEN
            RETURN EXISTS (SELECT FROM upload WHERE state = 'open')
                OR EXISTS (SELECT FROM object_rename WHERE created < now() - interval '1 day');
        WHEN 'sweep_sessions' THEN
            RETURN EXISTS (SELECT FROM iam_session WHERE expires_at < trusted_time(now()) - interval '1 day');
        WHEN 'inventory' THEN
            RETURN EXISTS (SELECT FROM inventory_report);
        WHEN 'backup' THEN
            RETURN (settings ->> 'backup_is_due')::boolean OR EXISTS (
                SELECT FROM backup_state WHERE destination <> '' AND (
                    maintained IS NULL OR maintenance_error <> '' OR degraded_files > 0
                    OR last < upkeep_due OR store_active_since(last)));
        WHEN 'backup_wal' THEN
            -- Without a chain, the job drops the slot that Patroni creates.
            RETURN coalesce((
                SELECT wal_error <> '' OR archived < upkeep_due
                    OR store_active_since(archived) FROM backup_state WHERE chain <> ''
            ), EXISTS (SELECT FROM pg_replication_slots) AND store_active_since(last));
        ELSE
            RETURN true;
    END CASE;
END
$$;

-- Queues the present slot of each family that has work, and returns those families. `intervals` maps
-- names to seconds. Without `settings`, it looks only at those that run more often than `below_s`.
CREATE OR REPLACE FUNCTION queue_slots(intervals jsonb, settings jsonb, below_s integer)
RETURNS SETOF text LANGUAGE plpgsql SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    it record;
BEGIN
    -- In order, so that two beats cannot deadlock.
    FOR it IN
        SELECT i.key AS name, i.value::integer AS every_s
          FROM jsonb_each_text(intervals) i LEFT JOIN job_family f ON f.name = i.key,
               coalesce(f.interval_s, i.value::integer) AS every_s
         WHERE (settings <> '{}' OR every_s < below_s) AND (f.last_slot BETWEEN
                   date_bin(make_interval(secs => every_s), now(), 'epoch') AND now()) IS NOT TRUE
         ORDER BY i.key COLLATE "C"
    LOOP
        CONTINUE WHEN NOT slot_has_work(it.name, settings);
        IF queue_slot(it.name, it.every_s) THEN
            RETURN NEXT it.name;
        END IF;
    END LOOP;
END
$$;

-- For the beat of an earlier release during a rolling upgrade, which passes no settings.
CREATE OR REPLACE FUNCTION slot_is_worth_it(the_family text) RETURNS boolean
LANGUAGE plpgsql AS $$
BEGIN
    RETURN NOT EXISTS (
        SELECT FROM job_family
        WHERE name = the_family AND last_slot BETWEEN now() - interval '30 s' AND now()
    ) OR slot_has_work(the_family, '{}') IS NOT FALSE;
END
$$;
