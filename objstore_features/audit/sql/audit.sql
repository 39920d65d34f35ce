-- Writes the records of audited buckets (docs/formats/audit.md).

CREATE OR REPLACE FUNCTION audit_trail_id(the_bucket uuid, document jsonb) RETURNS uuid
LANGUAGE sql STABLE STRICT AS $$
    SELECT left(encode(sha256(convert_to(jsonb_build_array(
        the_bucket, document -> 'target_bucket', document -> 'target_prefix', document -> 'target_account',
        document -> 'event_target')::text, 'UTF8')), 'hex'), 32)::uuid
$$;

-- A database can go back in time only between two of these, so a chain that keeps to one cannot fork.
CREATE OR REPLACE FUNCTION audit_database_run() RETURNS text LANGUAGE sql AS $$
    SELECT concat_ws('/', journal_origin(), extract(epoch FROM pg_postmaster_start_time()),
                     (SELECT id FROM database_history WHERE is_current))
$$;

CREATE OR REPLACE FUNCTION audit_count(the_trail uuid) RETURNS void LANGUAGE sql AS $$
    UPDATE audit_trail SET backlog = (SELECT count(*) FROM audit_record WHERE trail_id = the_trail)
     WHERE id = (SELECT id FROM audit_trail WHERE id = the_trail FOR NO KEY UPDATE SKIP LOCKED)
$$;

-- audit_append: false, and nothing is written, if that `share` of the backlog is taken. NULL has no limit.
CREATE OR REPLACE FUNCTION audit_append(the_trail uuid, bodies text[], share float8) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
    waiting bigint;
    most bigint;
BEGIN
    SELECT backlog, (document ->> 'max_backlog')::bigint INTO STRICT waiting, most
      FROM audit_trail WHERE id = the_trail;
    IF waiting >= most * share THEN
        RETURN false;
    END IF;
    -- The job does not end while this is held (audit_is_drained), so a job that is seen below is enough.
    PERFORM pg_advisory_xact_lock_shared(lock_key(the_trail, ''));
    INSERT INTO audit_record (id, trail_id, position, at, body)
    SELECT gen_random_uuid(), the_trail, nextval('revision_seq'), clock_timestamp(), body FROM unnest(bodies) body;
    -- A counter would make commits wait for each other. This counts 100 times on the way to the limit.
    IF random() * most < 100 * cardinality(bodies) THEN
        PERFORM audit_count(the_trail);
    END IF;
    IF NOT EXISTS (SELECT FROM job WHERE family = 'audit' AND key = the_trail::text
                      AND (state = 'ready' OR owed_again AND state <> 'failed')) THEN
        PERFORM owe('audit', the_trail::text, 0, now() + interval '5 seconds');
        PERFORM pg_notify('job', '');
    END IF;
    RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION audit_is_drained(the_trail uuid) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    IF NOT pg_try_advisory_xact_lock(lock_key(the_trail, '')) THEN
        RETURN false;
    END IF;
    PERFORM audit_count(the_trail);
    RETURN NOT EXISTS (SELECT FROM audit_record WHERE trail_id = the_trail);
END
$$;

CREATE OR REPLACE FUNCTION audit_body(the_type text, action text, key text, detail jsonb, context jsonb)
RETURNS text LANGUAGE sql STABLE AS $$
    SELECT jsonb_build_object(
        'type', the_type, 'action', action, 'key', key, 'detail', detail, 'operation', context -> 0,
        'principal', coalesce(context ->> 1, 'system'), 'request_id', context -> 2, 'address', context -> 3,
        'origin', context -> 4)::text
$$;

-- Columns are listed, so that no wrapped key or secret reaches a trail.
CREATE OR REPLACE FUNCTION audit_columns(the_row jsonb) RETURNS jsonb LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    RETURN (SELECT coalesce(jsonb_object_agg(key, value), '{}') FROM jsonb_each(the_row) WHERE key = ANY ('{
        id, is_null, size, etag, tags, acl, storage_class, lock_mode, lock_until, lock_hold, replication,
        upload_id, number, event, kind, body, name, versioning, object_lock, storage_policy, ack, quota_bytes,
        quota_objects, rate_limit, settings, cdn_id, slot, access_key_id}'::text[]));
END
$$;

-- A copy in another cell repeats changes that the home has recorded.
CREATE OR REPLACE FUNCTION audit_is_home(the_bucket uuid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN NOT EXISTS (
        SELECT FROM bucket_document WHERE bucket_id = the_bucket AND kind = 'cell_role' AND body <> 'fenced');
END
$$;

CREATE OR REPLACE FUNCTION audit_changes() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    it record;
    the_trail uuid;
    bodies text[];
    share float8;
    detail jsonb := coalesce(nullif(current_setting('objstore.audit_detail', true), ''), '{}');
BEGIN
    FOR it IN
        WITH changed AS (
            SELECT DISTINCT coalesce(bucket_id, CASE WHEN body ->> 'table' = 'bucket'
                THEN body #>> '{row,id}' ELSE body #>> '{row,bucket_id}' END::uuid) AS id
              FROM added WHERE bucket_id IS NOT NULL OR kind = 'configuration' AND body ->> 'table' IN (
                'bucket', 'bucket_document', 'inventory_report', 'cdn_attachment', 'temp_url_key'))
        SELECT id, id AS audited, NULL AS segment_bucket FROM changed
        UNION ALL
        -- A segment container holds the bytes of another bucket's large objects.
        SELECT id, manifest_bucket(b.tenant_id, b.container_name), b.name::text
          FROM changed JOIN bucket b USING (id) WHERE b.container_name IS NOT NULL
         ORDER BY 2, 1
    LOOP
        SELECT audit_trail_id(it.audited, body::jsonb) INTO the_trail
          FROM bucket_document WHERE bucket_id = it.audited AND kind = 'audit';
        the_trail := coalesce(
            the_trail, (nullif(current_setting('objstore.audit_ended', true), '')::jsonb ->> it.audited::text)::uuid);
        CONTINUE WHEN the_trail IS NULL;

        -- Settings are never refused, because they repair a full backlog. Nor are jobs, which serve all buckets.
        -- A statement adds either changes of objects, or one change of a setting.
        SELECT array_agg(CASE WHEN kind = 'configuration'
                   THEN audit_body('setting', concat(body ->> 'table', '.', body ->> 'operation'), NULL,
                                   audit_columns(body -> 'row'), context)
                   ELSE audit_body('change', kind, key, CASE kind WHEN 'put' THEN '{"acl": null}' ELSE '{}' END::jsonb
                                   || audit_columns(body || coalesce(body -> 'set', '{}'))
                                   || coalesce(body -> 'audit_detail', detail), context)
               END ORDER BY id),
               min(1) FILTER (WHERE kind <> 'configuration' AND context ->> 4 <> 'job')
          INTO bodies, share FROM added
         WHERE (bucket_id = it.id OR kind = 'configuration'
                AND body #>> '{row,kind}' IS DISTINCT FROM 'audit'
                AND former - '{revision,last_started,last_rows}'::text[] IS DISTINCT FROM '{}')
           AND ((SELECT audit_is_home(it.id)) OR body #>> '{row,kind}' = 'cell_role')
           -- Two buckets that are each other's destination would never come to rest.
           AND context ->> 0 IS DISTINCT FROM 'DeliverAuditFile';
        CONTINUE WHEN bodies IS NULL;
        IF it.segment_bucket IS NOT NULL THEN
            bodies := ARRAY(SELECT (one::jsonb || jsonb_build_object('segment_bucket', it.segment_bucket))::text
                              FROM unnest(bodies) one);
        END IF;
        IF NOT audit_append(the_trail, bodies, share) THEN
            RAISE check_violation USING MESSAGE = 'The audit backlog is full.', CONSTRAINT = 'audit_backlog';
        END IF;
    END LOOP;
    RETURN NULL;
END
$$;

-- Only a store that audits a bucket gets the trigger.
CREATE OR REPLACE FUNCTION audit_install() RETURNS void SET lock_timeout = '3s' LANGUAGE plpgsql AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = 'change'::regclass AND tgname = 'audit') THEN
        CREATE OR REPLACE TRIGGER audit AFTER INSERT ON change REFERENCING NEW TABLE AS added
            FOR EACH STATEMENT EXECUTE FUNCTION audit_changes();
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION audit_open(the_bucket uuid, the_document jsonb) RETURNS void LANGUAGE sql AS $$
    SELECT audit_install();
    INSERT INTO audit_trail (id, source_id, name, tenant_id, account_id, canonical_id, document)
    SELECT audit_trail_id(b.id, the_document), b.id, b.name, t.id, t.account_id, t.canonical_id, the_document
      FROM bucket b JOIN tenant t ON t.id = b.tenant_id WHERE b.id = the_bucket
        ON CONFLICT (id) DO UPDATE SET document = excluded.document;
$$;

-- The trigger function of the setting itself. A change of destination is recorded at both.
CREATE OR REPLACE FUNCTION audit_setting() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    the_bucket uuid := coalesce(NEW.bucket_id, OLD.bucket_id);
    earlier uuid := audit_trail_id(the_bucket, OLD.body::jsonb);
    later uuid := audit_trail_id(the_bucket, NEW.body::jsonb);
    action text := 'audit.' || lower(TG_OP);
BEGIN
    IF TG_OP = 'DELETE' AND EXISTS (
        SELECT FROM namespace_bucket WHERE id = the_bucket AND cell <> (SELECT cell FROM namespace)
    ) THEN
        action := 'audit.release';
    ELSIF TG_OP = 'DELETE' THEN
        -- The rest of this transaction, such as the bucket's deletion, is still recorded.
        PERFORM set_config('objstore.audit_ended', (
            coalesce(nullif(current_setting('objstore.audit_ended', true), ''), '{}')::jsonb
            || jsonb_build_object(the_bucket, earlier))::text, true);
    ELSE
        PERFORM audit_open(the_bucket, NEW.body::jsonb);
    END IF;
    PERFORM audit_append(id, ARRAY[audit_body(
                'setting', action, NULL, coalesce(NEW.body, OLD.body)::jsonb,
                nullif(current_setting('objstore.context', true), '')::jsonb)], NULL)
       FROM audit_trail WHERE id IN (earlier, later) AND audit_is_home(the_bucket);
    RETURN NULL;
END
$$;

-- A recovery places rows with the triggers off, and may have lost the jobs.
CREATE OR REPLACE FUNCTION audit_recovered(cause text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM audit_open(bucket_id, body::jsonb) FROM bucket_document WHERE kind = 'audit';
    PERFORM audit_append(audit_trail_id(bucket_id, body::jsonb),
                         ARRAY[audit_body('recovery', cause, NULL, '{}', NULL)], NULL)
       FROM bucket_document WHERE kind = 'audit';
    PERFORM audit_count(id), owe('audit', id::text) FROM audit_trail;
END
$$;
