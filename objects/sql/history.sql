-- A bucket at an earlier time, as far as its remaining versions tell.

-- The newest version written by `moment`. If it was superseded by then too, its successor has been deleted.
CREATE OR REPLACE FUNCTION version_at(the_bucket uuid, the_key text, moment timestamptz)
RETURNS SETOF version LANGUAGE sql STABLE AS $$
    SELECT * FROM version
    WHERE same(bucket_id, the_bucket) AND same(key, the_key) AND (last_modified <= moment) IS TRUE
    ORDER BY rank LIMIT 1
$$;

-- The newest version, marker or not, of each of the next `most` keys. One probe per key.
CREATE OR REPLACE FUNCTION newest_versions(the_bucket uuid, start text, upper text, most integer)
RETURNS SETOF version LANGUAGE plpgsql STABLE
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off AS $$
DECLARE
    newest version;
BEGIN
    upper := coalesce(upper, end_of_keys());
    FOR i IN 1 .. most LOOP
        SELECT * INTO newest FROM version v
        WHERE same(v.bucket_id, the_bucket) AND key_within(v.key, start, upper) ORDER BY v.key, v.rank LIMIT 1;
        EXIT WHEN NOT FOUND;
        RETURN NEXT newest;
        start := newest.key || chr(1);
    END LOOP;
END
$$;

-- Like list_current. `kind` is `object` or `prefix`, or `stop` for the last key examined when `budget` keys
-- did not fill the page.
CREATE OR REPLACE FUNCTION list_at(
    the_bucket uuid, prefix text, delimiter text, start text, upper text, moment timestamptz, most integer,
    budget integer
) RETURNS TABLE (kind text, name text, modified text, tag text, bytes bigint, class text, checksums jsonb)
LANGUAGE plpgsql STABLE
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET datestyle = 'ISO' AS $$
DECLARE
    common text;
BEGIN
    upper := coalesce(upper, end_of_keys());
    WHILE most > 0 AND start IS NOT NULL LOOP
        SELECT v.key INTO name FROM version v
        WHERE same(v.bucket_id, the_bucket) AND key_within(v.key, start, upper) ORDER BY v.key, v.rank LIMIT 1;
        EXIT WHEN NOT FOUND;
        budget := budget - 1;
        start := name || chr(1);
        common := rolled_up(name, prefix, nullif(delimiter, ''));
        SELECT 'object', listed_time(v.last_modified, v.ordinal)::text, v.etag, v.size, v.storage_class,
               v.checksums
        INTO kind, modified, tag, bytes, class, checksums
        FROM version_at(the_bucket, name, moment) v
        WHERE NOT v.is_marker AND (v.superseded_at <= moment) IS NOT TRUE;
        IF FOUND THEN
            IF common IS NOT NULL THEN
                kind := 'prefix';
                name := common;
                start := after_prefix(common);
            END IF;
            most := most - 1;
            RETURN NEXT;
        -- A cursor equal to a common prefix would skip the keys below it.
        ELSIF budget <= 0 AND name IS DISTINCT FROM common THEN
            kind := 'stop';
            RETURN NEXT;
            RETURN;
        END IF;
    END LOOP;
END
$$;
