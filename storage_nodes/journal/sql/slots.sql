-- After a table page was lost, new rows take its slots, and the old index entries lead to them: one user's id would find
-- another user. `row_slot` remembers the last row in each slot, so that a write can test for that.

-- The argument is the primary key's column.
CREATE OR REPLACE FUNCTION guard_slot() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
    the_table text := TG_TABLE_NAME;
    own text := to_jsonb(NEW) ->> TG_ARGV[0];
    former text := (SELECT key FROM row_slot WHERE table_name = the_table AND slot = NEW.ctid
                       AND (table_name = the_table) IS TRUE);
    is_misled boolean;
BEGIN
    IF former = own THEN
        RETURN NULL;
    ELSIF former IS NOT NULL THEN
        -- The whole row, because an index-only scan would answer with the index's own value.
        EXECUTE format('SELECT bool_or(to_jsonb(r) ->> %1$L <> %2$L) FROM %3$s r WHERE %1$I = %2$L',
                       TG_ARGV[0], former, TG_RELID::regclass) INTO is_misled;
        PERFORM refuse_outdated(the_table, is_misled);
    END IF;
    INSERT INTO row_slot VALUES (the_table, NEW.ctid, own)
        ON CONFLICT (table_name, slot) DO UPDATE SET key = excluded.key;
    RETURN NULL;
END
$$;

-- For rows that were written without the trigger, or moved by VACUUM FULL or a dump.
CREATE OR REPLACE FUNCTION record_slots(the_table text, key_column text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format(
        'INSERT INTO row_slot SELECT %1$L, r.ctid, r.%2$I::text FROM %1$I r
          WHERE NOT EXISTS (SELECT FROM row_slot s WHERE (s.table_name, s.slot, s.key) = (%1$L, r.ctid, r.%2$I::text))
             ON CONFLICT (table_name, slot) DO UPDATE SET key = excluded.key', the_table, key_column);
END
$$;
