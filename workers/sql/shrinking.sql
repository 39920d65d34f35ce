-- What the jobs `shrink_tables` and `shrink_wal` share with the scheduler (docs/space.md).

-- The time since the last change of metadata, or since the server's start.
CREATE OR REPLACE FUNCTION time_without_changes() RETURNS interval LANGUAGE plpgsql AS $$
BEGIN
    RETURN CASE WHEN journal_is_behind() THEN interval '0'
                ELSE now() - greatest((SELECT copied FROM journal_state), pg_postmaster_start_time()) END;
END
$$;

-- How much more WAL an embedded server has than its settings ask it to keep. One more file is allowed for a slot.
CREATE OR REPLACE FUNCTION surplus_wal_bytes() RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
    IF NOT (current_setting('is_superuser')::boolean
            AND EXISTS (SELECT FROM database_disk WHERE NOT is_standby AND measured > now() - interval '5 min')) THEN
        RETURN 0;
    END IF;
    RETURN greatest(0, (SELECT sum(size) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$') - (
        SELECT sum(pg_size_bytes(current_setting(name)))
          FROM unnest('{min_wal_size, wal_keep_size, wal_segment_size}'::text[]) name));
END
$$;

-- The tables whose heap or B-trees are under a third full, going by the statistics, and waste at least `min_bytes`.
-- A partial index counts as if it had every row, so a rebuilt index is never sparse.
--
-- No table here may be the target of ON CONFLICT in a request, which can fail during a concurrent reindex. Rows move
-- only in `version` and `extent`, because the slots of the others are recorded, or their rows are addressed by slot.
CREATE OR REPLACE FUNCTION sparse_tables(min_bytes bigint DEFAULT 8 << 20)
RETURNS TABLE (name text, live_bytes bigint, has_sparse_heap boolean) LANGUAGE plpgsql AS $$
DECLARE
    row_count real;
    row_bytes real;
    index_waste real;
BEGIN
    FOREACH name IN ARRAY '{version, extent, part, upload, change_default}'::text[] LOOP
        SELECT reltuples INTO row_count FROM pg_class WHERE oid = name::regclass;
        CONTINUE WHEN row_count < 0 OR pg_total_relation_size(name) < min_bytes;
        SELECT 40 + sum(avg_width * (1 - null_frac)) INTO row_bytes
          FROM pg_stats WHERE schemaname = current_schema() AND tablename = name::name;
        row_bytes := coalesce(row_bytes, 8192);
        live_bytes := row_count * row_bytes;
        has_sparse_heap := name IN ('version', 'extent')
            AND pg_relation_size(name) >= greatest(3 * live_bytes, live_bytes + min_bytes);
        SELECT sum(pg_relation_size(i.oid) - needed.bytes) INTO index_waste
          FROM pg_index JOIN pg_class i ON i.oid = indexrelid JOIN pg_am ON pg_am.oid = i.relam, LATERAL (
               SELECT 16384 + row_count * (20 + sum(coalesce((
                          SELECT max(avg_width) FROM pg_stats s WHERE schemaname = current_schema()
                             AND tablename IN (name::name, i.relname) AND s.attname = a.attname), row_bytes))) AS bytes
                 FROM pg_attribute a WHERE attrelid = i.oid) needed
         WHERE indrelid = name::regclass AND indisvalid AND amname = 'btree'
           AND CASE WHEN pg_relation_size(i.oid) > 60 * row_count THEN pg_relation_size(i.oid) > 3 * needed.bytes END;
        IF has_sparse_heap OR index_waste >= min_bytes THEN
            RETURN NEXT;
        END IF;
    END LOOP;
END
$$;

-- Moves the rows of these pages elsewhere with updates that change nothing. An update stays in its page until that is
-- full, so it is repeated. It waits for no row. Returns false if PostgreSQL has found no room in earlier pages.
CREATE OR REPLACE FUNCTION vacate_pages(the_table regclass, first_page bigint, end_page bigint) RETURNS boolean
LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
    first_slot tid := format('(%s,0)', first_page);
    end_slot tid := format('(%s,0)', end_page);
    last_slot tid;
BEGIN
    LOOP
        EXECUTE format(
            'WITH moved AS (UPDATE %1$s SET id = id WHERE ctid = ANY (ARRAY('
            '    SELECT ctid FROM %1$s WHERE ctid >= $1 AND ctid < $2 FOR NO KEY UPDATE SKIP LOCKED)) RETURNING ctid)'
            ' SELECT max(ctid) FROM moved', the_table) INTO last_slot USING first_slot, end_slot;
        IF last_slot IS NULL OR last_slot >= end_slot THEN
            RETURN last_slot IS NULL;
        END IF;
    END LOOP;
END
$$;
