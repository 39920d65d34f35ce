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
    UPDATE version SET (rank, ordinal, superseded_at, replication, tags, acl, amended_at) = (
        revised.rank, revised.ordinal, revised.superseded_at, revised.replication, revised.tags,
        revised.acl, revised.amended_at)
    WHERE id = old.id;
    INSERT INTO change (kind, bucket_id, key, seq, body) VALUES (
        'amend', old.bucket_id, old.key, nextval('version_seq'),
        jsonb_build_object('id', old.id, 'is_null', old.is_null, 'set', wanted));
END
$$;

-- Apply the lock of a version's other copy. The later change of the legal hold wins. A retention is taken
-- whole, and only if it is neither shorter nor weaker: one side's mode with the other's date would be a
-- compliance lock that nobody set. The caller holds the key's lock.
CREATE OR REPLACE FUNCTION merge_lock(old version, sent version) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    merged version := old;
BEGIN
    IF sent.hold_changed_at > coalesce(old.hold_changed_at, '-infinity') THEN
        merged.lock_hold := sent.lock_hold;
        merged.hold_changed_at := sent.hold_changed_at;
    END IF;
    IF sent.lock_until >= greatest(old.lock_until, clock_timestamp()) AND (
        old.lock_mode = 'COMPLIANCE' AND old.lock_until > clock_timestamp() AND sent.lock_mode <> 'COMPLIANCE'
    ) IS NOT TRUE THEN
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
    WHERE id = old.id;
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
    FOR one IN SELECT * FROM version WHERE bucket_id = the_bucket AND key = the_key ORDER BY rank LOOP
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
    newer version[];
    one version;
    older version;
    result commit_outcome;
BEGIN
    PERFORM assign_ordinals(made.bucket_id, made.key, made.last_modified, true);
    newer := ARRAY(
        SELECT v FROM versions_since(made.bucket_id, made.key, made.last_modified) v
        WHERE (v.last_modified, v.ordinal, coalesce(v.source_id, v.id))
              > (made.last_modified, made.ordinal, coalesce(made.source_id, made.id))
           -- Whatever arrives, the local order stays: only an unbroken run of the newest moves.
           OR v.rank < (SELECT max(w.rank) FROM versions_since(made.bucket_id, made.key, made.last_modified) w
                        WHERE (w.last_modified, w.ordinal) > (made.last_modified, made.ordinal))
        ORDER BY v.rank DESC);
    made.rank := -nextval('version_seq');
    made.is_latest := cardinality(newer) = 0;
    made.superseded_at := (newer[1]).last_modified;
    result := ROW('done', made.id, -made.rank, made.last_modified, made.is_null, made.is_marker, made.size,
                  (made.is_latest AND NOT made.is_marker)::integer, 1);
    SELECT * INTO older FROM version
    WHERE bucket_id = made.bucket_id AND key = made.key AND rank > coalesce((newer[1]).rank, made.rank)
    ORDER BY rank LIMIT 1;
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

-- One row of commit_versions. `body`: the version's columns, identity, extents, force, lock, and
-- action (put, amend or delete). Repeating it changes nothing.
CREATE OR REPLACE FUNCTION commit_replica(body jsonb, versioning text, moment timestamptz)
RETURNS commit_outcome LANGUAGE plpgsql AS $$
DECLARE
    made version := jsonb_populate_record(NULL::version, body);
    identity uuid := body ->> 'identity';
    alias uuid := replica_alias(made.bucket_id, identity);
    old version;
    removed commit_outcome := ROW('done', NULL, NULL, moment, false, false, 0, 0, 0);
    result commit_outcome := removed;
BEGIN
    SELECT * INTO old FROM version WHERE id IN (identity, alias)
        AND (bucket_id = made.bucket_id AND key = made.key) IS TRUE;
    IF body ->> 'action' = 'delete' THEN
        -- The position doubles as a tombstone, against a put that is repeated or arrives late.
        PERFORM record_position(made.bucket_id, made.key, identity, coalesce(old.rank, 0));
        IF old.id IS NULL THEN
            RETURN result;
        END IF;
        RETURN commit_delete_version(
            body || jsonb_build_object('version_id', CASE WHEN NOT old.is_null THEN old.id END), NULL, moment);
    END IF;
    PERFORM reach_standby();
    IF old.id IS NOT NULL THEN
        IF made.amended_at > coalesce(old.amended_at, '-infinity') THEN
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
    IF NOT (body ->> 'force')::boolean AND coalesce(
        recall_position(made.bucket_id, made.key, identity), recall_position(made.bucket_id, made.key, alias)
    ) IS NOT NULL THEN
        RETURN result;
    END IF;
    IF versioning = '' THEN
        -- Only an import gets here. It never replaces what is newer.
        old := newest_version(made.bucket_id, made.key);
        IF made.is_marker OR NOT made.is_null OR old.last_modified > made.last_modified
           OR old.last_modified = made.last_modified AND old.ordinal IS NULL THEN
            result.outcome := 'precondition';
            RETURN result;
        END IF;
        removed := remove_version(old, moment);
    END IF;
    made.is_null := made.is_null AND NOT EXISTS (SELECT FROM null_version(made.bucket_id, made.key));
    made.id := CASE WHEN EXISTS (SELECT FROM version WHERE id = identity) THEN alias ELSE identity END;
    made.source_id := nullif(identity, made.id);
    result := insert_replica(made, coalesce(body -> 'extents', '[]'));
    result.bytes := result.bytes + removed.bytes;
    result.objects := result.objects + removed.objects;
    result.versions := result.versions + removed.versions;
    RETURN result;
END
$$;
