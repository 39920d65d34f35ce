-- The one way to owe work.

-- owe: the work exists after the caller's commit, or vanishes with it. One unfinished row per
-- (family, subject): owing it again joins that row, moves it forward, and revives a failed one.
-- One that has begun is marked, so that it runs once more: it may have passed what changed.
-- Callers that owe several rows in one transaction do so sorted by (family, subject).
CREATE OR REPLACE FUNCTION owe(
    the_family text,
    the_subject text,
    the_priority integer DEFAULT 0,
    the_run_at timestamptz DEFAULT NULL,
    the_detail jsonb DEFAULT '{}'
) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    due timestamptz := coalesce(the_run_at, now());
BEGIN
    INSERT INTO job AS j (
        id, family, subject, key, state, priority, run_at, done, attempts, token, owed_again,
        cancel_requested, last_error, created, changed, detail
    )
    VALUES (
        gen_random_uuid(), the_family, the_subject, the_subject, 'ready', the_priority, due,
        0, 0, 0, false, false, '', now(), now(), coalesce(the_detail, '{}')
    )
    ON CONFLICT (family, key) DO UPDATE SET
        state = CASE WHEN j.state = 'failed' THEN 'ready' ELSE j.state END,
        attempts = CASE WHEN j.state = 'failed' THEN 0 ELSE j.attempts END,
        -- A failed row starts over: its cursor belongs to the work owed before.
        cursor = CASE WHEN j.state = 'failed' THEN NULL ELSE j.cursor END,
        sent_at = CASE WHEN j.state = 'failed' THEN NULL ELSE j.sent_at END,
        priority = least(j.priority, excluded.priority),
        run_at = CASE
            WHEN j.state = 'failed' THEN excluded.run_at
            WHEN j.attempts > 0 THEN j.run_at   -- backing off: owing it anew is no reason to hurry
            ELSE least(j.run_at, excluded.run_at)
        END,
        -- A paused one may still be at its last step.
        owed_again = j.owed_again OR j.state IN ('leased', 'paused')
            OR (j.state <> 'failed' AND j.cursor IS NOT NULL),
        detail = j.detail || excluded.detail,
        changed = now();
    IF due <= now() THEN
        PERFORM pg_notify('job', '');
    END IF;
END
$$;
