-- The ledger records each extent that is added or removed, so that a deleted row can be told from a lost one.
-- It can only veto the removal of bytes. See docs/adr/0044-destroy-only-on-positive-evidence.md.
--
-- An account's generation is 0 while its beginning is unknown, and rises with each correction.

CREATE OR REPLACE FUNCTION ledger_extents() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN
        INSERT INTO extent_delta SELECT segment_id, 1, "offset" + length FROM added;
    ELSIF TG_OP = 'DELETE' THEN
        INSERT INTO extent_delta SELECT segment_id, -1, -"offset" - length FROM removed;
    ELSE
        INSERT INTO extent_delta
        SELECT segment_id, sum(sign), sum(sign * ("offset" + length))
          FROM (SELECT *, 1 AS sign FROM added UNION ALL SELECT *, -1 FROM removed) changed
         GROUP BY 1 HAVING sum(sign) <> 0 OR sum(sign * ("offset" + length)) <> 0;
    END IF;
    RETURN NULL;
END
$$;

CREATE OR REPLACE FUNCTION ledger_segment() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN
        INSERT INTO segment_account VALUES (NEW.id, 0, 0, 1) ON CONFLICT DO NOTHING;
    ELSE
        DELETE FROM segment_account WHERE segment_id = OLD.id;
    END IF;
    RETURN NULL;
END
$$;

-- Add up to `most` deltas to their accounts, and return their number.
CREATE OR REPLACE FUNCTION ledger_fold(most integer) RETURNS bigint LANGUAGE sql AS $$
    WITH taken AS (
        DELETE FROM extent_delta
         WHERE ctid = ANY (ARRAY(SELECT ctid FROM extent_delta LIMIT most))
           AND (SELECT pg_try_advisory_xact_lock(hashtext('ledger_fold')))
        RETURNING *
    ), folded AS (
        INSERT INTO segment_account AS a
        SELECT segment_id, sum(extents), sum(checksum), 0 FROM taken GROUP BY 1
        HAVING EXISTS (SELECT FROM segment_account known WHERE known.segment_id = taken.segment_id)
            OR EXISTS (SELECT FROM segment WHERE id = taken.segment_id)
            ON CONFLICT (segment_id) DO UPDATE
            SET extents = a.extents + excluded.extents, checksum = a.checksum + excluded.checksum
    )
    SELECT count(*) FROM taken
$$;

-- Start again from the extents, after a recovery has written them with the triggers off.
CREATE OR REPLACE FUNCTION ledger_recount() RETURNS void LANGUAGE sql AS $$
    DELETE FROM extent_delta;
    DELETE FROM segment_account;
    INSERT INTO segment_account
    SELECT s.id, count(e.id), coalesce(sum(e."offset" + e.length), 0), 1
      FROM segment s LEFT JOIN extent e ON e.segment_id = s.id GROUP BY s.id;
$$;

-- Whether the segment has exactly the extents that were added and not removed. If not, a check is queued.
CREATE OR REPLACE FUNCTION segment_is_accounted(the_id uuid) RETURNS boolean
LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    PERFORM FROM (
        SELECT extents, checksum, generation FROM segment_account WHERE segment_id = the_id
        UNION ALL SELECT extents, checksum, 0 FROM extent_delta WHERE segment_id = the_id
        UNION ALL SELECT -1, -"offset" - length, 0 FROM extent WHERE segment_id = the_id
    ) entries HAVING sum(extents) = 0 AND sum(checksum) = 0 AND max(generation) > 0;
    IF FOUND THEN
        RETURN true;
    END IF;
    PERFORM metadata_suspect();
    RETURN false;
END
$$;

-- Whether the segment has no extents, and recorded deletes account for all that it had.
CREATE OR REPLACE FUNCTION segment_is_released(the_id uuid) RETURNS boolean
LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    IF EXISTS (SELECT FROM extent WHERE segment_id = the_id) THEN
        RETURN false;
    END IF;
    RETURN segment_is_accounted(the_id);
END
$$;

-- For whoever passes extents on to a new version. The journal would take a lost row for a deleted one.
CREATE OR REPLACE FUNCTION require_extents(owner uuid, extents jsonb, size bigint) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF (SELECT coalesce(sum((one ->> 4)::bigint), 0) FROM jsonb_array_elements(extents) one) < size THEN
        RAISE data_corrupted USING MESSAGE = format('extents of %s are missing', owner);
    END IF;
END
$$;
