-- Tombstones, and merging another copy of a bucket into its home. See docs/formats/namespace.md.

-- A bucket without versions needs tombstones only while it has a mirror.
CREATE OR REPLACE FUNCTION mirror_record_deletes() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('objstore.removes_copy', true) IS DISTINCT FROM 'on' THEN
        INSERT INTO namespace_tombstone AS t (id, bucket_id, is_expiry, lock_until, hold_changed_at)
        SELECT tombstone_id(d.bucket_id, d.key, d.id), d.bucket_id, current_operation() = 'lifecycle',
               d.lock_until, d.hold_changed_at
        FROM deleted d, LATERAL (SELECT FROM namespace_holding WHERE bucket_id = d.bucket_id OFFSET 0) h
        WHERE (SELECT versioning <> '' FROM bucket WHERE id = d.bucket_id)
           OR EXISTS (SELECT FROM namespace_mirror WHERE bucket_id = d.bucket_id OFFSET 0)
        ON CONFLICT (id) DO UPDATE SET is_expiry = excluded.is_expiry, lock_until = excluded.lock_until,
            hold_changed_at = excluded.hold_changed_at, created = excluded.created;
    END IF;
    RETURN NULL;
END
$$;

-- Only a store that has joined a namespace gets the trigger.
CREATE OR REPLACE FUNCTION mirror_install() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'version'::regclass AND tgname = 'tombstone') THEN
        CREATE OR REPLACE TRIGGER tombstone AFTER DELETE ON version REFERENCING OLD TABLE AS deleted
            FOR EACH STATEMENT EXECUTE FUNCTION mirror_record_deletes();
    END IF;
END
$$;

-- A client's delete also applies to what only another copy has so far. Without `the_id`, that is every null
-- version of the key from before `moment`, since their ids are not known here.
CREATE OR REPLACE FUNCTION mirror_cover_unseen(the_bucket uuid, the_key text, the_id uuid, moment timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    tombstone uuid;
BEGIN
    PERFORM FROM namespace_mirror WHERE bucket_id = the_bucket LIMIT 1;
    IF NOT FOUND OR current_operation() = 'lifecycle' THEN
        RETURN;
    ELSIF the_id IS NULL THEN
        INSERT INTO namespace_tombstone AS t (id, bucket_id, created)
        VALUES (tombstone_key(the_bucket, the_key), the_bucket, moment)
        ON CONFLICT (id) DO UPDATE SET created = excluded.created WHERE t.created < excluded.created;
        RETURN;
    ELSIF the_id = (SELECT id FROM null_version(the_bucket, the_key)) THEN
        RETURN;  -- no client deletes it under that id
    END IF;
    tombstone := tombstone_id(the_bucket, the_key, the_id);
    INSERT INTO namespace_tombstone (id, bucket_id) VALUES (tombstone, the_bucket) ON CONFLICT DO NOTHING;
    IF NOT FOUND THEN
        UPDATE namespace_tombstone SET is_expiry = false WHERE id = tombstone AND is_expiry;
    ELSIF (SELECT versioning = 'Enabled' FROM bucket WHERE id = the_bucket) THEN
        -- The change feed has no entry for it. In other buckets, a merge would take the item for a write that
        -- replaced the key's null version.
        INSERT INTO namespace_pending (mirror_id, item_id, kind, key)
        SELECT id, the_id, 'version', the_key FROM namespace_mirror
        WHERE bucket_id = the_bucket AND purpose IN ('standby', 'move') ON CONFLICT DO NOTHING;
    END IF;
END
$$;

-- Damage hid a locked version from a delete, which other copies may have followed.
CREATE OR REPLACE FUNCTION mirror_retract_delete(kept version) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM namespace_tombstone WHERE id = tombstone_id(kept.bucket_id, kept.key, kept.id);
    INSERT INTO namespace_pending AS p (mirror_id, item_id, kind, key, size)
    SELECT id, kept.id, 'version', kept.key, kept.size FROM namespace_mirror
    WHERE bucket_id = kept.bucket_id AND purpose IN ('standby', 'move', 'merge')
    ON CONFLICT (mirror_id, item_id) DO UPDATE SET changes = p.changes + 1;
END
$$;

-- Keeps the other copy from offering a version again.
CREATE OR REPLACE FUNCTION mirror_decline(sent version) RETURNS void LANGUAGE sql AS $$
    INSERT INTO namespace_tombstone (id, bucket_id)
    VALUES (tombstone_id(sent.bucket_id, sent.key, sent.id), sent.bucket_id) ON CONFLICT DO NOTHING
$$;

CREATE OR REPLACE FUNCTION mirror_conflict(it version, what text) RETURNS void LANGUAGE sql AS $$
    SELECT namespace_notify('conflict', name, format('%s (version %s) %s', to_json(name || '/' || it.key),
                                                     replace(it.id::text, '-', ''), what))
    FROM bucket WHERE id = it.bucket_id
$$;

-- Whether the other copy has a legal hold that this one never saw. That copy's changes since `unsent_since`, by
-- its own clock, have not arrived here.
CREATE OR REPLACE FUNCTION mirror_has_new_hold(sent version, changed_here timestamptz, unsent_since timestamptz)
RETURNS boolean LANGUAGE sql IMMUTABLE AS $$
    SELECT sent.lock_hold
           AND (changed_here IS NULL OR sent.hold_changed_at > least(changed_here, unsent_since)) IS TRUE
$$;

-- Whether a version was deleted here and stays so; NULL without a tombstone. A lock that this copy never saw
-- brings it back.
CREATE OR REPLACE FUNCTION mirror_stays_deleted(sent version, unsent_since timestamptz) RETURNS boolean
LANGUAGE sql AS $$
    SELECT NOT (mirror_has_new_hold(sent, t.hold_changed_at, unsent_since)
                OR (sent.lock_until > greatest(t.lock_until, trusted_time(clock_timestamp()))
                    OR sent.lock_mode = 'COMPLIANCE' AND retention_holds(sent.lock_until)) IS TRUE)
    FROM (
        SELECT *, false AS is_of_key FROM namespace_tombstone WHERE id = tombstone_id(sent.bucket_id, sent.key, sent.id)
        UNION ALL
        SELECT *, true FROM namespace_tombstone
        WHERE sent.is_null AND id = tombstone_key(sent.bucket_id, sent.key) AND (sent.last_modified < created) IS TRUE
    ) t ORDER BY is_of_key LIMIT 1
$$;

-- A hold on either side wins. The rule for retentions is in objects/sql/conflict_rules.sql.
CREATE OR REPLACE FUNCTION mirror_merge_lock(old version, sent version, unsent_since timestamptz) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    wanted jsonb := '{}';
    moment timestamptz := trusted_time(clock_timestamp());
    is_retained boolean := retention_holds(old.lock_until);
    kept_until timestamptz := greatest(old.lock_until, sent.lock_until);
BEGIN
    IF NOT old.lock_hold AND mirror_has_new_hold(sent, old.hold_changed_at, unsent_since) THEN
        wanted := jsonb_build_object('lock_hold', true, 'hold_changed_at', greatest(
            sent.hold_changed_at, old.hold_changed_at + interval '1 microsecond'));
        IF old.hold_changed_at IS NOT NULL THEN
            PERFORM mirror_conflict(old, 'had a legal hold in one cell and was released in the other. The hold stays.');
        END IF;
    ELSIF old.lock_hold AND NOT sent.lock_hold AND sent.hold_changed_at > least(old.hold_changed_at, unsent_since) THEN
        PERFORM mirror_conflict(old, 'had a legal hold in one cell and was released in the other. The hold stays.');
    END IF;
    IF NOT retention_covers(to_jsonb(old), to_jsonb(sent), moment) THEN
        wanted := wanted || merged_retention(to_jsonb(old), to_jsonb(sent), moment);
    END IF;
    IF is_retained AND retention_holds(sent.lock_until)
       AND (wanted ? 'lock_mode' OR sent.lock_mode <> old.lock_mode) THEN
        PERFORM mirror_conflict(old, format(
            'had %s retention until %s in one cell, and %s until %s in the other. It has the stricter mode and the later date.',
            lower(old.lock_mode), old.lock_until, lower(sent.lock_mode), sent.lock_until));
    ELSIF coalesce(wanted ->> 'lock_mode', old.lock_mode) = 'GOVERNANCE' AND kept_until > clock_timestamp()
          AND sent.lock_until IS DISTINCT FROM old.lock_until THEN
        -- One side may have shortened or removed it, which leaves no trace.
        PERFORM mirror_conflict(old, format(
            'had governance retention until %s in only one cell. It stays.', kept_until));
    END IF;
    IF wanted <> '{}' THEN
        PERFORM mirror_amend(old, wanted);
    END IF;
END
$$;

-- `body`: the columns of the other copy's version, `action`, `unsent_since`, and its data as commit_replica
-- takes it. `old` is this copy's version of that id, if any.
CREATE OR REPLACE FUNCTION mirror_merge(body jsonb, old version, versioning text, moment timestamptz)
RETURNS commit_outcome LANGUAGE plpgsql AS $$
DECLARE
    sent version := jsonb_populate_record(NULL::version, body);
    unsent_since timestamptz := body ->> 'unsent_since';
    stays_deleted boolean;
    newest version;
    replaced commit_outcome := ROW('done', NULL, NULL, moment, false, false, 0, 0, 0);
    result commit_outcome := replaced;
BEGIN
    body := body || jsonb_build_object('identity', sent.id, 'force', true, 'lock', '{}'::jsonb);
    IF body ->> 'action' = 'delete' THEN
        IF old.id IS NULL THEN
            PERFORM mirror_decline(sent);
            PERFORM record_missed_mirror_delete(sent, false);
        ELSIF old.lock_hold OR retention_holds(old.lock_until) THEN
            PERFORM mirror_conflict(old, 'was deleted in one cell and locked in the other. It stays.');
        ELSE
            result := remove_version(old, moment);
        END IF;
        RETURN result;
    ELSIF old.id IS NOT NULL THEN
        PERFORM merge_copies(old, body -> 'destinations');
        result := commit_replica(body, versioning, moment);
        IF NOT old.is_marker THEN
            PERFORM mirror_merge_lock((SELECT v FROM version v WHERE same(id, old.id)), sent, unsent_since);
        END IF;
        RETURN result;
    ELSIF body ->> 'action' = 'amend' THEN
        result.outcome := 'absent';
        RETURN result;
    END IF;
    stays_deleted := mirror_stays_deleted(sent, unsent_since);
    newest := newest_version(sent.bucket_id, sent.key);
    -- The other cell's jobs did not know what was written here. If the expiry is still due, it happens here too.
    IF stays_deleted OR sent.is_marker AND sent.headers = lifecycle_marker_headers()
       OR versioning = '' AND newest.last_modified > sent.last_modified THEN
        PERFORM mirror_decline(sent);
        RETURN result;
    END IF;
    IF versioning = '' THEN
        -- commit_replica would refuse to replace the object, so the data is secured first.
        IF body ? 'upload_id' THEN
            body := body - 'upload_id' || jsonb_build_object('extents', take_staged_extents(body, moment));
        END IF;
        IF body -> 'extents' = 'null' THEN
            result.outcome := 'no_upload';
            RETURN result;
        END IF;
        replaced := remove_version(newest, moment);
    END IF;
    -- Replication starts afresh with a version that had failed.
    result := commit_replica(
        body || CASE WHEN sent.replication = 'FAILED' THEN '{"replication": "PENDING"}' ELSE '{}' END::jsonb,
        versioning, moment);
    IF result.outcome = 'done' AND (
        sent.replication IS NOT NULL OR EXISTS (SELECT FROM replication_link WHERE bucket_id = sent.bucket_id)
    ) THEN
        PERFORM merge_handover(v, body -> 'destinations') FROM version v WHERE same(id, sent.id);
    END IF;
    -- Nor did this cell's jobs know of the version that has just arrived.
    SELECT * INTO newest FROM version
    WHERE same(bucket_id, sent.bucket_id) AND same(key, sent.key) AND rank < -result.seq ORDER BY rank DESC LIMIT 1;
    IF NOT sent.is_marker AND newest.is_marker AND newest.headers = lifecycle_marker_headers() THEN
        replaced := remove_version(newest, moment);
    END IF;
    IF result.outcome = 'done' AND NOT stays_deleted THEN
        DELETE FROM namespace_tombstone WHERE id = tombstone_id(sent.bucket_id, sent.key, sent.id);
        DELETE FROM missed_delete WHERE same(bucket_id, sent.bucket_id) AND same(key, sent.key) AND sent.id IN (version_id, identity);
        PERFORM mirror_conflict(sent, 'was deleted in one cell and locked in the other. It stays.');
    END IF;
    result.bytes := result.bytes + replaced.bytes;
    result.objects := result.objects + replaced.objects;
    result.versions := result.versions + replaced.versions;
    RETURN result;
END
$$;
