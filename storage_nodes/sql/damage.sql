-- The recorded result of the metadata checks. See docs/damage.md.

CREATE OR REPLACE FUNCTION metadata_is_damaged() RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT EXISTS (SELECT FROM metadata_check WHERE damage <> '')
$$;

-- Whether this server is known to give wrong answers. A promoted standby has other files.
CREATE OR REPLACE FUNCTION metadata_is_wrong() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    RETURN EXISTS (SELECT FROM metadata_check WHERE CASE WHEN is_wrong THEN origin = journal_origin() END);
END
$$;

-- Queue a check, unless one is on its way or has already found damage.
CREATE OR REPLACE FUNCTION metadata_suspect() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF NOT metadata_is_damaged()
       AND NOT EXISTS (SELECT FROM job WHERE family = 'scrub_metadata' AND state <> 'failed') THEN
        PERFORM owe('scrub_metadata', '');
    END IF;
END
$$;

-- A check is due after a hundred times its own duration, within an hour and a day. It is also due after a
-- checksum failure, and a minute after a start or a promotion that had none.
CREATE OR REPLACE FUNCTION metadata_check_is_due() RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    last metadata_check;
BEGIN
    SELECT * INTO last FROM metadata_check;
    IF last.checked IS NULL OR last.checked < pg_postmaster_start_time() OR last.origin <> journal_origin() THEN
        RETURN coalesce(last.damage, '') <> ''
            OR pg_postmaster_start_time() NOT BETWEEN now() - interval '1 minute' AND now();
    END IF;
    RETURN last.checked NOT BETWEEN now() - make_interval(secs => least(86400, greatest(3600, 100 * last.took_s)))
                            AND clock_timestamp()
        OR last.damage = '' AND EXISTS (SELECT FROM pg_stat_database WHERE datname = current_database()
               AND checksum_last_failure BETWEEN last.checked + make_interval(secs => last.took_s + 1) AND now());
END
$$;

-- The position in the journal from which this database's rows follow; NULL if there is none. Until a new lineage
-- has its snapshot, that is the former one's. Transaction ids mean nothing on a server that was loaded from a dump.
CREATE OR REPLACE FUNCTION journal_baseline() RETURNS jsonb LANGUAGE sql AS $$
    SELECT CASE WHEN s.snapshot IS NOT NULL THEN to_jsonb(s)
                ELSE (SELECT former_journal -> s.lineage::text FROM metadata_check) END
      FROM journal_state s, pg_control_system() WHERE split_part(s.origin, '/', 1) = system_identifier::text
$$;

-- Whether the pages need no check before a snapshot: one has just passed, or a rebuild has just written them.
CREATE OR REPLACE FUNCTION metadata_is_fresh() RETURNS boolean LANGUAGE sql AS $$
    SELECT EXISTS (SELECT FROM metadata_check WHERE damage = '' AND origin = journal_origin()
                      AND checked BETWEEN now() - make_interval(secs => 60 + 5 * took_s) AND now())
        OR EXISTS (SELECT FROM database_history
                    WHERE cause = 'rebuild' AND began BETWEEN now() - interval '1 minute' AND now())
$$;
