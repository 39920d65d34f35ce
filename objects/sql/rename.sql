-- Renames. Each is an ordinary put that shares its source's data, and an ordinary delete, in one transaction.
-- The journal, the change feed and other stores therefore need no new kind of change.

-- hold_parts, for versions.
CREATE OR REPLACE FUNCTION hold_versions(ids uuid[]) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    wanted uuid[];
    held uuid[] := '{}';
BEGIN
    LOOP
        wanted := ARRAY(
            SELECT DISTINCT e.segment_id
            FROM unnest(ids) AS v (id), LATERAL (SELECT * FROM extent WHERE same(version_id, v.id) OFFSET 0) e ORDER BY 1);
        IF wanted = held THEN
            RETURN true;
        END IF;
        IF false = ANY (segments_referable(wanted)) THEN
            RETURN false;
        END IF;
        held := wanted;
    END LOOP;
END
$$;

-- The first `most` keys of current objects that start with a prefix, which ends in a slash.
CREATE OR REPLACE FUNCTION folder_keys(the_bucket uuid, prefix text, most integer) RETURNS SETOF text
LANGUAGE sql STABLE AS $$
    SELECT key FROM version
    WHERE same(bucket_id, the_bucket) AND is_latest AND NOT is_marker AND key_within(key, prefix, left(prefix, -1) || '0')
    ORDER BY key LIMIT most
$$;

-- One rename that commit_renames has checked. Where the data is, is read here, under the locks.
CREATE OR REPLACE FUNCTION apply_rename(one jsonb, request jsonb, versioning text, moment timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    old version;
    body jsonb := one -> 'put';
    made commit_outcome;
    removed commit_outcome;
BEGIN
    SELECT * INTO STRICT old FROM version WHERE same(id, (one ->> 'source')::uuid);
    body := body || jsonb_build_object(
        'size', old.size, 'etag', old.etag, 'checksums', old.checksums, 'parts', old.parts,
        'headers', old.headers, 'metadata', old.metadata, 'tags', old.tags,
        'storage_class', old.storage_class, 'storage_policy', old.storage_policy, 'tiering', old.tiering,
        'encryption', CASE WHEN one #> '{encryption,key_version}' > old.encryption -> 'key_version'
                           THEN one -> 'encryption' ELSE old.encryption END,
        'extents', to_jsonb(ARRAY(SELECT jsonb_build_array(segment_id, "offset", record_size, skip, length)
                                  FROM extent WHERE same(version_id, old.id) ORDER BY position)));
    IF (old.tiering ?| '{copy, source}') IS NOT TRUE OR body -> 'extents' <> '[]' THEN
        PERFORM require_extents(old.id, body -> 'extents', coalesce((old.encryption ->> 'stored_size')::bigint, old.size));
    END IF;
    -- For the audit records of both changes.
    PERFORM set_config('objstore.audit_detail', jsonb_build_object(
        'rename', jsonb_build_object('from', old.key, 'to', body -> 'key'))::text, true);
    made := apply_metered(jsonb_strip_nulls(jsonb_build_object('kind', 'put', 'context', request -> 'context')),
                          body, versioning, moment, false);
    IF old.tiering ? 'copy' THEN
        UPDATE remote_copy SET shared_by = coalesce(shared_by, jsonb_build_array(old.id)) || to_jsonb(made.version_id)
        WHERE id = (old.tiering ->> 'copy')::uuid;
        PERFORM refresh_remote_copy((old.tiering ->> 'copy')::uuid);
    END IF;
    IF old.tiering ? 'restore_days' THEN
        PERFORM owe('restore', '');
    END IF;
    -- With a condition, the delete does not extend to versions that only another cell has seen.
    removed := commit_delete(one -> 'delete', jsonb_build_object('id', old.id), versioning, moment);
    PERFORM set_config('objstore.audit_detail', '', true);
    INSERT INTO usage_delta VALUES (old.bucket_id, removed.bytes, removed.objects, removed.versions);
    IF one -> 'delete' ? 'replication' THEN
        PERFORM confine_rename_marker(removed.version_id, made.version_id);
    END IF;
    INSERT INTO object_rename (version_id, bucket_id, key, is_null, source_id, marker_id, token, arguments)
    VALUES (made.version_id, old.bucket_id, body ->> 'key', made.is_null, old.id,
            CASE WHEN removed.is_marker THEN removed.version_id END, request ->> 'token', request ->> 'arguments');
END
$$;

-- All renames of a request, or none. No two of them have a key in common. Repeating the call changes nothing.
--
-- request: {decision, context, token, arguments, prefix, empty_prefix,
--           renames: [{source, tags, acl, encryption, put, conditions, delete}, ...]}
-- `source`, `tags` and `acl` are what was authorized, and `put` and `delete` the bodies of such commit rows.
-- The sources must be all the objects under `prefix`, and `empty_prefix` must have none.
-- `place` is the rename that the outcome concerns, from 0. After `changed`, the caller looks again.
CREATE OR REPLACE FUNCTION commit_renames(request jsonb, OUT outcome text, OUT place integer)
LANGUAGE plpgsql VOLATILE AS $$
DECLARE
    renames jsonb[] := ARRAY(SELECT jsonb_array_elements(request -> 'renames'));
    decisions jsonb := jsonb_build_array(request -> 'decision');
    the_bucket uuid := request #>> '{decision,bucket}';
    the_token text := request ->> 'token';
    first_id uuid := renames[1] #>> '{put,id}';
    is_exclusive boolean := request ->> 'prefix' IS NOT NULL OR cardinality(renames) > 128;
    lock_id bigint;
    verdict record;
    one jsonb;
    old version;
    kept_bytes bigint := 0;
    moment timestamptz;
BEGIN
    place := 0;
    request := jsonb_strip_nulls(request - 'renames');
    -- The order of commit_versions: keys, bucket, quotas, segments.
    FOR lock_id IN
        SELECT DISTINCT lock_key(the_bucket, name)
        FROM unnest(renames) r, unnest(ARRAY[r #>> '{put,key}', r #>> '{delete,key}', the_token]) name
        WHERE name IS NOT NULL AND NOT is_exclusive ORDER BY 1
    LOOP
        PERFORM pg_advisory_xact_lock(lock_id);
    END LOOP;
    PERFORM hold_buckets(decisions, true, is_exclusive);
    IF EXISTS (SELECT FROM object_rename WHERE version_id = first_id) THEN
        PERFORM reach_standby();
        outcome := 'done';
        RETURN;
    END IF;
    verdict := check_decision(decisions -> 0);
    IF NOT verdict.holds THEN
        outcome := CASE WHEN namespace_may_write(the_bucket) THEN 'moved' ELSE 'no_lease' END;
    ELSIF EXISTS (SELECT FROM object_rename WHERE token = the_token) THEN
        outcome := 'changed';
    ELSIF request ? 'prefix' THEN
        IF EXISTS (SELECT FROM folder_keys(the_bucket, request ->> 'empty_prefix', 1)) THEN
            outcome := 'precondition';
        ELSIF cardinality(renames)
              <> (SELECT count(*) FROM folder_keys(the_bucket, request ->> 'prefix', cardinality(renames) + 1)) THEN
            outcome := 'changed';
        END IF;
    END IF;
    FOR i IN 1 .. cardinality(renames) LOOP
        EXIT WHEN outcome IS NOT NULL;
        place := i - 1;
        one := renames[i];
        old := newest_version(the_bucket, one #>> '{delete,key}');
        IF (old.id, old.tags, old.acl, old.encryption ->> 'id') IS DISTINCT FROM
           ((one ->> 'source')::uuid, one -> 'tags', one ->> 'acl', one #>> '{encryption,id}') THEN
            outcome := 'changed';
        ELSE
            outcome := judge_write(one -> 'conditions', newest_version(the_bucket, one #>> '{put,key}'));
        END IF;
        IF verdict.versioning = 'Enabled' OR NOT old.is_null THEN
            kept_bytes := kept_bytes + old.size;
        END IF;
    END LOOP;
    IF outcome IS NOT NULL THEN
        RETURN;
    END IF;
    PERFORM hold_quotas('[{"kind": "put", "decision": 0}]', decisions, ARRAY[verdict.limited], true);
    -- Versions that stay under their old names count twice. Checking the usage before the rename lets an upload
    -- that fitted get its final name, and keeps the usage within twice the quota.
    SELECT min(check_quota(q, kept_bytes, 0)) INTO outcome FROM quotas_of(the_bucket) q WHERE verdict.limited;
    IF outcome IS NOT NULL THEN
        RETURN;
    END IF;
    IF NOT hold_versions(ARRAY(SELECT (r ->> 'source')::uuid FROM unnest(renames) r)) THEN
        outcome := 'closed';
        RETURN;
    END IF;
    PERFORM set_config('objstore.context', coalesce(request ->> 'context', ''), true);
    moment := date_trunc('second', clock_timestamp());
    FOREACH one IN ARRAY renames LOOP
        PERFORM apply_rename(one, request, verdict.versioning, moment);
    END LOOP;
    outcome := 'done';
END
$$;

-- The current object under the name that a renamed version has now, given that version or the delete marker
-- that its rename left. NULL if it was not renamed, or if that name was deleted.
CREATE OR REPLACE FUNCTION renamed_to(the_bucket uuid, the_id uuid) RETURNS uuid LANGUAGE plpgsql STABLE AS $$
DECLARE
    step record;
    newest version;
BEGIN
    -- Bounded, because deleting versions can make the trail a circle.
    FOR i IN 1 .. 1000 LOOP
        SELECT * INTO step FROM object_rename
        WHERE (source_id = the_id OR marker_id = the_id) AND bucket_id = the_bucket ORDER BY created DESC LIMIT 1;
        EXIT WHEN NOT FOUND;
        the_id := step.version_id;
        newest := newest_version(the_bucket, step.key);
        EXIT WHEN newest.id = the_id;
    END LOOP;
    RETURN CASE WHEN NOT newest.is_marker THEN newest.id END;
END
$$;

-- Forget some renames that are over a day old, and that no replica or mirror waits for. Returns how many.
CREATE OR REPLACE FUNCTION forget_renames(most integer) RETURNS integer LANGUAGE plpgsql AS $$
DECLARE
    forgotten integer;
BEGIN
    DELETE FROM object_rename WHERE version_id = ANY (ARRAY(
        SELECT r.version_id FROM object_rename r
        WHERE r.created < now() - interval '1 day'
          AND NOT EXISTS (SELECT FROM replication_transfer t WHERE t.version_id = r.marker_id)
          AND NOT EXISTS (SELECT FROM namespace_holding h WHERE h.bucket_id = r.bucket_id AND h.replication_paused IS NOT NULL)
          AND NOT EXISTS (
              SELECT FROM namespace_mirror m WHERE m.bucket_id = r.bucket_id AND (m.scan IS NOT NULL OR EXISTS (
                  SELECT FROM namespace_pending p WHERE p.mirror_id = m.id AND p.item_id IN (r.source_id, r.marker_id))))
        ORDER BY r.created LIMIT most));
    GET DIAGNOSTICS forgotten = ROW_COUNT;
    RETURN forgotten;
END
$$;
