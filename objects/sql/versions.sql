-- One commit row of each kind that concerns a single key. Called by commit_versions with the key locked,
-- the bucket locked shared and the decision re-checked; never by anybody else.

-- The first migrations run this file before rechecks.sql exists.
SET LOCAL check_function_bodies = off;

-- The newest version of a key, marker or not; all NULL when there is none.
CREATE OR REPLACE FUNCTION newest_version(the_bucket uuid, the_key text) RETURNS version
LANGUAGE sql STABLE AS $$
    SELECT * FROM version WHERE same(bucket_id, the_bucket) AND same(key, the_key) ORDER BY rank LIMIT 1
$$;

-- The null version of a key. The planner inlines this; see lookup.sql for the form of probes.
CREATE OR REPLACE FUNCTION null_version(the_bucket uuid, the_key text) RETURNS SETOF version
LANGUAGE sql STABLE AS $$
    SELECT * FROM version WHERE same(bucket_id, the_bucket) AND same(key, the_key) AND is_null LIMIT 1
$$;

-- Why a write may not follow `old`; NULL when it may. `conditions`: match, none_match (arrays of etags or
-- "*"), size, modified, id (of the version acted on), attributes (its tags, ACL and lock).
CREATE OR REPLACE FUNCTION judge_write(conditions jsonb, old version) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    present boolean := old.id IS NOT NULL AND NOT old.is_marker;
BEGIN
    IF conditions ? 'id' AND old.id IS DISTINCT FROM (conditions ->> 'id')::uuid THEN
        RETURN 'precondition';
    END IF;
    IF conditions ? 'attributes' THEN
        IF (old.tags, old.acl, old.lock_mode, old.lock_until, old.lock_hold) IS DISTINCT FROM (
            conditions #> '{attributes,tags}', conditions #>> '{attributes,acl}',
            conditions #>> '{attributes,lock_mode}', (conditions #>> '{attributes,lock_until}')::timestamptz,
            conditions @> '{"attributes": {"lock_hold": true}}'
        ) THEN
            RETURN 'precondition';
        END IF;
    END IF;
    IF present AND conditions -> 'none_match' ?| ARRAY['*', old.etag] THEN
        RETURN 'precondition';
    END IF;
    IF conditions ? 'match' THEN
        IF NOT present THEN
            RETURN 'absent';
        END IF;
        IF NOT conditions -> 'match' ?| ARRAY['*', old.etag] THEN
            RETURN 'precondition';
        END IF;
    END IF;
    RETURN NULL;
END
$$;

-- The same for a delete of `old`; what is not there may be deleted.
CREATE OR REPLACE FUNCTION judge_delete(conditions jsonb, old version) RETURNS text
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    IF old.id IS NULL OR conditions IS NULL THEN
        RETURN NULL;
    END IF;
    IF conditions ? 'id' AND old.id IS DISTINCT FROM (conditions ->> 'id')::uuid THEN
        RETURN 'precondition';
    END IF;
    IF conditions ? 'match' AND NOT conditions -> 'match' ? '*'
       AND (old.is_marker OR NOT conditions -> 'match' ? old.etag) THEN
        RETURN 'precondition';
    END IF;
    IF conditions ? 'size'
       AND (old.is_marker OR old.size <> (conditions ->> 'size')::bigint) THEN
        RETURN 'precondition';
    END IF;
    IF conditions ? 'modified'
       AND (old.is_marker OR (conditions ->> 'modified')::timestamptz NOT IN (
           old.last_modified, listed_time(old.last_modified, old.ordinal) AT TIME ZONE 'UTC')) THEN
        RETURN 'precondition';
    END IF;
    RETURN NULL;
END
$$;

CREATE OR REPLACE FUNCTION drop_version(the_id uuid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    known text;
BEGIN
    DELETE FROM row_digest WHERE kind = 'version' AND key = the_id::text RETURNING digest INTO known;
    IF FOUND THEN  -- an older page may hide its lock
        PERFORM refuse_outdated('version', known <> digest_of('version', v)) FROM version v WHERE same(id, the_id);
    END IF;
    DELETE FROM extent WHERE same(version_id, the_id);
    DELETE FROM version WHERE same(id, the_id);
END
$$;

-- Make room for a new newest version over `old`, which exists. A write with id `null` removes the null
-- version wherever it ranks; what is newest and stays is superseded. Adds to the usage in `so_far`.
CREATE OR REPLACE FUNCTION make_way(old version, with_null boolean, moment timestamptz, INOUT so_far commit_outcome)
LANGUAGE plpgsql AS $$
DECLARE
    gone version;
BEGIN
    IF with_null THEN
        IF old.is_null THEN
            gone := old;
        ELSE
            SELECT * INTO gone FROM null_version(old.bucket_id, old.key);
        END IF;
        IF gone.id IS NOT NULL THEN
            PERFORM drop_version(gone.id);
            PERFORM record_version_position(gone);
            so_far.bytes := so_far.bytes - gone.size;
            so_far.versions := so_far.versions - 1;
        END IF;
    END IF;
    IF NOT (with_null AND old.is_null) THEN
        UPDATE version SET is_latest = false, superseded_at = moment WHERE same(id, old.id);
    END IF;
    IF NOT old.is_marker THEN
        so_far.objects := so_far.objects - 1;
    END IF;
END
$$;

-- Extents as [segment, offset, record_size, skip, length].
CREATE OR REPLACE FUNCTION add_extents(the_version uuid, the_part uuid, extents jsonb) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    one jsonb;
BEGIN
    FOR place IN 0 .. jsonb_array_length(extents) - 1 LOOP
        one := extents -> place;
        INSERT INTO extent
            (version_id, part_id, position, segment_id, "offset", record_size, skip, length)
        VALUES (
            the_version, the_part, place, (one ->> 0)::uuid, (one ->> 1)::bigint,
            (one ->> 2)::bigint, (one ->> 3)::bigint, (one ->> 4)::bigint
        );
    END LOOP;
END
$$;

-- `made` as the newest version of its key, as `result` has it.
CREATE OR REPLACE FUNCTION become_newest(made version, result commit_outcome) RETURNS version
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    made.rank := -result.seq;
    made.is_latest := true;
    made.is_marker := false;
    made.is_null := result.is_null;
    made.last_modified := result.last_modified;
    RETURN made;
END
$$;

-- The operation and the origin of the row that is being committed (objstore_core/base/request_context.py); '' if unknown.
CREATE OR REPLACE FUNCTION current_operation() RETURNS text LANGUAGE sql STABLE AS $$
    SELECT coalesce(nullif(current_setting('objstore.context', true), '')::jsonb ->> 0, '')
$$;

CREATE OR REPLACE FUNCTION current_origin() RETURNS text LANGUAGE sql STABLE AS $$
    SELECT coalesce(nullif(current_setting('objstore.context', true), '')::jsonb ->> 4, '')
$$;

-- The `headers` of a delete marker that lifecycle made. Such a marker is never replicated.
CREATE OR REPLACE FUNCTION lifecycle_marker_headers() RETURNS jsonb LANGUAGE sql IMMUTABLE AS $$
    SELECT '{"x-objstore-created-by": "lifecycle"}'::jsonb
$$;

-- Delete without a version id: a marker, or in a bucket that never had versioning the object itself.
-- `body`: bucket_id, key, and the marker's id.
CREATE OR REPLACE FUNCTION commit_delete(body jsonb, conditions jsonb, versioning text, moment timestamptz)
RETURNS commit_outcome LANGUAGE plpgsql AS $$
DECLARE
    the_bucket uuid := body ->> 'bucket_id';
    the_key text := body ->> 'key';
    old version := newest_version(the_bucket, the_key);
    result commit_outcome;
BEGIN
    result.outcome := judge_delete(conditions, old);
    IF result.outcome IS NOT NULL THEN
        RETURN result;
    END IF;
    IF versioning <> 'Enabled' AND conditions IS NULL THEN
        PERFORM mirror_cover_unseen(the_bucket, the_key, NULL, moment);
    END IF;
    IF versioning = '' AND old.id IS NULL AND conditions IS NULL THEN
        PERFORM record_missed_delete(the_bucket, the_key, NULL, false);
    END IF;
    -- A condition upon nothing deletes nothing: no marker is made either.
    IF versioning = '' OR old.id IS NULL AND conditions IS NOT NULL THEN
        RETURN remove_version(old, moment);
    END IF;
    result := ROW('done', (body ->> 'id')::uuid, nextval('version_seq'),
                  greatest(moment, old.last_modified), versioning <> 'Enabled', true, 0, 0, 1
                 )::commit_outcome;
    IF old.id IS NOT NULL THEN
        result := make_way(old, result.is_null, result.last_modified, result);
    END IF;
    IF current_operation() = 'lifecycle' THEN
        body := body || jsonb_build_object('headers', lifecycle_marker_headers());
    END IF;
    INSERT INTO version (
        id, bucket_id, key, rank, is_latest, is_marker, is_null, size, etag, headers, metadata, tags,
        storage_class, storage_policy, owner_id, lock_hold, last_modified, replication
    ) VALUES (
        result.version_id, the_bucket, the_key, -result.seq, true, true, result.is_null, 0, '',
        coalesce(body -> 'headers', '{}'), '{}', '{}', 'STANDARD', '', (body ->> 'owner_id')::uuid, false,
        result.last_modified, body ->> 'replication'
    );
    INSERT INTO change (kind, bucket_id, key, seq, body) VALUES (
        'marker', the_bucket, the_key, result.seq,
        body || jsonb_build_object('is_null', result.is_null, 'last_modified', result.last_modified)
    );
    RETURN result;
END
$$;

-- Delete with a version id (absent: the null version). `body`: bucket_id, key, version_id, bypass.
CREATE OR REPLACE FUNCTION commit_delete_version(body jsonb, conditions jsonb, moment timestamptz)
RETURNS commit_outcome LANGUAGE plpgsql AS $$
DECLARE
    the_bucket uuid := body ->> 'bucket_id';
    the_key text := body ->> 'key';
    the_id uuid := body ->> 'version_id';
    old version;
    result commit_outcome;
BEGIN
    IF the_id IS NULL THEN
        SELECT * INTO old FROM null_version(the_bucket, the_key);
    ELSE
        -- The null version is not found under the id it has inside.
        SELECT * INTO old FROM version
        WHERE same(id, the_id) AND (bucket_id = the_bucket AND key = the_key AND NOT is_null) IS TRUE;
    END IF;
    result.outcome := judge_delete(conditions, old);
    IF result.outcome IS NOT NULL THEN
        RETURN result;
    END IF;
    IF old.lock_hold
       OR retention_holds(old.lock_until)
          AND NOT (old.lock_mode = 'GOVERNANCE' AND coalesce((body ->> 'bypass')::boolean, false)) THEN
        result.outcome := 'locked';
        RETURN result;
    END IF;
    -- A replicated delete, which has an `identity`, means only the version that it found.
    IF (old.id IS NULL OR the_id IS NULL) AND conditions IS NULL AND NOT body ? 'identity' THEN
        PERFORM mirror_cover_unseen(the_bucket, the_key, the_id, moment);
        IF old.id IS NULL THEN
            PERFORM record_missed_delete(the_bucket, the_key, the_id, (body ->> 'bypass')::boolean);
        END IF;
    END IF;
    IF old.lock_mode = 'GOVERNANCE' THEN
        PERFORM set_config('objstore.bypass_governance', 'on', true);
        result := remove_version(old, moment);
        PERFORM set_config('objstore.bypass_governance', '', true);
        RETURN result;
    END IF;
    RETURN remove_version(old, moment);
END
$$;

-- Remove `old` for good and let the next one surface. Nothing to remove is done as well.
CREATE OR REPLACE FUNCTION remove_version(old version, moment timestamptz) RETURNS commit_outcome
LANGUAGE plpgsql AS $$
DECLARE
    result commit_outcome := ROW('done', old.id, NULL, NULL, old.is_null, old.is_marker, 0, 0, 0);
    risen version;
BEGIN
    IF old.id IS NULL THEN
        PERFORM reach_standby();  -- it may have been deleted here only
        RETURN result;
    END IF;
    PERFORM drop_version(old.id);
    PERFORM record_version_position(old);
    result.seq := nextval('version_seq');
    result.bytes := -old.size;
    result.versions := -1;
    IF old.is_latest THEN
        SELECT * INTO risen FROM newest_version(old.bucket_id, old.key);
        IF risen.id IS NOT NULL THEN
            UPDATE version SET is_latest = true, superseded_at = NULL WHERE same(id, risen.id);
            PERFORM record_digest('superseded', risen.id::text, old.id::text);
        END IF;
        result.objects := coalesce(NOT risen.is_marker, false)::integer - (NOT old.is_marker)::integer;
    END IF;
    INSERT INTO change (kind, bucket_id, key, seq, body) VALUES (
        'delete', old.bucket_id, old.key, result.seq,
        jsonb_strip_nulls(jsonb_build_object(
            'id', old.id, 'size', old.size, 'is_null', old.is_null, 'source_id', old.source_id))
    );
    RETURN result;
END
$$;

-- Whether a retention in force would end sooner, or get another mode.
CREATE OR REPLACE FUNCTION weakens_retention(old version, wanted jsonb) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    RETURN retention_holds(old.lock_until) AND (
        wanted ? 'lock_mode' AND wanted ->> 'lock_mode' IS DISTINCT FROM old.lock_mode
        OR wanted ? 'lock_until' AND ((wanted ->> 'lock_until')::timestamptz >= old.lock_until) IS NOT TRUE);
END
$$;

-- Change what may change of a version: tags, acl, lock, replication status, the wrapping of its data key.
-- `body`: bucket_id, key, and version_id (absent: the current version; `null`: the null one); `set` names
-- the columns; `bypass` allows weakening governance retention.
CREATE OR REPLACE FUNCTION commit_amend(body jsonb)
RETURNS commit_outcome LANGUAGE plpgsql AS $$
DECLARE
    the_bucket uuid := body ->> 'bucket_id';
    the_key text := body ->> 'key';
    wanted jsonb := body -> 'set';
    old version;
    result commit_outcome;
BEGIN
    IF NOT body ? 'version_id' THEN
        old := newest_version(the_bucket, the_key);
    ELSIF body ->> 'version_id' IS NULL THEN
        SELECT * INTO old FROM null_version(the_bucket, the_key);
    ELSE
        SELECT * INTO old FROM version WHERE same(id, (body ->> 'version_id')::uuid)
            AND (bucket_id = the_bucket AND key = the_key AND NOT is_null) IS TRUE;
    END IF;
    IF old.id IS NULL OR old.is_marker THEN
        result.outcome := CASE WHEN old.is_marker THEN 'marker' ELSE 'absent' END;
        RETURN result;
    END IF;
    -- The null version that was authorized has been overwritten, and this change with it.
    IF old.id <> (body ->> 'expected_id')::uuid THEN
        PERFORM reach_standby();
        RETURN ROW('done', NULL, NULL, NULL, true, false, 0, 0, 0)::commit_outcome;
    END IF;
    -- A replica may have brought the id back with another data key.
    IF wanted ? 'encryption' AND wanted #> '{encryption,id}' IS DISTINCT FROM old.encryption -> 'id' THEN
        result.outcome := 'absent';
        RETURN result;
    END IF;
    IF weakens_retention(old, wanted) THEN
        IF NOT (old.lock_mode = 'GOVERNANCE' AND body @> '{"bypass": true}') THEN
            result.outcome := 'locked';
            RETURN result;
        END IF;
        PERFORM set_config('objstore.bypass_governance', 'on', true);
    END IF;
    IF wanted ? 'lock_hold' THEN
        wanted := wanted || jsonb_build_object(
            'hold_changed_at', greatest(clock_timestamp(), old.hold_changed_at + interval '1 microsecond'));
    END IF;
    result := ROW('done', old.id, nextval('version_seq'), old.last_modified, old.is_null, false, 0, 0, 0
                 )::commit_outcome;
    -- Between regions, the later change of tags or ACL wins.
    IF wanted ?| ARRAY['tags', 'acl'] THEN
        wanted := wanted || jsonb_build_object(
            'amended_at', greatest(clock_timestamp(), old.amended_at + interval '1 microsecond'));
    END IF;
    UPDATE version SET
        amended_at = coalesce((wanted ->> 'amended_at')::timestamptz, amended_at),
        tags = coalesce(wanted -> 'tags', tags),
        acl = CASE WHEN wanted ? 'acl' THEN wanted ->> 'acl' ELSE acl END,
        lock_mode = CASE WHEN wanted ? 'lock_mode' THEN wanted ->> 'lock_mode' ELSE lock_mode END,
        lock_until = CASE WHEN wanted ? 'lock_until' THEN (wanted ->> 'lock_until')::timestamptz
                     ELSE lock_until END,
        lock_hold = coalesce((wanted ->> 'lock_hold')::boolean, lock_hold),
        hold_changed_at = coalesce((wanted ->> 'hold_changed_at')::timestamptz, hold_changed_at),
        encryption = coalesce(wanted -> 'encryption', encryption),
        replication = CASE WHEN wanted ? 'replication' THEN wanted ->> 'replication'
                      ELSE replication END
    WHERE same(id, old.id);
    PERFORM set_config('objstore.bypass_governance', '', true);
    INSERT INTO change (kind, bucket_id, key, seq, body, former) VALUES (
        'amend', the_bucket, the_key, result.seq,
        jsonb_build_object('id', old.id, 'is_null', old.is_null, 'set', wanted),
        CASE WHEN wanted ? 'lock_hold' THEN jsonb_build_object('hold_changed_at', old.hold_changed_at) END
    );
    RETURN result;
END
$$;
