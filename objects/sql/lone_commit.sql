-- Commits of one unconditional row. PostgreSQL sets up every statement and expression again in each
-- transaction, which for a single row is most of the cost of commit_versions.
--
-- These functions take the same locks and make the same checks. Unless all pass, they change nothing and
-- return NULL, and the caller sends the row to commit_versions, which gives the reason.

-- Lock a key and its bucket. Returns the bucket's versioning, or NULL if a lock is taken, the decision is
-- outdated or a quota applies.
CREATE OR REPLACE FUNCTION begin_lone_commit(the_bucket uuid, the_key text, decision jsonb) RETURNS text
LANGUAGE plpgsql AS $$
DECLARE
    lock record := lock_bucket(the_bucket);
    verdict record;
BEGIN
    IF pg_try_advisory_xact_lock(lock_key(the_bucket, the_key))
       AND pg_try_advisory_xact_lock_shared(lock.high, lock.low) THEN
        verdict := check_decision(decision);
        RETURN CASE WHEN verdict.holds AND NOT verdict.limited THEN verdict.versioning END;
    END IF;
    RETURN NULL;
END
$$;

-- A put whose bytes are one whole record of an open pack segment.
CREATE OR REPLACE FUNCTION commit_lone_put(
    body jsonb, decision jsonb, the_context jsonb,
    the_segment uuid, the_epoch integer, the_offset bigint, the_length bigint
) RETURNS commit_outcome LANGUAGE plpgsql AS $$
DECLARE
    made version := jsonb_populate_record(NULL::version, body);
    versioning text := begin_lone_commit(made.bucket_id, made.key, decision);
    old version;
    result commit_outcome;
BEGIN
    IF versioning IS NULL THEN
        RETURN NULL;
    END IF;
    PERFORM FROM segment WHERE id = the_segment AND (state = 'open' AND epoch = the_epoch) IS TRUE FOR SHARE;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    SELECT * INTO old FROM version WHERE same(bucket_id, made.bucket_id) AND same(key, made.key) ORDER BY rank LIMIT 1;
    result := ROW('done', made.id, nextval('version_seq'),
                  greatest(date_trunc('second', clock_timestamp()), old.last_modified),
                  versioning <> 'Enabled', false, made.size, 1, 1)::commit_outcome;
    IF FOUND AND versioning = '' THEN
        DELETE FROM version WHERE same(id, old.id);
        DELETE FROM extent WHERE same(version_id, old.id);
        result.bytes := made.size - old.size;
        result.objects := 0;
        result.versions := 0;
    ELSIF FOUND THEN
        PERFORM set_config('objstore.context', coalesce(the_context::text, ''), true);
        result := make_way(old, result.is_null, result.last_modified, result);
    END IF;
    made := become_newest(made, result);
    INSERT INTO version VALUES (made.*);
    INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip, length)
    VALUES (made.id, 0, the_segment, the_offset, the_length, 0, the_length);
    INSERT INTO change (kind, bucket_id, key, seq, body, context)
    VALUES ('put', made.bucket_id, made.key, result.seq,
            put_change_body(body, made.is_null, made.last_modified), the_context);
    IF result.versions <> 0 OR result.bytes <> 0 OR result.objects <> 0 THEN
        INSERT INTO usage_delta VALUES (made.bucket_id, result.bytes, result.objects, result.versions);
    END IF;
    RETURN result;
END
$$;

-- A delete that names no version.
CREATE OR REPLACE FUNCTION commit_lone_delete(body jsonb, decision jsonb, the_context jsonb)
RETURNS commit_outcome LANGUAGE plpgsql AS $$
DECLARE
    the_bucket uuid := body ->> 'bucket_id';
    the_key text := body ->> 'key';
    versioning text := begin_lone_commit(the_bucket, the_key, decision);
    result commit_outcome;
BEGIN
    IF versioning IS NULL THEN
        RETURN NULL;
    ELSIF versioning = '' THEN
        DELETE FROM version v
        WHERE v.id = (SELECT id FROM version WHERE same(bucket_id, the_bucket) AND same(key, the_key) LIMIT 1)
          AND (v.bucket_id = the_bucket AND v.key = the_key) IS TRUE
          AND NOT EXISTS (SELECT FROM namespace_mirror WHERE bucket_id = the_bucket OFFSET 0)
        RETURNING 'done', v.id, nextval('version_seq'), NULL::timestamptz, v.is_null, false, -v.size,
                  -1::bigint, -1::bigint
        INTO result;
    END IF;
    IF FOUND THEN
        DELETE FROM extent WHERE same(version_id, result.version_id);
        INSERT INTO change (kind, bucket_id, key, seq, body, context)
        VALUES ('delete', the_bucket, the_key, result.seq,
                jsonb_build_object('id', result.version_id, 'size', -result.bytes, 'is_null', result.is_null),
                the_context);
    ELSE
        PERFORM set_config('objstore.context', coalesce(the_context::text, ''), true);
        result := commit_delete(body, NULL, versioning, date_trunc('second', clock_timestamp()));
    END IF;
    IF result.versions <> 0 OR result.bytes <> 0 OR result.objects <> 0 THEN
        INSERT INTO usage_delta VALUES (the_bucket, result.bytes, result.objects, result.versions);
    END IF;
    RETURN result;
END
$$;
