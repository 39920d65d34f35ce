-- The time by which things expire. objstore_core/jobs/trusted_clock.py maintains `clock_state`.

CREATE OR REPLACE FUNCTION clock_jumps_size(jumps jsonb) RETURNS double precision
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    RETURN coalesce((SELECT sum((jump ->> 0)::float8) FROM jsonb_array_elements(jumps) jump), 0);
END
$$;

-- clock_reading: the row of `clock_state`. If that is lost, its last journaled state stands in, or else
-- the last change before this server started. A store that never ran has none of them.
CREATE OR REPLACE FUNCTION clock_reading() RETURNS TABLE (seen timestamptz, jumps jsonb)
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY SELECT s.seen, s.jumps FROM clock_state s;
    IF NOT FOUND THEN
        RETURN QUERY SELECT (body #>> '{row,seen}')::timestamptz, body #> '{row,jumps}' FROM (
            SELECT body FROM change WHERE kind = 'configuration' AND body ->> 'table' = 'clock_state'
             ORDER BY xid DESC, id DESC LIMIT 1) latest WHERE body ->> 'operation' <> 'delete';
    END IF;
    IF NOT FOUND AND EXISTS (SELECT FROM store_instance) THEN
        RETURN QUERY SELECT at, '[]'::jsonb FROM change WHERE at < pg_postmaster_start_time()
                      ORDER BY xid DESC, id DESC LIMIT 1;
    END IF;
END
$$;

-- clock_doubt: the seconds that the clock has skipped and not yet proved. That includes a jump that no
-- dispatcher has seen yet, so nothing depends on which process runs first.
CREATE OR REPLACE FUNCTION clock_doubt(moment timestamptz) RETURNS double precision
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce((
        SELECT clock_jumps_size(jumps)
             + CASE WHEN moment > seen + interval '1 hour' THEN extract(epoch FROM moment - seen) ELSE 0 END
          FROM clock_reading()), 0);
END
$$;

-- trusted_time: a reading of the clock, less the jumps in doubt.
CREATE OR REPLACE FUNCTION trusted_time(moment timestamptz) RETURNS timestamptz
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN moment - make_interval(secs => clock_doubt(moment));
END
$$;

-- retention_holds: whether a retain-until date is still to come. STRICT spares unlocked versions the call.
CREATE OR REPLACE FUNCTION retention_holds(until timestamptz) RETURNS boolean
LANGUAGE plpgsql STRICT AS $$
BEGIN
    RETURN until > trusted_time(clock_timestamp());
END
$$;
