-- queue_slot: queue a scheduled family's job for the present slot of its interval, once, however
-- many ask. A slot whose predecessor is not finished is passed over: work does not pile up.
--
-- A last slot that lies ahead was queued by a clock that has been put back since: the present one counts
-- anew, or the family would stand still for as long as that clock was ahead. A beat that was held up
-- brings an older slot as well, but the last one does not lie ahead then: it queues nothing. That is
-- why the clock is read again here, and not only when the statement began.
CREATE OR REPLACE FUNCTION queue_slot(the_family text, default_interval integer) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    every double precision := coalesce(
        (SELECT interval_s FROM job_family WHERE name = the_family), default_interval);
    slot timestamptz := to_timestamp(floor(extract(epoch FROM now()) / every) * every);
    slot_key text := 'slot:' || to_char(slot AT TIME ZONE 'UTC', 'YYYYMMDD"T"HH24MISS');
BEGIN
    -- Most often so. Asking is cheaper than a lock, and a log record that waits for the disk.
    IF EXISTS (
        SELECT FROM job_family
        WHERE name = the_family AND last_slot BETWEEN slot AND clock_timestamp()
    ) THEN
        RETURN false;
    END IF;
    INSERT INTO job_family AS f (name, paused, last_slot, changed)
    VALUES (the_family, false, slot, now())
    ON CONFLICT (name) DO UPDATE SET last_slot = excluded.last_slot
        WHERE f.last_slot IS NULL OR f.last_slot < excluded.last_slot
           OR f.last_slot > clock_timestamp();
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    INSERT INTO job (
        id, family, subject, key, state, priority, run_at, done, attempts, token, owed_again,
        cancel_requested, last_error, created, changed, detail
    )
    SELECT gen_random_uuid(), the_family, '', slot_key, 'ready', 0, now(), 0, 0, 0, false,
           false, '', now(), now(), '{}'
    WHERE NOT EXISTS (SELECT FROM job WHERE family = the_family AND key LIKE 'slot:%' AND state <> 'paused')
    ON CONFLICT (family, key) DO NOTHING;
    IF FOUND THEN
        PERFORM pg_notify('job', '');
        RETURN true;
    END IF;
    RETURN false;
END
$$;
