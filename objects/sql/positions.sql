-- Where a listing continues when its marker's row has been deleted.
--
-- An id does not determine a position: it is made when a request starts, while versions are ordered by
-- their commits. So deletes record the position in `listing_position`: the rank of a version, or the start of
-- an upload in microseconds. The nil uuid stands for a key's null version.

-- A digest keeps the rows small and retains no deleted key.
CREATE OR REPLACE FUNCTION position_marker(the_bucket uuid, the_key text, the_id uuid) RETURNS bytea
LANGUAGE sql STABLE AS $$
    SELECT sha256(uuid_send(the_bucket) || uuid_send(the_id) || convert_to(the_key, 'UTF8'))
$$;

-- Each new row removes up to four expired ones, which bounds the table by its busiest week.
CREATE OR REPLACE FUNCTION record_position(the_bucket uuid, the_key text, the_id uuid, the_position bigint)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    expired CURSOR FOR
        SELECT FROM listing_position WHERE removed_at < now() - interval '7 days'
        ORDER BY removed_at LIMIT 4 FOR UPDATE SKIP LOCKED;
BEGIN
    INSERT INTO listing_position
    VALUES (position_marker(the_bucket, the_key, the_id), the_position, now()) ON CONFLICT DO NOTHING;
    FOR one IN expired LOOP
        DELETE FROM listing_position WHERE CURRENT OF expired;
    END LOOP;
END
$$;

-- NULL when nothing is recorded. Of a key's successive null versions, the latest.
CREATE OR REPLACE FUNCTION recall_position(the_bucket uuid, the_key text, the_id uuid) RETURNS bigint
LANGUAGE sql STABLE AS $$
    SELECT p.position FROM listing_position p
    WHERE p.marker = position_marker(the_bucket, the_key, the_id) ORDER BY p.position LIMIT 1
$$;

-- Called after `removed` was deleted. A key without versions has nothing left to page through,
-- but replication uses the position as a tombstone.
CREATE OR REPLACE FUNCTION record_version_position(removed version) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM FROM version WHERE bucket_id = removed.bucket_id AND key = removed.key ORDER BY rank LIMIT 1;
    IF NOT FOUND AND removed.replication IS NULL THEN
        RETURN;
    END IF;
    PERFORM record_position(removed.bucket_id, removed.key, removed.id, removed.rank);
    IF removed.is_null THEN
        PERFORM record_position(
            removed.bucket_id, removed.key, '00000000-0000-0000-0000-000000000000', removed.rank);
    END IF;
END
$$;

-- The rank after which a listing continues; NULL: from the key's newest version.
CREATE OR REPLACE FUNCTION version_position(the_bucket uuid, the_key text, the_id uuid) RETURNS bigint
LANGUAGE plpgsql STABLE AS $$
DECLARE
    place bigint;
BEGIN
    IF the_id = '00000000-0000-0000-0000-000000000000' THEN
        SELECT v.rank INTO place FROM null_version(the_bucket, the_key) v;
        RETURN coalesce(place, recall_position(the_bucket, the_key, the_id), 9223372036854775807);
    END IF;
    SELECT CASE WHEN v.bucket_id = the_bucket AND v.key = the_key THEN v.rank END INTO place
    FROM version v WHERE same(v.id, the_id);
    place := coalesce(place, recall_position(the_bucket, the_key, the_id));
    IF place IS NULL THEN
        -- Ids are UUIDv7: skip every version that was begun after the marker. This reads the key's older ones.
        SELECT v.rank INTO place FROM version v
        WHERE same(v.bucket_id, the_bucket) AND same(v.key, the_key) AND (v.id > the_id) IS TRUE
        ORDER BY v.rank DESC LIMIT 1;
    END IF;
    RETURN place;
END
$$;

-- When an upload was initiated: by its row, by its recorded position, or by the second in its UUIDv7.
CREATE OR REPLACE FUNCTION upload_position(the_bucket uuid, the_key text, the_id uuid) RETURNS timestamptz
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce(
        (SELECT u.initiated FROM upload_by_id(the_id) u WHERE u.bucket_id = the_bucket AND u.key = the_key),
        timestamptz 'epoch' + recall_position(the_bucket, the_key, the_id) * interval '1 microsecond',
        to_timestamp(('x' || left(replace(the_id::text, '-', ''), 12))::bit(48)::bigint / 1000));
END
$$;
