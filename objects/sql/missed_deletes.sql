-- A delete that finds nothing is answered as a success, but a damaged page may be hiding the version.
-- Such a delete is kept until the database has passed its next check, and is then repeated.

-- `the_version` is NULL for the null version. The caller holds the key's lock.
CREATE OR REPLACE FUNCTION record_missed_delete(the_bucket uuid, the_key text, the_version uuid) RETURNS void
LANGUAGE sql AS $$
    INSERT INTO missed_delete (id, bucket_id, key, version_id, seq, created)
    VALUES (gen_random_uuid(), the_bucket, the_key, the_version, nextval('version_seq'), clock_timestamp())
$$;

-- Whether a delete meant this version of its key. The version must be older both by the sequence and by the clock.
CREATE OR REPLACE FUNCTION missed_delete_means(
    named uuid, seq bigint, created timestamptz, id uuid, is_null boolean, rank bigint, last_modified timestamptz
) RETURNS boolean LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN is_null THEN named IS NULL ELSE id = named END AND -rank < seq AND last_modified <= created
$$;

-- Repeat these deletes and forget them. Returns how many versions that removed. A locked version stays, and a delete
-- waits while its bucket takes no writes.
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
          AND missed_delete_means(missed.version_id, missed.seq, missed.created, v.id, v.is_null, v.rank, v.last_modified)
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

-- For a recovery, so that it serves no deleted version. Each delete takes a lock, so the next check does the excess.
CREATE OR REPLACE FUNCTION repeat_recovered_deletes() RETURNS integer LANGUAGE sql AS $$
    SELECT repeat_missed_deletes(ARRAY(
        SELECT m.id FROM missed_delete m JOIN version v ON same(v.bucket_id, m.bucket_id) AND same(v.key, m.key)
        WHERE missed_delete_means(m.version_id, m.seq, m.created, v.id, v.is_null, v.rank, v.last_modified) LIMIT 2000))
$$;
