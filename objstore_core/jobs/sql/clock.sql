-- The time by which things expire. objstore_core/jobs/trusted_clock.py maintains `clock_state`.

-- clock_doubt: the seconds that the clock has skipped and not yet proved. That includes a jump that no
-- dispatcher has seen yet, so nothing depends on which process runs first.
CREATE OR REPLACE FUNCTION clock_doubt(moment timestamptz) RETURNS double precision
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce((
        SELECT coalesce((SELECT sum((jump ->> 0)::float8) FROM jsonb_array_elements(jumps) jump), 0)
             + CASE WHEN moment > seen + interval '1 hour' THEN extract(epoch FROM moment - seen) ELSE 0 END
          FROM clock_state), 0);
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
