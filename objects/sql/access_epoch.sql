-- One comparison in place of reading a request's key, user, tenants and bucket. See docs/adr/0050-one-epoch-for-all-revisions.md.

-- Random, because a crash, a failover or a restore can set a counter back, which would then repeat a gateway's epoch.
CREATE OR REPLACE FUNCTION renew_access_epoch() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_advisory_xact_lock_shared(hashtext('access_epoch'));
    PERFORM setval('access_epoch_seq', 1 + abs(uuid_hash_extended(gen_random_uuid(), 0) / 2));
END
$$;

CREATE OR REPLACE FUNCTION raise_access_epoch() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM renew_access_epoch();
    RETURN NULL;
END
$$;

-- For a transaction that has changed rows with their triggers disabled. ENABLE TRIGGER USER drops ALWAYS.
CREATE OR REPLACE FUNCTION resume_access_epoch() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    the_table regclass;
BEGIN
    FOR the_table IN SELECT tgrelid FROM pg_trigger WHERE tgfoid = 'raise_access_epoch'::regproc LOOP
        EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER access_epoch', the_table);
    END LOOP;
    PERFORM renew_access_epoch();
END
$$;

-- Unlike a row, it includes the changes that have not committed yet.
CREATE OR REPLACE FUNCTION access_epoch() RETURNS bigint LANGUAGE sql VOLATILE AS $$
    SELECT pg_sequence_last_value('access_epoch_seq')
$$;

-- The epoch, or NULL while a change is in progress. What a later statement reads stays true while the epoch is this.
CREATE OR REPLACE FUNCTION settled_access_epoch() RETURNS bigint LANGUAGE plpgsql VOLATILE AS $$
DECLARE
    epoch bigint;
BEGIN
    IF pg_is_in_recovery() OR current_setting('transaction_isolation') <> 'read committed' THEN
        RETURN NULL;
    END IF;
    BEGIN
        IF pg_try_advisory_xact_lock(hashtext('access_epoch')) THEN
            epoch := access_epoch();
        END IF;
        RAISE SQLSTATE 'OB002';
    EXCEPTION WHEN SQLSTATE 'OB002' THEN
        RETURN epoch;  -- the rollback has released the lock
    END;
END
$$;

-- What examine_decision answers. It reads no row if this session has passed the same decision in this epoch and these ten seconds.
CREATE OR REPLACE FUNCTION check_decision(
    decision jsonb, OUT holds boolean, OUT versioning text, OUT limited boolean
) LANGUAGE plpgsql VOLATILE AS $$
DECLARE
    asked text := (date_part('epoch', now())::bigint / 10)::text || decision::text;
    slot text := 'objstore.decision_' || (jsonb_hash(decision) & 63)::text;
    known text := current_setting(slot, true);
    epoch bigint;
    verdict record;
BEGIN
    IF starts_with(known, asked || access_epoch()::text || '|') THEN
        holds := true;
        versioning := split_part(known, '|', -2);
        limited := right(known, 1) = 't';
        RETURN;
    END IF;
    -- The epoch covers neither temporary credentials, nor the documents that a decision without revisions reads.
    IF decision ? 'bucket_revision' AND coalesce(decision ->> 'key', '') NOT LIKE '%:%'
       AND known IS DISTINCT FROM asked THEN
        epoch := settled_access_epoch();
    END IF;
    verdict := examine_decision(decision);
    holds := verdict.holds;
    versioning := verdict.versioning;
    limited := verdict.limited;
    IF holds AND epoch IS NOT NULL THEN
        -- A lease ends without a change, so for such a bucket only the attempt is recorded.
        known := set_config(slot, CASE WHEN verdict.is_leased THEN asked
                                  ELSE concat(asked, epoch, '|', versioning, '|', limited) END, false);
    END IF;
END
$$;
