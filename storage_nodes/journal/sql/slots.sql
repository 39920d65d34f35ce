-- After a table page was lost, new rows take its slots, and the old index entries lead to them: one user's id would find
-- another user. `row_slot` says where each row is, so that a write can test its page for rows that are gone undeleted.
-- A deleted or moved row keeps its index entries until a vacuum, so `former_slot` says which row last left each slot.
--
-- In these tables, no statement may change several primary keys, and no trigger may delete the row just written.

CREATE OR REPLACE FUNCTION primary_key_of(the_table regclass, OUT name name, OUT type regtype) LANGUAGE sql STABLE AS $$
    SELECT attname, atttypid FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[0]
     WHERE indrelid = the_table AND indisprimary
$$;

-- Each table gets a function of its own, whose plans are kept. An index leads to the slot where a row began, so the rows
-- of some later slots are tested too. Reading `ctid` rules out an index-only scan.
CREATE OR REPLACE FUNCTION guard_slots(the_table text) RETURNS void LANGUAGE plpgsql AS $make$
DECLARE
    key record := primary_key_of(the_table::regclass);
BEGIN
    EXECUTE format($create$
CREATE OR REPLACE FUNCTION guard_slot_%1$s() RETURNS trigger LANGUAGE plpgsql
SET enable_seqscan = off SET enable_sort = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    next_page tid;
BEGIN
    IF TG_OP = 'TRUNCATE' THEN
        DELETE FROM row_slot WHERE table_name = %1$L;
        RETURN NULL;
    ELSIF TG_OP = 'DELETE' OR OLD.%2$I <> NEW.%2$I THEN
        DELETE FROM row_slot WHERE key = OLD.%2$I::text COLLATE "default" AND (table_name = %1$L) IS TRUE;
    END IF;
    IF TG_OP <> 'INSERT' THEN
        INSERT INTO former_slot VALUES (%1$L, OLD.ctid, OLD.%2$I)
            ON CONFLICT (table_name, slot) DO UPDATE SET key = excluded.key;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        PERFORM FROM (SELECT key FROM former_slot WHERE table_name = %1$L AND slot = NEW.ctid LIMIT 1) s
          WHERE (SELECT bool_or(r.ctid IS NOT NULL AND r.%2$I::text <> s.key) FROM %1$I r WHERE r.%2$I = s.key::%3$s);
        PERFORM refuse_outdated(%1$L, FOUND);
        INSERT INTO row_slot VALUES (%1$L, NEW.ctid, NEW.%2$I)
            ON CONFLICT (key, table_name) DO UPDATE SET slot = excluded.slot;
        next_page := '(' || (NEW.ctid::text::point)[0]::bigint + 1 || ',0)';
        PERFORM FROM (SELECT key FROM row_slot WHERE table_name = %1$L AND slot >= NEW.ctid AND slot < next_page
                       ORDER BY slot LIMIT 8) s
          WHERE (SELECT bool_and(r.ctid IS NOT NULL AND r.%2$I::text = s.key)
                   FROM %1$I r WHERE r.%2$I = s.key::%3$s) IS NOT TRUE;
        PERFORM refuse_outdated(%1$L, FOUND);
    END IF;
    RETURN OLD;
END
$$ $create$, the_table, key.name, key.type);
    IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = the_table::regclass AND tgname = 'guard_slot') THEN
        EXECUTE format('
            CREATE TRIGGER guard_slot AFTER INSERT OR UPDATE ON %1$I FOR EACH ROW EXECUTE FUNCTION guard_slot_%1$s();
            CREATE TRIGGER release_slot BEFORE DELETE ON %1$I FOR EACH ROW EXECUTE FUNCTION guard_slot_%1$s();
            CREATE TRIGGER release_slots AFTER TRUNCATE ON %1$I EXECUTE FUNCTION guard_slot_%1$s()', the_table);
        PERFORM record_slots(the_table, 50000);  -- writers wait meanwhile, so the first check does the rest
    END IF;
END
$make$;

-- For verified rows that were written without the triggers, or moved by VACUUM FULL or a dump. It locks the rows that it
-- records, so it takes at most `most` of them, and returns their number.
CREATE OR REPLACE FUNCTION record_slots(the_table text, most integer) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    recorded bigint;
BEGIN
    EXECUTE format('
        DELETE FROM row_slot s WHERE table_name = %1$L AND NOT EXISTS (SELECT FROM %1$I r WHERE r.%2$I::text = s.key);
        INSERT INTO row_slot SELECT %1$L, r.ctid, r.%2$I FROM %1$I r
         WHERE NOT EXISTS (SELECT FROM row_slot s WHERE (s.table_name, s.slot, s.key) = (%1$L, r.ctid, r.%2$I::text))
         LIMIT %3$L FOR SHARE SKIP LOCKED
            ON CONFLICT (key, table_name) DO UPDATE SET slot = excluded.slot',
        the_table, (primary_key_of(the_table::regclass)).name, most);
    GET DIAGNOSTICS recorded = ROW_COUNT;
    RETURN recorded;
END
$$;
