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
    IF holder IS NULL THEN
        WITH advanced AS (UPDATE namespace_state SET position = position + 1 RETURNING position)
        INSERT INTO namespace_log (position, table_name, row_key)
        SELECT position, TG_TABLE_NAME, the_row ->> TG_ARGV[0] FROM advanced;
    ELSIF NOT is_own THEN
        RAISE object_not_in_prerequisite_state USING MESSAGE = format(
            'only the directory, in the cell %s, can change identities and bucket names', holder);
    END IF;
    RETURN NULL;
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
