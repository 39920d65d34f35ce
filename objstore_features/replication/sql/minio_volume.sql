-- The trigger of objstore_features/switching/releases.py.
CREATE OR REPLACE FUNCTION release_source() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    -- After a rename, several rows name one source. One that is locked may be on its way out too.
    IF NEW.tiering ? 'source' OR TG_OP = 'DELETE' AND EXISTS (
        SELECT FROM version v WHERE v.tiering ? 'source' AND v.tiering ->> 'source' = OLD.tiering ->> 'source'
           AND v.tiering -> 'source_version' = OLD.tiering -> 'source_version' FOR KEY SHARE SKIP LOCKED
    ) THEN
        RETURN NULL;
    END IF;
    INSERT INTO minio_release (id, path, label, holder)
    VALUES (gen_random_uuid(), OLD.tiering ->> 'source', OLD.tiering ->> 'source_version', NEW.id);
    RETURN NULL;
END
$$;

-- Only a store on MinIO's volume gets the trigger and its index.
CREATE OR REPLACE FUNCTION install_release_source() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgname = 'release_source') THEN
        CREATE INDEX IF NOT EXISTS version_source ON version ((tiering ->> 'source')) WHERE tiering ? 'source';
        CREATE OR REPLACE TRIGGER release_source AFTER DELETE OR UPDATE OF tiering ON version
            FOR EACH ROW WHEN (OLD.tiering ? 'source') EXECUTE FUNCTION release_source();
    END IF;
END
$$;
