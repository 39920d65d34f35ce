-- Moving one version between storage classes, policies and remote tiers.

-- Called by commit_versions with the key locked. `body`: bucket_id, key, version_id, `expected` and `set`
-- (storage_class, storage_policy and tiering, before and after), and optionally `extents`, `event`
-- and `data_key_id`, which says whose ciphertext was moved: a replica may reuse a version's id.
-- `transfer` takes the place of `extents` when the data was written in steps; with `at`, the row is one
-- such step, and the version stays as it is. The functions for both are in remote_copies.sql.
CREATE OR REPLACE FUNCTION commit_move(body jsonb) RETURNS commit_outcome LANGUAGE plpgsql AS $$
DECLARE
    old version;
    moved version;
    result commit_outcome;
BEGIN
    result.outcome := 'precondition';
    SELECT * INTO old FROM version WHERE same(id, (body ->> 'version_id')::uuid);
    IF NOT FOUND OR body -> 'expected' <> jsonb_build_object(
        'storage_class', old.storage_class, 'storage_policy', old.storage_policy, 'tiering', old.tiering
    ) OR body ? 'data_key_id' AND body ->> 'data_key_id' IS DISTINCT FROM old.encryption ->> 'id' THEN
        RETURN result;
    END IF;
    IF body ? 'at' THEN
        IF stage_extents((body ->> 'transfer')::uuid, (body ->> 'at')::bigint, body -> 'extents') THEN
            result.outcome := 'done';
        END IF;
        RETURN result;
    END IF;
    moved := jsonb_populate_record(old, body -> 'set');
    IF body ? 'transfer' THEN
        PERFORM FROM tier_transfer WHERE id = (body ->> 'transfer')::uuid AND done_bytes = size FOR UPDATE;
        IF NOT FOUND THEN
            RETURN result;
        END IF;
    ELSIF body -> 'extents' = '[]' THEN
        IF needs_local_copy(moved) THEN
            body := body - 'extents';
        END IF;
    ELSIF NOT body ? 'extents' AND old.tiering ? 'copy' AND old.size > 0
          AND (moved.tiering ->> 'copy' IS NULL OR moved.tiering ? 'restored_until')
          AND NOT EXISTS (SELECT FROM extent WHERE same(version_id, old.id)) THEN
        -- The caller counted on a local copy that has been dropped since.
        RETURN result;
    END IF;
    IF moved.tiering ->> 'copy' <> coalesce(old.tiering ->> 'copy', '') THEN
        UPDATE remote_copy SET state = 'live', changed = now()
        WHERE id = (moved.tiering ->> 'copy')::uuid AND state = 'writing';
        IF NOT FOUND THEN
            RETURN result;
        END IF;
    END IF;
    UPDATE version
    SET storage_class = moved.storage_class, storage_policy = moved.storage_policy, tiering = moved.tiering
    WHERE same(id, old.id);
    IF body ? 'transfer' THEN
        body := body - 'transfer'
            || jsonb_build_object('extents', adopt_extents((body ->> 'transfer')::uuid, old.id));
    ELSIF body ? 'extents' THEN
        DELETE FROM extent WHERE same(version_id, old.id);
        PERFORM add_extents(old.id, NULL, body -> 'extents');
    END IF;
    IF moved.tiering ->> 'copy' IS NULL AND moved.tiering ->> 'source' IS NULL
       AND coalesce((old.encryption ->> 'stored_size')::bigint, old.size)
           <> (SELECT coalesce(sum(length), 0) FROM extent WHERE same(version_id, old.id)) THEN
        RAISE check_violation USING MESSAGE = format('the move would lose data of version %s', old.id);
    END IF;
    IF moved.tiering ? 'copy' THEN
        PERFORM refresh_remote_copy((moved.tiering ->> 'copy')::uuid);
    END IF;
    IF moved.tiering ? 'restore_days' THEN
        PERFORM owe('restore', '');
    END IF;
    result := ROW('done', old.id, nextval('version_seq'), old.last_modified, old.is_null, false, 0, 0, 0);
    INSERT INTO change (kind, bucket_id, key, seq, body) VALUES (
        'move', old.bucket_id, old.key, result.seq,
        body - '{bucket_id, key, version_id, expected, data_key_id}'::text[]
        || jsonb_build_object('id', old.id, 'is_null', old.is_null, 'size', old.size, 'etag', old.etag));
    RETURN result;
END
$$;

-- A trigger, so that every way of deleting or overwriting a version releases its remote copy.
CREATE OR REPLACE FUNCTION release_remote_copy() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF NEW.tiering -> 'copy' IS DISTINCT FROM OLD.tiering -> 'copy' THEN
        -- A holder whose row is missing keeps the copy until its own delete arrives here.
        UPDATE remote_copy c SET shared_by = c.shared_by - OLD.id::text
        WHERE c.id = (OLD.tiering ->> 'copy')::uuid AND EXISTS (
            SELECT FROM jsonb_array_elements_text(c.shared_by - OLD.id::text) AS l (id)
            WHERE NOT EXISTS (SELECT FROM version v WHERE v.id = l.id::uuid OFFSET 0));
        IF FOUND THEN
            RETURN NULL;
        END IF;
        IF pass_on_remote_copy((OLD.tiering ->> 'copy')::uuid) THEN
            PERFORM refresh_remote_copy((OLD.tiering ->> 'copy')::uuid);
            RETURN NULL;
        END IF;
        -- If one statement has removed several of its versions, the first has passed it on already.
        UPDATE remote_copy c SET state = 'released', changed = now(), problem = ''
        WHERE c.id = (OLD.tiering ->> 'copy')::uuid
          AND NOT EXISTS (SELECT FROM version v WHERE v.id = c.version_id AND v.tiering ->> 'copy' = c.id::text);
    END IF;
    RETURN NULL;
END
$$;
