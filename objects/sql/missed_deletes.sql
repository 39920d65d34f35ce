-- A delete that finds nothing is answered as a success, but a damaged page may be hiding the version.
-- Such a delete is kept until the database has passed its next check, and is then repeated.

-- `the_version` is NULL for the null version. The caller holds the key's lock.
CREATE OR REPLACE FUNCTION record_missed_delete(the_bucket uuid, the_key text, the_version uuid, bypass boolean) RETURNS void
LANGUAGE sql AS $$
    INSERT INTO missed_delete (id, bucket_id, key, version_id, bypasses_governance, seq, created)
    VALUES (gen_random_uuid(), the_bucket, the_key, the_version, bypass, nextval('version_seq'), clock_timestamp())
$$;

-- The same for a delete that replication brought, which names a version by its id at the source.
CREATE OR REPLACE FUNCTION record_missed_replica_delete(the_bucket uuid, the_key text, the_identity uuid) RETURNS void
LANGUAGE sql AS $$
    INSERT INTO missed_delete (id, bucket_id, key, identity, seq, created)
    VALUES (gen_random_uuid(), the_bucket, the_key, the_identity, nextval('version_seq'), clock_timestamp())
$$;

-- The same for a delete that another cell sent, where the version has the same id.
CREATE OR REPLACE FUNCTION record_missed_mirror_delete(sent version, bypass boolean) RETURNS void
LANGUAGE sql AS $$
    INSERT INTO missed_delete (id, bucket_id, key, identity, is_mirrored, bypasses_governance, seq, created)
    VALUES (gen_random_uuid(), sent.bucket_id, sent.key, sent.id, true, bypass, nextval('version_seq'), clock_timestamp())
$$;

-- A delete waits while its bucket is closed. A replaced home still owes it to the new one, and a copy follows its home.
-- No lease is needed, because the delete has already been acknowledged.
CREATE OR REPLACE FUNCTION missed_delete_waits(missed missed_delete) RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT EXISTS (
        SELECT FROM bucket_document WHERE bucket_id = missed.bucket_id AND (
            kind = 'conflict'
            OR kind = 'cell_role' AND body <> 'diverged' AND (missed.is_mirrored AND body IN ('standby', 'incoming')) IS NOT TRUE))
$$;

-- Whether a delete meant this version of its key. The version must be older both by the sequence and by the clock.
CREATE OR REPLACE FUNCTION missed_delete_means(
    named uuid, identity uuid, seq bigint, created timestamptz,
    id uuid, source_id uuid, is_null boolean, rank bigint, last_modified timestamptz
) RETURNS boolean LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN identity IS NOT NULL THEN identity IN (id, source_id) WHEN is_null THEN named IS NULL ELSE id = named END
       AND -rank < seq AND last_modified <= created
$$;

-- Call it when a version's rank changes, so that the same deletes mean it as before.
CREATE OR REPLACE FUNCTION rerank_missed_deletes(it version, new_rank bigint) RETURNS void LANGUAGE sql AS $$
    UPDATE missed_delete SET seq = (-it.rank < seq)::integer - new_rank
    WHERE same(bucket_id, it.bucket_id) AND same(key, it.key) AND (-it.rank < seq) <> (-new_rank < seq)
      AND (is_mirrored IS NOT TRUE OR identity = it.id)
      AND missed_delete_means(version_id, identity, 1 - it.rank, created, it.id, it.source_id, it.is_null, it.rank, it.last_modified)
$$;

-- Repeat a delete and forget it. Returns whether that removed a version. A lock that would have refused the delete keeps
-- the version. The caller keeps other writers away from the key.
CREATE OR REPLACE FUNCTION repeat_missed_delete(missed missed_delete) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    hidden version;
    is_locked boolean;
    result commit_outcome;
    own_context text := coalesce(current_setting('objstore.context', true), '');
BEGIN
    SELECT * INTO hidden FROM version v
    WHERE same(v.bucket_id, missed.bucket_id) AND same(v.key, missed.key)
      AND missed_delete_means(missed.version_id, missed.identity, missed.seq, missed.created,
                              v.id, v.source_id, v.is_null, v.rank, v.last_modified)
      AND (missed.is_mirrored IS NOT TRUE OR v.id = missed.identity);
    is_locked := hidden.lock_hold OR retention_holds(hidden.lock_until) IS TRUE
                 AND (hidden.lock_mode = 'GOVERNANCE' AND missed.bypasses_governance) IS NOT TRUE;
    IF FOUND AND NOT is_locked AND missed_delete_waits(missed) THEN
        RETURN false;
    END IF;
    DELETE FROM missed_delete WHERE id = missed.id;
    IF NOT FOUND OR hidden.id IS NULL THEN
        RETURN false;
    ELSIF is_locked THEN
        PERFORM mirror_retract_delete(hidden);
        RETURN false;
    END IF;
    IF missed.identity IS NOT NULL AND missed.is_mirrored IS NOT TRUE THEN  -- what replication does is not passed on
        PERFORM set_config('objstore.context', '["ReplicateObject", "system", "", "", "replication"]', true);
    END IF;
    PERFORM set_config('objstore.bypass_governance', CASE WHEN missed.bypasses_governance THEN 'on' ELSE '' END, true);
    result := remove_version(hidden, now());
    PERFORM set_config('objstore.bypass_governance', '', true);
    PERFORM set_config('objstore.context', own_context, true);
    INSERT INTO usage_delta VALUES (missed.bucket_id, result.bytes, result.objects, result.versions);
    RETURN true;
END
$$;

-- For a running store. Returns how many versions it removed.
CREATE OR REPLACE FUNCTION repeat_missed_deletes(ids uuid[]) RETURNS integer LANGUAGE plpgsql AS $$
DECLARE
    missed missed_delete;
    removed integer := 0;
BEGIN
    FOR missed IN SELECT * FROM missed_delete WHERE id = ANY (ids) LOOP
        CONTINUE WHEN NOT pg_try_advisory_xact_lock(lock_key(missed.bucket_id, missed.key));
        CONTINUE WHEN NOT (hold_buckets(jsonb_build_array(jsonb_build_object('bucket', missed.bucket_id)), false, false))[1];
        removed := removed + repeat_missed_delete(missed)::integer;
    END LOOP;
    RETURN removed;
END
$$;

-- For a recovery, so that it serves no deleted version. A lock for each key could overflow PostgreSQL's lock table.
CREATE OR REPLACE FUNCTION repeat_recovered_deletes() RETURNS integer LANGUAGE plpgsql AS $$
DECLARE
    missed missed_delete;
    removed integer := 0;
BEGIN
    FOR missed IN
        SELECT m.* FROM missed_delete m JOIN version v ON same(v.bucket_id, m.bucket_id) AND same(v.key, m.key)
        WHERE missed_delete_means(m.version_id, m.identity, m.seq, m.created, v.id, v.source_id, v.is_null, v.rank, v.last_modified)
    LOOP
        LOCK TABLE version IN SHARE ROW EXCLUSIVE MODE;
        removed := removed + repeat_missed_delete(missed)::integer;
    END LOOP;
    RETURN removed;
END
$$;
