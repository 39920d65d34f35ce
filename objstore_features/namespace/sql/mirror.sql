-- Writing a copy of a bucket exactly as its home has it. See docs/formats/namespace.md.
--
-- A version keeps its id and its rank, so versions may arrive in any order. The journal gets ordinary
-- entries: a `put`, and an `amend` that gives the rank.

-- Make room for a rank that another cell has drawn. Later ranks of this cell must be newer.
CREATE OR REPLACE FUNCTION mirror_reserve_rank(wanted version) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    holder version;
BEGIN
    IF (SELECT last_value FROM version_seq) <= -wanted.rank THEN
        PERFORM pg_advisory_xact_lock(hashtext('version_seq'));
        -- The margin is far more than other sessions can draw between reading and setting.
        PERFORM setval('version_seq', 100000 - wanted.rank) FROM version_seq WHERE last_value <= -wanted.rank;
    END IF;
    -- After a failover both cells have drawn ranks. The holder gets its own when it is compared.
    SELECT * INTO holder FROM version
    WHERE same(bucket_id, wanted.bucket_id) AND same(key, wanted.key) AND rank = wanted.rank;
    IF holder.id <> wanted.id THEN
        PERFORM revise_version(holder, jsonb_build_object('rank', -nextval('version_seq')));
    END IF;
END
$$;

-- Mark the key's newest version as its latest. Returns the change in the number of objects.
CREATE OR REPLACE FUNCTION mirror_settle_key(the_bucket uuid, the_key text) RETURNS integer
LANGUAGE plpgsql AS $$
DECLARE
    newest version := newest_version(the_bucket, the_key);
    was_object boolean;
BEGIN
    IF newest.is_latest IS NOT FALSE THEN
        RETURN 0;
    END IF;
    UPDATE version SET is_latest = false, superseded_at = newest.last_modified
    WHERE id = ANY (ARRAY(
        SELECT id FROM version WHERE same(bucket_id, the_bucket) AND same(key, the_key) AND is_latest AND NOT is_marker
        UNION ALL
        SELECT id FROM version WHERE same(bucket_id, the_bucket) AND same(key, the_key) AND is_latest AND is_marker))
      AND coalesce(bucket_id = the_bucket AND key = the_key, false)
    RETURNING NOT is_marker INTO was_object;
    UPDATE version SET is_latest = true, superseded_at = NULL WHERE same(id, newest.id);
    RETURN (NOT newest.is_marker)::integer - coalesce(was_object, false)::integer;
END
$$;

-- Remove a version whatever its lock says, since its home has. Adds to the usage in `so_far`.
CREATE OR REPLACE FUNCTION mirror_remove(old version, INOUT so_far commit_outcome) LANGUAGE plpgsql AS $$
DECLARE
    removed commit_outcome;
BEGIN
    IF old.id IS NOT NULL THEN
        PERFORM set_config('objstore.is_copy', 'on', true);
        removed := remove_version(old, now());
        PERFORM set_config('objstore.is_copy', '', true);
        so_far.bytes := so_far.bytes + removed.bytes;
        so_far.objects := so_far.objects + removed.objects;
        so_far.versions := so_far.versions + removed.versions;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION mirror_put(made version, extents jsonb, INOUT so_far commit_outcome)
LANGUAGE plpgsql AS $$
BEGIN
    IF made.is_null THEN
        so_far := mirror_remove((SELECT v FROM null_version(made.bucket_id, made.key) v), so_far);
    END IF;
    PERFORM mirror_reserve_rank(made);
    made.is_latest := false;
    made.superseded_at := coalesce(made.superseded_at, (
        SELECT last_modified FROM version WHERE same(bucket_id, made.bucket_id) AND same(key, made.key) AND rank < made.rank
        ORDER BY rank DESC LIMIT 1));
    DELETE FROM namespace_tombstone WHERE id = tombstone_id(made.bucket_id, made.key, made.id);
    -- Another cell's rank and clock cannot tell whether this version is older than a delete here.
    DELETE FROM missed_delete WHERE same(bucket_id, made.bucket_id) AND same(key, made.key)
        AND (is_mirrored IS NOT TRUE OR identity = made.id)
        AND missed_delete_means(version_id, identity, 1 - made.rank, made.last_modified,
                                made.id, made.source_id, made.is_null, made.rank, made.last_modified);
    INSERT INTO version VALUES (made.*);
    PERFORM add_extents(made.id, NULL, extents);
    INSERT INTO change (kind, bucket_id, key, seq, body) VALUES (
        CASE WHEN made.is_marker THEN 'marker' ELSE 'put' END, made.bucket_id, made.key, nextval('version_seq'),
        to_jsonb(made) - ARRAY['rank', 'is_latest', 'is_marker'] || jsonb_build_object('extents', extents));
    INSERT INTO change (kind, bucket_id, key, seq, body) VALUES (
        'amend', made.bucket_id, made.key, nextval('version_seq'),
        jsonb_build_object('id', made.id, 'is_null', made.is_null, 'set', jsonb_build_object('rank', made.rank)));
    so_far.bytes := so_far.bytes + made.size;
    so_far.objects := so_far.objects + mirror_settle_key(made.bucket_id, made.key);
    so_far.versions := so_far.versions + 1;
END
$$;

-- `wanted` has the columns that differ. Another storage class is reached through the `transition` job,
-- unless `tiering` is given too.
CREATE OR REPLACE FUNCTION mirror_amend(old version, wanted jsonb) RETURNS integer LANGUAGE plpgsql AS $$
DECLARE
    new version;
BEGIN
    IF wanted ? 'tiering' AND old.tiering ?| '{copy, source}' THEN
        wanted := wanted - '{storage_class, tiering}'::text[];  -- it has been archived meanwhile
    ELSIF wanted ? 'storage_class' AND NOT wanted ? 'tiering' THEN
        wanted := wanted - 'storage_class' || jsonb_build_object('tiering',
            coalesce(old.tiering, '{}') - 'next_level' || jsonb_build_object('target', wanted -> 'storage_class'));
    END IF;
    new := jsonb_populate_record(old, wanted);
    IF new.rank <> old.rank THEN
        PERFORM mirror_reserve_rank(new);
        PERFORM rerank_missed_deletes(old, new.rank);
    END IF;
    PERFORM set_config('objstore.is_copy', 'on', true);
    UPDATE version SET (rank, headers, metadata, tags, acl, owner_id, lock_mode, lock_until, lock_hold,
                        hold_changed_at, amended_at, replication, ordinal, source_id, tiering, storage_class)
        = (new.rank, new.headers, new.metadata, new.tags, new.acl, new.owner_id, new.lock_mode, new.lock_until,
           new.lock_hold, new.hold_changed_at, new.amended_at, new.replication, new.ordinal, new.source_id,
           new.tiering, new.storage_class)
    WHERE same(id, old.id);
    PERFORM set_config('objstore.is_copy', '', true);
    IF new.tiering ? 'copy' THEN
        PERFORM refresh_remote_copy((new.tiering ->> 'copy')::uuid);
    END IF;
    INSERT INTO change (kind, bucket_id, key, seq, body) VALUES (
        'amend', old.bucket_id, old.key, nextval('version_seq'),
        jsonb_build_object('id', old.id, 'is_null', old.is_null, 'set', wanted));
    RETURN mirror_settle_key(old.bucket_id, old.key);
END
$$;

-- `dates` has the time at which each of some versions became noncurrent. A copy cannot work that out, because
-- it never sees a successor that was deleted before its turn came.
CREATE OR REPLACE FUNCTION mirror_date(the_bucket uuid, the_key text, dates jsonb) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    one record;
    old version;
BEGIN
    FOR one IN SELECT key::uuid AS id, value::timestamptz AS at FROM jsonb_each_text(dates) LOOP
        SELECT * INTO old FROM version WHERE same(id, one.id) AND (bucket_id = the_bucket AND key = the_key) IS TRUE;
        IF NOT old.is_latest AND old.superseded_at IS DISTINCT FROM one.at AND one.at IS NOT NULL THEN
            PERFORM revise_version(old, jsonb_build_object('superseded_at', one.at));
        END IF;
    END LOOP;
END
$$;

-- The bucket whose versions or settings a change concerns.
CREATE OR REPLACE FUNCTION mirror_bucket_of(the_bucket uuid, kind text, body jsonb) RETURNS uuid
LANGUAGE sql IMMUTABLE AS $$
    SELECT coalesce(the_bucket, CASE WHEN kind = 'configuration' THEN (body -> 'row' ->> CASE
        WHEN body ->> 'table' = 'bucket' THEN 'id'
        WHEN body ->> 'table' IN ('bucket_document', 'inventory_report', 'temp_url_key', 'cdn_attachment')
            THEN 'bucket_id' END)::uuid END)
$$;

-- One row of commit_versions. `body`: bucket_id, key, `action`, and `row` with the columns of a version, an
-- upload or a part. With `ticket` it writes to a copy. Without, a former home merges into the present one.
-- Repeating it changes nothing.
CREATE OR REPLACE FUNCTION commit_mirror(body jsonb, versioning text, moment timestamptz)
RETURNS commit_outcome LANGUAGE plpgsql AS $$
DECLARE
    the_action text := body ->> 'action';
    sent jsonb := (body -> 'row') || jsonb_build_object('bucket_id', body -> 'bucket_id', 'key', body -> 'key');
    extents jsonb := coalesce(body -> 'extents', '[]');
    old version;
    result commit_outcome := ROW('done', NULL, NULL, moment, false, false, 0, 0, 0);
BEGIN
    IF body ? 'ticket' AND NOT EXISTS (
        SELECT FROM namespace_holding
        WHERE bucket_id = (body ->> 'bucket_id')::uuid AND ticket = (body ->> 'ticket')::uuid
    ) THEN
        result.outcome := 'superseded';
        RETURN result;
    END IF;
    PERFORM reach_standby();
    IF the_action = 'upload' THEN
        IF NOT EXISTS (SELECT FROM upload_by_id((sent ->> 'id')::uuid)) THEN
            PERFORM commit_upload(sent, (sent ->> 'initiated')::timestamptz);
        END IF;
        RETURN result;
    ELSIF the_action = 'part' THEN
        RETURN commit_part(sent || jsonb_build_object('extents', extents), (sent ->> 'last_modified')::timestamptz);
    ELSIF the_action = 'abort' THEN
        PERFORM commit_abort(body - 'action' - 'row' - 'ticket', moment);
        RETURN result;
    END IF;
    SELECT * INTO old FROM version WHERE same(id, (sent ->> 'id')::uuid);
    IF old.bucket_id <> (body ->> 'bucket_id')::uuid OR old.key <> body ->> 'key' THEN
        -- A replica of the version, in another bucket of this cell.
        result.outcome := CASE WHEN the_action = 'delete' THEN 'done' ELSE 'taken' END;
        RETURN result;
    END IF;
    IF NOT body ? 'ticket' THEN
        RETURN mirror_merge(sent || (body - 'row'), old, versioning, moment);
    ELSIF the_action = 'delete' THEN
        result := mirror_remove(old, result);
        -- It never arrived here, but a home that goes back in time may have it again.
        IF old.id IS NULL THEN
            PERFORM mirror_decline(jsonb_populate_record(NULL::version, sent));
            PERFORM record_missed_mirror_delete(jsonb_populate_record(NULL::version, sent), true);
        END IF;
        -- Replacing a null version is no change of its own, so its successor's end must remove it.
        IF (body ->> 'has_no_null')::boolean THEN
            result := mirror_remove(
                (SELECT v FROM null_version((body ->> 'bucket_id')::uuid, body ->> 'key') v), result);
        END IF;
    ELSIF the_action = 'amend' AND old.id IS NOT NULL THEN
        result.objects := mirror_amend(old, (body -> 'row') - 'id' - 'destinations');
    ELSIF the_action = 'amend' THEN
        result.outcome := 'absent';
    ELSIF old.id IS NULL THEN
        IF body ? 'upload_id' THEN
            extents := take_staged_extents(body, moment);
        END IF;
        IF extents IS NULL THEN
            result.outcome := 'no_upload';
        ELSE
            result := mirror_put(jsonb_populate_record(NULL::version, sent), extents, result);
        END IF;
    END IF;
    IF sent ? 'destinations' AND result.outcome = 'done' AND (the_action = 'amend' OR the_action = 'put' AND old.id IS NULL) THEN
        PERFORM put_handover((body ->> 'bucket_id')::uuid, (sent ->> 'id')::uuid, sent -> 'destinations');
    END IF;
    IF body ? 'dates' AND result.outcome = 'done' THEN
        PERFORM mirror_date((body ->> 'bucket_id')::uuid, body ->> 'key', body -> 'dates');
    END IF;
    RETURN result;
END
$$;

-- Remove some versions of a copy, and return how many. The caller holds the bucket's lock.
CREATE OR REPLACE FUNCTION mirror_remove_some(the_bucket uuid, most integer) RETURNS integer
LANGUAGE plpgsql AS $$
DECLARE
    the_id uuid;
    total commit_outcome := ROW('done', NULL, NULL, NULL, false, false, 0, 0, 0);
BEGIN
    PERFORM set_config('objstore.removes_copy', 'on', true);
    FOR the_id IN SELECT id FROM version WHERE same(bucket_id, the_bucket) ORDER BY key DESC, rank DESC LIMIT most LOOP
        total := mirror_remove((SELECT v FROM version v WHERE same(id, the_id)), total);
    END LOOP;
    PERFORM set_config('objstore.removes_copy', '', true);
    INSERT INTO usage_delta VALUES (the_bucket, total.bytes, total.objects, total.versions);
    RETURN -total.versions;
END
$$;

-- Where the bytes of a part are, as `locate` says it of a version.
CREATE OR REPLACE FUNCTION locate_part(the_part uuid) RETURNS text LANGUAGE sql STABLE AS $$
    SELECT trim_locations(json_agg(json_build_array(
        s.id, s.layout, s.state, s.epoch, s.drives, s.size, s.cell_size, s.storage_policy,
        e."offset", e.record_size, e.skip, e.length, s.confirmed,
        (SELECT array_agg(x.index) FROM segment_shard x
         WHERE x.segment_id = s.id AND x.epoch = s.epoch AND x.state <> 'moving'),
        coalesce(s.stored_size, -1)
    ) ORDER BY e.position)::text)
    FROM extent e, LATERAL (SELECT * FROM segment WHERE id = e.segment_id OFFSET 0) s
    WHERE same(e.part_id, the_part)
$$;
