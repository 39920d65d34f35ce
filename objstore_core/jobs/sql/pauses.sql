-- paused_job_types: those that an operator has paused, or that wait for a file copy.
CREATE OR REPLACE FUNCTION paused_job_types() RETURNS TABLE (name text) LANGUAGE plpgsql STABLE ROWS 10 AS $$
BEGIN
    RETURN QUERY SELECT f.name::text FROM job_family f WHERE f.paused
                 UNION ALL SELECT jsonb_array_elements_text(job_types) FROM copy_hold;
END
$$;
