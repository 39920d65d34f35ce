-- The local copies of archived versions, and data that is brought to the drives in steps.

-- Whether the drives must keep a version that has a remote copy: that copy is damaged, or the version is
-- locked and whoever controls the tier could destroy it.
CREATE OR REPLACE FUNCTION needs_local_copy(it version) RETURNS boolean LANGUAGE sql AS $$
    SELECT EXISTS (
        SELECT FROM remote_copy c JOIN storage_class t ON t.name = c.tier_id
        WHERE c.id = (it.tiering ->> 'copy')::uuid
          AND (c.problem <> '' OR NOT t.immutable AND (it.lock_hold OR retention_holds(it.lock_until))))
$$;

-- Renames leave a copy with several versions, and jobs look after the one in `version_id`. Put there the one
-- that needs them first: to be fetched for its lock, or to have its local copy dropped. False if the copy is
-- not shared, or if none of its versions is left.
CREATE OR REPLACE FUNCTION pass_on_remote_copy(the_id uuid) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    listed jsonb;
    holders uuid[];
BEGIN
    SELECT shared_by INTO listed FROM remote_copy WHERE id = the_id FOR UPDATE;
    IF listed IS NULL THEN
        RETURN false;
    END IF;
    holders := ARRAY(
        SELECT v.id FROM jsonb_array_elements_text(listed) AS l (id),
             LATERAL (SELECT *, EXISTS (SELECT FROM extent WHERE same(version_id, version.id)) AS is_local
                      FROM version WHERE same(id, l.id::uuid) OFFSET 0) v
        WHERE v.tiering ->> 'copy' = the_id::text
        ORDER BY (NOT v.is_local AND (v.lock_hold OR retention_holds(v.lock_until))) IS NOT TRUE,
                 NOT v.is_local, v.tiering ? 'restored_until', v.lock_hold, v.lock_until NULLS FIRST, v.rank);
    UPDATE remote_copy SET version_id = coalesce(holders[1], version_id),
        shared_by = CASE WHEN cardinality(holders) > 1 THEN to_jsonb(holders) END
    WHERE id = the_id;
    RETURN holders <> '{}';
END
$$;

-- Copy a version's lock, and what the drives hold of it, to the row of its remote copy. Jobs find their
-- work there by index, however many versions are locked.
CREATE OR REPLACE FUNCTION refresh_remote_copy(the_id uuid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    owner uuid;
    it version;
    held text := 'empty';
    until timestamptz;
BEGIN
    -- Locked first, so that the version is read after any change that also refreshes this row.
    PERFORM pass_on_remote_copy(the_id);
    SELECT version_id INTO owner FROM remote_copy WHERE id = the_id FOR UPDATE;
    SELECT * INTO it FROM version WHERE same(id, owner);
    IF it.tiering ->> 'copy' = the_id::text THEN
        until := CASE WHEN it.lock_hold THEN '9999-01-01 00:00+00' ELSE it.lock_until END;
        held := CASE
            WHEN it.size = 0 THEN 'empty'
            WHEN it.tiering ? 'target' THEN
                CASE WHEN EXISTS (SELECT FROM extent WHERE same(version_id, it.id)) THEN 'moving' ELSE 'fetching' END
            WHEN it.tiering ?| ARRAY['restore_days', 'restored_until'] THEN 'restored'
            WHEN EXISTS (SELECT FROM extent WHERE same(version_id, it.id)) THEN 'kept'
            ELSE 'none' END;
    END IF;
    UPDATE remote_copy SET local_copy = held, locked_until = until
    WHERE id = the_id AND (local_copy, locked_until) IS DISTINCT FROM (held, until);
END
$$;

-- A trigger, so that a lock set by a client and one merged from a replica both count.
CREATE OR REPLACE FUNCTION track_remote_lock() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM refresh_remote_copy((NEW.tiering ->> 'copy')::uuid);
    RETURN NULL;
END
$$;

-- Append one step's extents to a transfer; false unless it stands at byte `at`.
CREATE OR REPLACE FUNCTION stage_extents(the_id uuid, at bigint, extents jsonb) RETURNS boolean
LANGUAGE plpgsql AS $$
BEGIN
    UPDATE tier_transfer SET changed = now(), attempts = 0, error = '', retry_at = NULL,
        done_bytes = at + (SELECT sum((one ->> 4)::bigint) FROM jsonb_array_elements(extents) one)
    WHERE id = the_id AND done_bytes = at;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip, length)
    SELECT the_id, (SELECT coalesce(max(position), -1) FROM extent WHERE same(version_id, the_id)) + e.place,
           (e.one ->> 0)::uuid, (e.one ->> 1)::bigint, (e.one ->> 2)::bigint, (e.one ->> 3)::bigint,
           (e.one ->> 4)::bigint
    FROM jsonb_array_elements(extents) WITH ORDINALITY AS e (one, place);
    RETURN true;
END
$$;

-- Replace a version's extents with those of a finished transfer, and return them for the journal.
CREATE OR REPLACE FUNCTION adopt_extents(the_id uuid, the_version uuid) RETURNS jsonb LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM tier_transfer WHERE id = the_id;
    DELETE FROM extent WHERE same(version_id, the_version);
    UPDATE extent SET version_id = the_version WHERE same(version_id, the_id);
    RETURN (
        SELECT jsonb_agg(jsonb_build_array(segment_id, "offset", record_size, skip, length) ORDER BY position)
        FROM extent WHERE same(version_id, the_version));
END
$$;

-- Give up a transfer and what it has written. The row goes first, which waits for a step that is committing.
CREATE OR REPLACE FUNCTION drop_transfer(the_id uuid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    the_copy uuid;
BEGIN
    DELETE FROM tier_transfer WHERE id = the_id RETURNING copy_id INTO the_copy;
    DELETE FROM extent WHERE same(version_id, the_id) AND NOT EXISTS (SELECT FROM version WHERE id = the_id);
    UPDATE remote_copy SET state = 'released', changed = now() WHERE id = the_copy AND state = 'writing';
END
$$;
