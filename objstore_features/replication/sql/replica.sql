-- Versions that were written elsewhere. See docs/formats/replication.md.
--
-- Every region orders a key's versions by (last_modified, ordinal, identity). The identity is the id
-- that a version has where it was written: coalesce(source_id, id).

-- The id of a replica whose identity another bucket of this deployment already uses as its id.
CREATE OR REPLACE FUNCTION replica_alias(the_bucket uuid, identity uuid) RETURNS uuid
LANGUAGE sql IMMUTABLE AS $$
    SELECT encode(substr(uuid_send(identity), 1, 7)
                  || substr(sha256(uuid_send(the_bucket) || uuid_send(identity)), 1, 9), 'hex')::uuid
$$;

-- Set and journal columns that only replication changes. The caller holds the key's lock.
CREATE OR REPLACE FUNCTION revise_version(old version, wanted jsonb) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    revised version := jsonb_populate_record(old, wanted);
BEGIN
    IF revised.rank <> old.rank THEN
        PERFORM rerank_missed_deletes(old, revised.rank);
    END IF;
    UPDATE version SET (rank, ordinal, superseded_at, replication, tags, acl, amended_at) = (
        revised.rank, revised.ordinal, revised.superseded_at, revised.replication, revised.tags,
        revised.acl, revised.amended_at)
    WHERE same(id, old.id);
    INSERT INTO change (kind, bucket_id, key, seq, body) VALUES (
        'amend', old.bucket_id, old.key, nextval('version_seq'),
        jsonb_build_object('id', old.id, 'is_null', old.is_null, 'set', wanted));
END
$$;

-- Apply the lock of a version's other copy. The later change of the legal hold wins. The rule for retentions is in
-- objects/sql/conflict_rules.sql. The caller holds the key's lock.
CREATE OR REPLACE FUNCTION merge_lock(old version, sent version) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    merged version := old;
BEGIN
    IF sent.hold_changed_at > coalesce(old.hold_changed_at, '-infinity') THEN
        merged.lock_hold := sent.lock_hold;
        merged.hold_changed_at := sent.hold_changed_at;
    END IF;
    IF retention_holds(sent.lock_until)
       AND retention_covers(to_jsonb(sent), to_jsonb(old), trusted_time(clock_timestamp())) THEN
        merged.lock_mode := sent.lock_mode;
        merged.lock_until := sent.lock_until;
    END IF;
    IF old.is_marker OR merged IS NOT DISTINCT FROM old THEN
        RETURN;
    END IF;
    -- The guard counts the step from governance to compliance as a bypass.
    PERFORM set_config('objstore.bypass_governance', 'on', true);
    UPDATE version SET (lock_mode, lock_until, lock_hold, hold_changed_at) = (
        merged.lock_mode, merged.lock_until, merged.lock_hold, merged.hold_changed_at)
    WHERE same(id, old.id);
    PERFORM set_config('objstore.bypass_governance', '', true);
    INSERT INTO change (kind, bucket_id, key, seq, body) VALUES (
        'amend', old.bucket_id, old.key, nextval('version_seq'),
        jsonb_build_object('id', old.id, 'is_null', old.is_null, 'set', jsonb_build_object(
            'lock_mode', merged.lock_mode, 'lock_until', merged.lock_until,
            'lock_hold', merged.lock_hold, 'hold_changed_at', merged.hold_changed_at)));
END
$$;

-- A key's versions from a second on, newest first. Times never fall as versions get newer.
CREATE OR REPLACE FUNCTION versions_since(the_bucket uuid, the_key text, second timestamptz)
RETURNS SETOF version LANGUAGE plpgsql AS $$
DECLARE
    one version;
BEGIN
    FOR one IN SELECT * FROM version WHERE same(bucket_id, the_bucket) AND same(key, the_key) ORDER BY rank LOOP
        EXIT WHEN one.last_modified < second;
        RETURN NEXT one;
    END LOOP;
END
$$;

-- Number a key's versions of one second in their local order. Nearly every version is alone in its
-- second, so a 0 is stored only before a replica arrives that could precede it.
CREATE OR REPLACE FUNCTION assign_ordinals(the_bucket uuid, the_key text, second timestamptz, with_zero boolean)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    one version;
    number bigint := -1;
BEGIN
    FOR one IN SELECT * FROM versions_since(the_bucket, the_key, second) v
               WHERE v.last_modified = second ORDER BY v.rank DESC LOOP
        number := coalesce(one.ordinal, number + 1);
        IF one.ordinal IS NULL AND (number > 0 OR with_zero) THEN
            PERFORM revise_version(one, jsonb_build_object('ordinal', number));
        END IF;
    END LOOP;
END
$$;

-- Insert `made` at its place in the order. It gets the next rank, and what is newer gets ranks after it.
CREATE OR REPLACE FUNCTION insert_replica(made version, extents jsonb) RETURNS commit_outcome
LANGUAGE plpgsql AS $$
DECLARE
    newer version[] := '{}';
    one version;
    older version;
    result commit_outcome;
BEGIN
    SELECT * INTO older FROM version WHERE same(bucket_id, made.bucket_id) AND same(key, made.key) ORDER BY rank LIMIT 1;
    -- Usually the key has no version of this second or a later one, and nothing needs ordering.
    IF older.last_modified >= made.last_modified THEN
        PERFORM assign_ordinals(made.bucket_id, made.key, made.last_modified, true);
        newer := ARRAY(
            SELECT v FROM versions_since(made.bucket_id, made.key, made.last_modified) v
            WHERE (v.last_modified, v.ordinal, coalesce(v.source_id, v.id))
                  > (made.last_modified, made.ordinal, coalesce(made.source_id, made.id))
               -- Whatever arrives, the local order stays: only an unbroken run of the newest moves.
               OR v.rank < (SELECT max(w.rank) FROM versions_since(made.bucket_id, made.key, made.last_modified) w
                            WHERE (w.last_modified, w.ordinal) > (made.last_modified, made.ordinal))
            ORDER BY v.rank DESC);
    END IF;
    made.rank := -nextval('version_seq');
    made.is_latest := cardinality(newer) = 0;
    made.superseded_at := (newer[1]).last_modified;
    result := ROW('done', made.id, -made.rank, made.last_modified, made.is_null, made.is_marker, made.size,
                  (made.is_latest AND NOT made.is_marker)::integer, 1);
    IF older.last_modified >= made.last_modified THEN
        SELECT * INTO older FROM version
        WHERE same(bucket_id, made.bucket_id) AND same(key, made.key) AND rank > coalesce((newer[1]).rank, made.rank)
        ORDER BY rank LIMIT 1;
    END IF;
    IF older.is_latest THEN
        result := make_way(older, false, made.last_modified, result);
    ELSIF older.id IS NOT NULL THEN
        PERFORM revise_version(older, jsonb_build_object('superseded_at', made.last_modified));
    END IF;
    INSERT INTO version VALUES (made.*);
    PERFORM add_extents(made.id, NULL, extents);
    INSERT INTO change (kind, bucket_id, key, seq, body) VALUES (
        CASE WHEN made.is_marker THEN 'marker' ELSE 'put' END, made.bucket_id, made.key, result.seq,
        to_jsonb(made) - ARRAY['rank', 'is_latest', 'is_marker'] || jsonb_build_object('extents', extents));
    FOREACH one IN ARRAY newer LOOP
        PERFORM revise_version(one, jsonb_build_object('rank', -nextval('version_seq')));
    END LOOP;
    RETURN result;
END
$$;

-- The id of a tombstone; with the nil uuid, the digest of a key. It retains no deleted key.
CREATE OR REPLACE FUNCTION tombstone_id(the_bucket uuid, the_key text, identity uuid) RETURNS uuid
LANGUAGE sql STABLE AS $$
    SELECT encode(substr(position_marker(the_bucket, the_key, identity), 1, 16), 'hex')::uuid
$$;

CREATE OR REPLACE FUNCTION tombstone_key(the_bucket uuid, the_key text) RETURNS uuid LANGUAGE sql STABLE AS $$
    SELECT tombstone_id(the_bucket, the_key, '00000000-0000-0000-0000-000000000000')
$$;

-- Record that a replica must not arrive again. `the_marker` is set for a delete marker that must return if an
-- older version arrives.
CREATE OR REPLACE FUNCTION record_tombstone(the_bucket uuid, the_key text, identity uuid, the_marker jsonb)
RETURNS void LANGUAGE sql AS $$
    INSERT INTO replication_tombstone AS t (id, bucket_id, key_digest, marker)
    VALUES (tombstone_id(the_bucket, the_key, identity), the_bucket,
            CASE WHEN the_marker IS NOT NULL THEN tombstone_key(the_bucket, the_key) END, the_marker)
    ON CONFLICT (id) DO UPDATE SET key_digest = excluded.key_digest, marker = excluded.marker
        WHERE t.marker IS DISTINCT FROM excluded.marker
$$;

-- Listing positions are the only record of what an earlier release deleted.
CREATE OR REPLACE FUNCTION has_tombstone(the_bucket uuid, the_key text, identity uuid) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
DECLARE
    tombstone uuid := tombstone_id(the_bucket, the_key, identity);
    markers bytea[] := ARRAY[position_marker(the_bucket, the_key, identity),
                             position_marker(the_bucket, the_key, replica_alias(the_bucket, identity))];
BEGIN
    -- Not by recall_position, an SQL function that would be planned again for every replica.
    RETURN EXISTS (SELECT FROM replication_tombstone WHERE id = tombstone)
        OR EXISTS (SELECT FROM listing_position WHERE marker = ANY (markers));
END
$$;

-- The trigger of a deleted bucket. The job deletes its tombstones in small steps.
CREATE OR REPLACE FUNCTION release_tombstones() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF EXISTS (SELECT FROM replication_tombstone WHERE bucket_id = OLD.id) THEN
        PERFORM owe('replication_resync', OLD.id::text);
    END IF;
    RETURN NULL;
END
$$;

-- `made` with its identity as its id, or with the alias if that id is taken.
CREATE OR REPLACE FUNCTION with_replica_id(made version, identity uuid) RETURNS version LANGUAGE plpgsql AS $$
BEGIN
    made.id := CASE WHEN EXISTS (SELECT FROM version WHERE id = identity)
                    THEN replica_alias(made.bucket_id, identity) ELSE identity END;
    made.source_id := nullif(identity, made.id);
    RETURN made;
END
$$;

-- Lifecycle removes a delete marker that hides nothing, but the version that it deleted may still be on its way.
-- Put back the markers that are newer than `made`, so that it does not become current. Returns how many.
CREATE OR REPLACE FUNCTION restore_markers(made version, identity uuid) RETURNS integer LANGUAGE plpgsql AS $$
DECLARE
    expired version;
    restored integer := 0;
    digest uuid := tombstone_key(made.bucket_id, made.key);
BEGIN
    IF NOT EXISTS (SELECT FROM replication_tombstone WHERE key_digest = digest) THEN
        RETURN 0;
    END IF;
    FOR expired IN
        SELECT m.* FROM replication_tombstone t, jsonb_populate_record(NULL::version, t.marker || jsonb_build_object(
            'bucket_id', made.bucket_id, 'key', made.key, 'is_marker', true, 'is_null', false, 'size', 0,
            'etag', '', 'headers', '{}'::jsonb, 'metadata', '{}'::jsonb, 'tags', '{}'::jsonb,
            'storage_class', 'STANDARD', 'storage_policy', '', 'lock_hold', false, 'replication', 'REPLICA')) m
        WHERE t.key_digest = digest
          AND (m.last_modified, m.ordinal, m.id) > (made.last_modified, made.ordinal, identity)
        ORDER BY m.last_modified, m.ordinal, m.id
    LOOP
        PERFORM record_tombstone(made.bucket_id, made.key, expired.id, NULL);
        -- Only `made` is to be hidden, never an older version that is current here.
        CONTINUE WHEN EXISTS (
            SELECT FROM version v WHERE v.bucket_id = made.bucket_id AND v.key = made.key AND v.is_latest
                AND NOT v.is_marker AND (v.last_modified, coalesce(v.ordinal, 0), coalesce(v.source_id, v.id))
                                        < (expired.last_modified, expired.ordinal, expired.id));
        PERFORM insert_replica(with_replica_id(expired, expired.id), '[]');
        restored := restored + 1;
    END LOOP;
    RETURN restored;
END
$$;

-- Take the extents of a replica that arrived in pieces, and drop the upload that held them. NULL if a piece is
-- gone. The caller holds the upload's lock.
CREATE OR REPLACE FUNCTION take_staged_extents(body jsonb, moment timestamptz) RETURNS jsonb
LANGUAGE plpgsql AS $$
DECLARE
    the_upload uuid := body ->> 'upload_id';
    listed uuid[] := ARRAY(SELECT jsonb_array_elements_text(body -> 'part_ids')::uuid);
    extents jsonb;
BEGIN
    IF cardinality(listed) <> (SELECT count(*) FROM unnest(listed) AS wanted (id)
                               WHERE (SELECT p.upload_id FROM part p WHERE p.id = wanted.id) = the_upload)
       OR NOT hold_parts(listed) THEN
        RETURN NULL;
    END IF;
    SELECT jsonb_agg(jsonb_build_array(e.segment_id, e."offset", e.record_size, e.skip, e.length)
                     ORDER BY p.place, e.position) INTO extents
    FROM unnest(listed) WITH ORDINALITY AS p (id, place),
         LATERAL (SELECT * FROM extent WHERE same(part_id, p.id) OFFSET 0) e;
    PERFORM require_extents(the_upload, extents, (
        SELECT sum((SELECT size FROM part p WHERE p.id = wanted.id))::bigint FROM unnest(listed) AS wanted (id)));
    PERFORM commit_abort(
        jsonb_build_object('upload_id', the_upload, 'bucket_id', body -> 'bucket_id', 'key', body -> 'key'), moment);
    RETURN extents;
END
$$;

-- One row of commit_versions. `body`: the version's columns, identity, force, lock, authorized_state, action
-- (put, amend or delete), and either extents, or the upload_id and part_ids of staged pieces. Repeating it changes
-- nothing.
CREATE OR REPLACE FUNCTION commit_replica(body jsonb, versioning text, moment timestamptz)
RETURNS commit_outcome LANGUAGE plpgsql AS $$
DECLARE
    made version := jsonb_populate_record(NULL::version, body);
    identity uuid := body ->> 'identity';
    alias uuid := replica_alias(made.bucket_id, identity);
    extents jsonb := coalesce(body -> 'extents', '[]');
    old version;
    besides commit_outcome := ROW('done', NULL, NULL, moment, false, false, 0, 0, 0);
    result commit_outcome := besides;
BEGIN
    SELECT * INTO old FROM version WHERE among(id, ARRAY[identity, alias])
        AND (bucket_id = made.bucket_id AND key = made.key) IS TRUE;
    IF body ->> 'action' = 'delete' THEN
        IF old.id IS NULL THEN
            -- Against a put that is repeated or arrives late.
            PERFORM record_tombstone(made.bucket_id, made.key, identity, NULL);
            PERFORM record_missed_replica_delete(made.bucket_id, made.key, identity);
            PERFORM reach_standby();
            RETURN result;
        END IF;
        RETURN commit_delete_version(
            body || jsonb_build_object('version_id', CASE WHEN NOT old.is_null THEN old.id END), NULL, moment);
    END IF;
    PERFORM reach_standby();
    IF old.id IS NOT NULL THEN
        IF made.amended_at > coalesce(old.amended_at, '-infinity') THEN
            -- The rights that an amendment needs depend on what it replaces. Earlier releases do not say.
            IF body -> 'authorized_state' <> jsonb_build_array(old.tags, old.acl)
               AND (made.tags, made.acl) IS DISTINCT FROM (old.tags, old.acl) THEN
                result.outcome := 'precondition';
                RETURN result;
            END IF;
            PERFORM revise_version(old, jsonb_build_object(
                'tags', made.tags, 'acl', made.acl, 'amended_at', made.amended_at));
        END IF;
        PERFORM merge_lock(old, jsonb_populate_record(NULL::version, body -> 'lock'));
        RETURN result;
    END IF;
    IF body ->> 'action' = 'amend' THEN
        result.outcome := 'absent';
        RETURN result;
    END IF;
    IF NOT (body ->> 'force')::boolean AND has_tombstone(made.bucket_id, made.key, identity) THEN
        RETURN result;
    END IF;
    IF versioning = '' THEN
        -- Only an import gets here. It never replaces what is newer, or what was written here.
        old := newest_version(made.bucket_id, made.key);
        IF made.is_marker OR NOT made.is_null OR old.last_modified > made.last_modified
           OR old.id IS NOT NULL AND old.ordinal IS NULL THEN
            result.outcome := 'precondition';
            RETURN result;
        END IF;
    END IF;
    IF body ? 'upload_id' THEN
        extents := take_staged_extents(body, moment);
        IF extents IS NULL THEN
            result.outcome := 'no_upload';
            RETURN result;
        END IF;
    END IF;
    IF versioning = '' THEN
        besides := remove_version(old, moment);
    ELSIF NOT made.is_marker THEN
        besides.versions := restore_markers(made, identity);
    ELSIF (body ->> 'force')::boolean AND has_tombstone(made.bucket_id, made.key, identity) THEN
        PERFORM record_tombstone(made.bucket_id, made.key, identity, NULL);  -- no need to restore it any more
    END IF;
    made.is_null := made.is_null AND NOT EXISTS (SELECT FROM null_version(made.bucket_id, made.key));
    result := insert_replica(with_replica_id(made, identity), extents);
    result.bytes := result.bytes + besides.bytes;
    result.objects := result.objects + besides.objects;
    result.versions := result.versions + besides.versions;
    RETURN result;
END
$$;
