-- Swift's listing: current objects with their headers, in either direction, between two bounds.
-- `lower` is inclusive and `upper` exclusive (NULL: the end). A common prefix has no `version`.
-- With `only_objects`, a common prefix is left out, but an object that is named like one is listed.
CREATE OR REPLACE FUNCTION list_container(
    the_bucket uuid, prefix text, delimiter text, lower text, upper text, backwards boolean,
    only_objects boolean, most integer
) RETURNS TABLE (name text, version uuid, modified timestamptz, tag text, bytes bigint, described jsonb)
LANGUAGE plpgsql STABLE
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off AS $$
DECLARE
    walk refcursor;
    common text;
BEGIN
    upper := coalesce(upper, end_of_keys());
    WHILE most > 0 AND lower IS NOT NULL LOOP
        IF backwards THEN
            OPEN walk NO SCROLL FOR
                SELECT v.key, v.id, v.last_modified, v.etag, v.size, v.headers FROM version v
                WHERE same(v.bucket_id, the_bucket) AND v.is_latest AND NOT v.is_marker
                  AND key_within(v.key, lower, upper) ORDER BY v.key DESC;
        ELSE
            OPEN walk NO SCROLL FOR
                SELECT v.key, v.id, v.last_modified, v.etag, v.size, v.headers FROM version v
                WHERE same(v.bucket_id, the_bucket) AND v.is_latest AND NOT v.is_marker
                  AND key_within(v.key, lower, upper) ORDER BY v.key;
        END IF;
        common := NULL;
        WHILE most > 0 AND common IS NULL LOOP
            FETCH walk INTO name, version, modified, tag, bytes, described;
            EXIT WHEN NOT FOUND;
            common := CASE WHEN delimiter <> '' THEN rolled_up(name, prefix, delimiter) END;
            IF only_objects AND common = name THEN
                common := NULL;
            END IF;
            IF common IS NULL THEN
                most := most - 1;
                RETURN NEXT;
            END IF;
        END LOOP;
        CLOSE walk;
        EXIT WHEN common IS NULL;
        IF NOT only_objects THEN
            RETURN QUERY SELECT common, NULL::uuid, NULL::timestamptz, NULL::text, NULL::bigint, NULL::jsonb;
            most := most - 1;
        END IF;
        IF backwards THEN
            upper := CASE WHEN only_objects THEN common || chr(1) ELSE common END;
        ELSE
            lower := after_prefix(common);
        END IF;
    END LOOP;
END
$$;
