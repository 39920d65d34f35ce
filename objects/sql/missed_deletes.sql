-- A delete that finds nothing is answered as a success, but a damaged page may be hiding the version.
-- Such a delete is kept until the database has passed its next check, and is then repeated.

-- `the_version` is NULL for the null version. The caller holds the key's lock.
CREATE OR REPLACE FUNCTION record_missed_delete(the_bucket uuid, the_key text, the_version uuid) RETURNS void
LANGUAGE sql AS $$
    INSERT INTO missed_delete (id, bucket_id, key, version_id, seq, created)
    VALUES (gen_random_uuid(), the_bucket, the_key, the_version, nextval('version_seq'), clock_timestamp())
$$;

-- Repeat these deletes and forget them. Returns how many versions that removed. A version must be older than the
-- delete both by the sequence and by the clock, and a locked one stays. The delete waits while its bucket takes no writes.
CREATE OR REPLACE FUNCTION repeat_missed_deletes(ids uuid[]) RETURNS integer LANGUAGE plpgsql AS $$
DECLARE
    missed missed_delete;
    decision jsonb;
    hidden version;
    result commit_outcome;
    removed integer := 0;
BEGIN
    FOR missed IN SELECT * FROM missed_delete WHERE id = ANY (ids) LOOP
        CONTINUE WHEN NOT pg_try_advisory_xact_lock(lock_key(missed.bucket_id, missed.key));
        decision := jsonb_build_object('bucket', missed.bucket_id);
        CONTINUE WHEN NOT (hold_buckets(jsonb_build_array(decision), false, false))[1];
        SELECT * INTO hidden FROM version v
        WHERE same(v.bucket_id, missed.bucket_id) AND same(v.key, missed.key)
          AND CASE WHEN v.is_null THEN missed.version_id IS NULL ELSE v.id = missed.version_id END
          AND -v.rank < missed.seq AND v.last_modified <= missed.created
          AND (v.lock_hold OR retention_holds(v.lock_until)) IS NOT TRUE;
        CONTINUE WHEN FOUND AND NOT (check_decision(decision)).holds;
        DELETE FROM missed_delete WHERE id = missed.id;
        CONTINUE WHEN NOT FOUND OR hidden.id IS NULL;
        result := remove_version(hidden, now());
        INSERT INTO usage_delta VALUES (missed.bucket_id, result.bytes, result.objects, result.versions);
        removed := removed + 1;
    END LOOP;
    RETURN removed;
END
$$;
