-- slot_is_worth_it: whether a job of this scheduled family, queued now, would find anything to do. Asked
-- by beat each second, so each answer is a probe or two.
--
-- Twice a minute the answer is yes, whatever lies there: the journal tends its files as well, and what is
-- wrongly taken for nothing waits no longer than that. A last slot that lies ahead is a clock's mistake,
-- which queue_slot knows how to treat.
CREATE OR REPLACE FUNCTION slot_is_worth_it(the_family text) RETURNS boolean
LANGUAGE plpgsql AS $$
BEGIN
    IF NOT EXISTS (
        SELECT FROM job_family
        WHERE name = the_family AND last_slot BETWEEN now() - interval '30 s' AND now()
    ) THEN
        RETURN true;
    END IF;
    CASE the_family
        WHEN 'seal' THEN
            RETURN EXISTS (SELECT FROM segment WHERE state = 'open' AND lease_until < clock_timestamp());
        WHEN 'events', 'replication' THEN
            RETURN the_family = 'events' AND EXISTS (SELECT FROM event_delivery WHERE NOT dead)
                OR the_family = 'replication' AND EXISTS (SELECT FROM replication_transfer) OR EXISTS (
                SELECT FROM feed_cursor f WHERE f.name = the_family AND (
                    SELECT true FROM change c WHERE (c.xid, c.id) > (f.xid::text::xid8, f.change_id)
                    ORDER BY c.xid, c.id LIMIT 1));
        WHEN 'usage' THEN
            RETURN EXISTS (SELECT FROM usage_delta);
        WHEN 'journal' THEN
            -- Places of another history tell nothing of this one's changes (objstore_core/jobs/sql/journal.sql).
            RETURN NOT EXISTS (
                SELECT FROM journal_state s
                WHERE s.snapshot IS NOT NULL AND s.origin = journal_origin()
                  AND NOT EXISTS (SELECT FROM change c WHERE (c.xid, c.id) > (s.xid, s.id)));
        ELSE
            RETURN true;
    END CASE;
END
$$;
