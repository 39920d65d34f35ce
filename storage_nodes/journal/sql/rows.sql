-- The trigger function of journaled tables (storage_nodes/journal/triggers.py). Arguments: kind, codec or ''.
-- `seq` orders the changes of one row, because it is drawn under the row's lock.
CREATE OR REPLACE FUNCTION journal_change() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    the_row jsonb := CASE WHEN TG_OP = 'DELETE' THEN to_jsonb(OLD) ELSE to_jsonb(NEW) END;
    replaced jsonb;
BEGIN
    IF TG_OP = 'UPDATE' AND TG_ARGV[0] = 'configuration' THEN
        SELECT coalesce(jsonb_object_agg(key, column_digest(key, value)), '{}') INTO replaced
          FROM jsonb_each(to_jsonb(OLD)) WHERE value <> the_row -> key;
    END IF;
    IF TG_ARGV[1] <> '' THEN
        EXECUTE format('SELECT %I($1)', 'journal_encode_' || TG_ARGV[1]) INTO the_row USING the_row;
    END IF;
    INSERT INTO change (kind, seq, body, former) VALUES (
        TG_ARGV[0], nextval('revision_seq'),
        jsonb_build_object('table', TG_TABLE_NAME, 'operation', lower(TG_OP), 'row', the_row), replaced);
    RETURN NULL;
END
$$;

-- Enough of a column's value to tell whether it has changed, without keeping a secret that was replaced.
-- Lists of rights are kept whole, because they are merged item by item (objstore_site/recovery/columns.py).
CREATE OR REPLACE FUNCTION column_digest(name text, value jsonb) RETURNS jsonb LANGUAGE sql STABLE AS $$
    SELECT CASE WHEN name IN ('attached_policies', 'inline_policies', 'client_ids') THEN value
                ELSE to_jsonb(md5(value::text)) END
$$;

-- Django numbers its permissions differently in each database, so a grant carries the permission's name.
CREATE OR REPLACE FUNCTION journal_encode_permission(the_row jsonb) RETURNS jsonb LANGUAGE sql STABLE AS $$
    SELECT the_row || jsonb_build_object('permission', (
        SELECT jsonb_build_array(t.app_label, t.model, p.codename)
        FROM auth_permission p JOIN django_content_type t ON t.id = p.content_type_id
        WHERE p.id = (the_row ->> 'permission_id')::integer))
$$;

CREATE OR REPLACE FUNCTION journal_decode_permission(the_row jsonb) RETURNS jsonb LANGUAGE sql STABLE AS $$
    SELECT the_row || jsonb_build_object('permission_id', (
        SELECT p.id FROM auth_permission p JOIN django_content_type t ON t.id = p.content_type_id
        WHERE jsonb_build_array(t.app_label, t.model, p.codename) = the_row -> 'permission'))
$$;
