-- Rules no writer can get round, whatever code it comes from.

-- A bucket with versions stays. (The other half of the foreign key is in commit_versions.) Its open
-- uploads go with it.
CREATE OR REPLACE FUNCTION guard_bucket() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF NOT bucket_is_empty(OLD.id) THEN
        RAISE foreign_key_violation
            USING MESSAGE = format('bucket %s holds versions', OLD.id), CONSTRAINT = 'version_bucket';
    END IF;
    DELETE FROM extent USING part, upload
        WHERE same(extent.part_id, part.id) AND same(part.upload_id, upload.id) AND same(upload.bucket_id, OLD.id);
    DELETE FROM part USING upload WHERE same(part.upload_id, upload.id) AND same(upload.bucket_id, OLD.id);
    DELETE FROM upload WHERE same(bucket_id, OLD.id);
    DELETE FROM usage WHERE bucket_id = OLD.id;
    RETURN OLD;
END
$$;

-- The usage must agree, because a rebuild could not bring back lost rows of a deleted bucket.
CREATE OR REPLACE FUNCTION bucket_is_empty(bucket uuid) RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT NOT EXISTS (SELECT FROM version WHERE bucket_id = bucket) AND (
        SELECT coalesce(sum(versions), 0) <= 0
          FROM (SELECT versions FROM usage WHERE bucket_id = bucket
                UNION ALL SELECT versions FROM usage_delta WHERE bucket_id = bucket) counted)
$$;

-- A locked version is not deleted and its lock not weakened. Governance gives way only to a writer who
-- said so in this transaction. A copy of a bucket in another cell follows its home, which enforces the lock.
CREATE OR REPLACE FUNCTION guard_lock() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    bypass boolean := coalesce(current_setting('objstore.bypass_governance', true), '') = 'on'
                      AND OLD.lock_mode = 'GOVERNANCE';
    held boolean := retention_holds(OLD.lock_until) AND NOT bypass;
BEGIN
    IF current_setting('objstore.is_copy', true) = 'on' THEN
        RETURN CASE WHEN TG_OP = 'DELETE' THEN OLD ELSE NEW END;
    END IF;
    IF TG_OP = 'DELETE' THEN
        IF held OR OLD.lock_hold THEN
            RAISE insufficient_privilege USING MESSAGE = 'version is locked', CONSTRAINT = 'lock';
        END IF;
        RETURN OLD;
    END IF;
    IF held AND (NEW.lock_until IS NULL OR NEW.lock_until < OLD.lock_until
                 OR NEW.lock_mode IS DISTINCT FROM OLD.lock_mode) THEN
        RAISE insufficient_privilege USING MESSAGE = 'version is locked', CONSTRAINT = 'lock';
    END IF;
    RETURN NEW;
END
$$;
