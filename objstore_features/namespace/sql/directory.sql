-- The trigger of the tables that the directory owns, deferred to the commit. Its argument names the key.
--
-- At the directory it logs the row. The lock on `namespace_state` is then held only while committing, and
-- puts the log in commit order. Any other cell refuses the change, unless it is applying the directory's.
CREATE OR REPLACE FUNCTION namespace_record() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    the_row jsonb := CASE WHEN TG_OP = 'DELETE' THEN to_jsonb(OLD) ELSE to_jsonb(NEW) END;
    -- Each cell encrypts secrets under its own master key, and records its own log-ins.
    own constant text[] := '{revision, secret, drive_group, last_login, last_step}';
    is_own boolean := TG_OP = 'UPDATE' AND to_jsonb(OLD) - own = the_row - own;
    holder text;
BEGIN
    IF current_setting('objstore.namespace_copy', true) = 'on' OR the_row ->> 'bucket_id' IS NOT NULL THEN
        RETURN NULL;
    END IF;
    IF NOT is_own OR EXISTS (SELECT FROM namespace WHERE cell = directory) THEN
        PERFORM FROM namespace_state FOR UPDATE;
    END IF;
    SELECT directory INTO holder FROM namespace WHERE cell <> directory;
    -- An operator can always turn automatic failover off.
    IF holder IS NULL AND TG_TABLE_NAME <> 'namespace_failover' AND namespace_paused() <> '' THEN
        IF NOT is_own THEN
            RAISE object_not_in_prerequisite_state USING MESSAGE = namespace_paused(), CONSTRAINT = 'namespace';
        END IF;
    ELSIF holder IS NULL THEN
        WITH advanced AS (UPDATE namespace_state SET position = position + 1 RETURNING position)
        INSERT INTO namespace_log (position, table_name, row_key, is_insert)
        SELECT position, TG_TABLE_NAME, the_row ->> TG_ARGV[0], TG_OP = 'INSERT' FROM advanced;
    ELSIF NOT is_own THEN
        RAISE object_not_in_prerequisite_state USING MESSAGE = format(
            'only the directory, in the cell %s, can change identities and bucket names', holder);
    END IF;
    RETURN NULL;
END
$$;

-- Why the directory accepts no change now; empty if it does.
CREATE OR REPLACE FUNCTION namespace_paused() RETURNS text LANGUAGE sql AS $$
    SELECT CASE
        WHEN (SELECT is_rejoining FROM namespace_state) THEN
            'The directory has gone back in time, and accepts no change until every cell has answered it.'
            ' If one is lost, run `objstore namespace promote`.'
        WHEN EXISTS (SELECT FROM namespace_failover WHERE is_armed)
             AND NOT EXISTS (SELECT FROM namespace_lease WHERE peer = '' AND valid_until > clock_timestamp()) THEN
            'The directory has no lease, and accepts no change because another cell may take it over.'
        ELSE '' END
$$;

-- Whether no other cell can have opened its copy of the bucket. Commits ask this themselves, so a cell stops
-- in time even if the process that renews its leases hangs.
CREATE OR REPLACE FUNCTION namespace_may_write(the_bucket uuid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN NOT EXISTS (
        SELECT FROM namespace_mirror m WHERE m.bucket_id = the_bucket AND m.leased <> '' AND NOT EXISTS (
            SELECT FROM namespace_lease l WHERE l.peer = m.cell AND l.valid_until > clock_timestamp()));
END
$$;

-- Tell the operator of something, once for each `occasion`.
CREATE OR REPLACE FUNCTION namespace_notify(
    the_kind text, the_subject text, the_text text, occasion text DEFAULT ''
) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO namespace_notice (id, kind, subject, text)
    VALUES (md5(concat_ws(' ', the_kind, the_subject, the_text, occasion))::uuid, the_kind, the_subject, the_text)
    ON CONFLICT DO NOTHING;
    IF FOUND THEN
        INSERT INTO audit (actor, action, subject, detail)
        VALUES ('system', 'namespace.notice', the_subject, jsonb_build_object('kind', the_kind, 'text', the_text));
    END IF;
END
$$;

-- This cell may lack what it has told others. Nobody follows it until it has rejoined (rejoin.py).
CREATE OR REPLACE FUNCTION namespace_went_back() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE namespace_state SET incarnation = gen_random_uuid(), is_rejoining = true;
    UPDATE namespace_holding SET ticket = NULL, went_back = bucket_id IN (
        SELECT bucket_id FROM bucket_document WHERE kind = 'cell_role' AND body <> 'fenced');
    UPDATE bucket_document SET body = 'incoming' WHERE kind = 'cell_role' AND body = 'standby';
    DELETE FROM namespace_pending p WHERE NOT EXISTS (SELECT FROM namespace_mirror WHERE id = p.mirror_id);
    UPDATE namespace_mirror SET has_gaps = true, went_back = purpose = 'standby' OR keeps_copy,
        scan = CASE WHEN state <> 'removing' THEN '{"key": "", "rank": 0}'::jsonb END,
        behind_since = coalesce(behind_since, now());
END
$$;

-- The last step of a restore, a rebuild or any other recovery of the database.
CREATE OR REPLACE FUNCTION namespace_recovered() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF EXISTS (SELECT FROM namespace) THEN
        INSERT INTO namespace_state (is_single, incarnation, origin, position, pruned)
        VALUES (true, gen_random_uuid(), '', 0, 0) ON CONFLICT DO NOTHING;
        -- The log lacks what was taken from the journal.
        DELETE FROM namespace_log;
        UPDATE namespace_state SET pruned = position;
        PERFORM namespace_went_back(), mirror_install();
    END IF;
END
$$;

-- Changes when the database is rebuilt, restored or failed over, and so may have lost its last changes.
CREATE OR REPLACE FUNCTION namespace_incarnation() RETURNS text LANGUAGE sql AS $$
    SELECT journal_origin() || '/' || incarnation FROM namespace_state
$$;

-- The name of the log that this cell writes as the directory.
CREATE OR REPLACE FUNCTION namespace_origin() RETURNS text LANGUAGE sql AS $$
    SELECT term || '/' || cell || '/' || namespace_incarnation() FROM namespace
$$;
