-- Revisions, lineage and pruning. `configuration_table`, `journaled_table` and their trigger functions
-- are only for released migrations: list new tables in storage_nodes/journal/registry.py.

CREATE OR REPLACE FUNCTION raise_revision() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.revision := nextval('revision_seq');
    RETURN NEW;
END
$$;

CREATE OR REPLACE FUNCTION journal_configuration() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO change (kind, body) VALUES (
        'configuration',
        jsonb_build_object(
            'table', TG_TABLE_NAME,
            'operation', lower(TG_OP),
            'row', CASE WHEN TG_OP = 'DELETE' THEN to_jsonb(OLD) ELSE to_jsonb(NEW) END
        )
    );
    RETURN NULL;
END
$$;

-- configuration_table: give a table its triggers. `watched` names the columns whose change counts;
-- others (a last-used time) neither raise the revision nor enter the journal.
CREATE OR REPLACE FUNCTION configuration_table(the_table text, VARIADIC watched text[]) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    columns text := (SELECT string_agg(quote_ident(name), ', ') FROM unnest(watched) name);
BEGIN
    EXECUTE format(
        'CREATE TRIGGER revision BEFORE INSERT OR UPDATE OF %s ON %I
         FOR EACH ROW EXECUTE FUNCTION raise_revision()', columns, the_table);
    EXECUTE format(
        'CREATE TRIGGER journal AFTER INSERT OR DELETE OR UPDATE OF %s ON %I
         FOR EACH ROW EXECUTE FUNCTION journal_configuration()', columns, the_table);
END
$$;

-- journaled_table: rows of this table enter the journal when they come, go, or one of the `watched`
-- columns changes; what is observed each second (space, leases) is left out. `seq` tells the order of
-- what happened to one row: it is drawn under the row's lock.
CREATE OR REPLACE FUNCTION journal_row() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO change (kind, seq, body) VALUES (
        TG_ARGV[0],
        nextval('revision_seq'),
        jsonb_build_object(
            'table', TG_TABLE_NAME,
            'operation', lower(TG_OP),
            'row', CASE WHEN TG_OP = 'DELETE' THEN to_jsonb(OLD) ELSE to_jsonb(NEW) END
        )
    );
    RETURN NULL;
END
$$;

CREATE OR REPLACE FUNCTION journaled_table(the_table text, the_kind text, VARIADIC watched text[]) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    moved text := (
        SELECT string_agg(format('OLD.%1$I IS DISTINCT FROM NEW.%1$I', name), ' OR ')
        FROM unnest(watched) name);
BEGIN
    EXECUTE format(
        'CREATE TRIGGER journal AFTER INSERT OR DELETE ON %I
         FOR EACH ROW EXECUTE FUNCTION journal_row(%L)', the_table, the_kind);
    EXECUTE format(
        'CREATE TRIGGER journal_update AFTER UPDATE ON %I
         FOR EACH ROW WHEN (%s) EXECUTE FUNCTION journal_row(%L)', the_table, moved, the_kind);
END
$$;

-- journal_origin: tells this history of the database from that of a backup restored elsewhere or earlier.
-- The timeline is that of the log as it is written: the control file names it only after a checkpoint,
-- minutes after a standby was promoted.
CREATE OR REPLACE FUNCTION journal_origin() RETURNS text LANGUAGE sql AS $$
    SELECT system_identifier || '/'
           || ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::integer
    FROM pg_control_system()
$$;

-- journal_drop_day: drop the oldest day beyond `keep_days` whose changes are all consumed; whether there
-- was one. Every writer waits behind the lock: it gives way to whoever has the table for long.
CREATE OR REPLACE FUNCTION journal_drop_day(keep_days integer) RETURNS boolean
SET lock_timeout = '200ms' LANGUAGE plpgsql AS $$
DECLARE
    reached record;
    child text;
    has_more boolean;
BEGIN
    SELECT * INTO reached FROM change_consumed();
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    FOR child IN
        SELECT c.relname FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
        WHERE i.inhparent = 'change'::regclass AND c.relname ~ '_[0-9]{8}$'
          AND to_date(right(c.relname, 8), 'YYYYMMDD') < (trusted_time(now()) AT TIME ZONE 'UTC')::date - keep_days
        ORDER BY c.relname
    LOOP
        -- First of all: nothing can be added meanwhile.
        LOCK TABLE ONLY change IN ACCESS EXCLUSIVE MODE;
        -- The newest change, by the index: to look for any other might read them all.
        EXECUTE format('SELECT (xid, id) > ($1, $2) FROM %I ORDER BY xid DESC, id DESC LIMIT 1', child)
            INTO has_more USING reached.xid, reached.id;
        CONTINUE WHEN has_more;
        EXECUTE format('DROP TABLE %I', child);
        RETURN true;
    END LOOP;
    RETURN false;
EXCEPTION WHEN lock_not_available THEN
    RETURN false;
END
$$;
