-- Quotas of buckets and tenants.
--
-- True usage is `usage` plus `usage_delta` plus the parts of open uploads. Summing that for every write would
-- be slow, so `quota_bound` caches an upper bound: whatever can grow is added to it under the quota's lock,
-- while deletes and aborts take no lock and are not subtracted. A write is refused only after a recount.
-- A batch that fits as a whole is checked once; the rows of any other are checked one by one.
-- A bound is valid for one revision of its bucket or tenant, and can be deleted at any time.

-- The quota of a bucket, which its Swift segment containers share. Their revisions are a part of its own, so
-- that no bound outlives a change in what it counts.
CREATE OR REPLACE FUNCTION quota_of_bucket(the_bucket uuid) RETURNS SETOF quota
LANGUAGE plpgsql STABLE STRICT ROWS 1 AS $$
BEGIN
    RETURN QUERY
    SELECT 'bucket', b.id, b.revision + (SELECT coalesce(sum(s.revision), 0)::bigint FROM segment_buckets(b.id) s),
           b.quota_bytes, b.quota_objects
    FROM bucket b WHERE b.id = the_bucket AND coalesce(b.quota_bytes, b.quota_objects) IS NOT NULL;
END
$$;

-- Whether this is the segment container of a bucket with a quota; NULL without a container name.
CREATE OR REPLACE FUNCTION shares_quota(the_tenant uuid, container text) RETURNS boolean
LANGUAGE plpgsql STABLE STRICT AS $$
BEGIN
    RETURN EXISTS (SELECT FROM quota_of_bucket(manifest_bucket(the_tenant, container)));
END
$$;

-- The quotas that apply to a bucket: its own, its tenant's, and for a segment container that of its manifests.
CREATE OR REPLACE FUNCTION quotas_of(the_bucket uuid) RETURNS SETOF quota LANGUAGE sql STABLE AS $$
    SELECT q.*
    FROM bucket b,
         LATERAL (SELECT * FROM quota_of_bucket(b.id) WHERE coalesce(b.quota_bytes, b.quota_objects) IS NOT NULL
                  UNION ALL
                  SELECT * FROM quota_of_bucket(manifest_bucket(b.tenant_id, b.container_name))
                  UNION ALL
                  SELECT 'tenant', t.id, t.revision, t.quota_bytes, t.quota_objects
                  FROM tenant t WHERE t.id = b.tenant_id) q (scope, id, revision, bytes, objects)
    WHERE b.id = the_bucket AND coalesce(q.bytes, q.objects) IS NOT NULL
$$;

-- What counts against the quota of a 'bucket' or 'tenant', in one snapshot.
CREATE OR REPLACE FUNCTION quota_usage(scope text, the_id uuid, OUT bytes bigint, OUT objects bigint)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    ids uuid[] := ARRAY[the_id];
BEGIN
    IF scope = 'tenant' THEN
        -- Copies of other cells' buckets count in their homes.
        ids := ARRAY(SELECT b.id FROM bucket b WHERE b.tenant_id = the_id AND NOT EXISTS (
            SELECT FROM bucket_document d WHERE d.bucket_id = b.id AND d.kind = 'cell_role' AND d.body <> 'fenced'));
    ELSE
        ids := ids || ARRAY(SELECT s.id FROM segment_buckets(the_id) s);
    END IF;
    SELECT coalesce(sum(x.bytes), 0), coalesce(sum(x.objects), 0) INTO bytes, objects
    FROM (SELECT u.bytes, u.objects FROM usage u WHERE u.bucket_id = ANY (ids)
          UNION ALL
          SELECT d.bytes, d.objects FROM usage_delta d WHERE d.bucket_id = ANY (ids)
          UNION ALL
          SELECT (SELECT sum(p.size) FROM part p WHERE p.upload_id = u.id), 0
          FROM upload u WHERE u.bucket_id = ANY (ids) AND u.state = 'open') x;
END
$$;

-- The outcome of a change that grew by so much and led to this usage; NULL if it is allowed.
CREATE OR REPLACE FUNCTION quota_outcome(
    q quota, used_bytes bigint, used_objects bigint, more_bytes bigint, more_objects bigint
) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN more_bytes > 0 AND used_bytes > q.bytes THEN 'quota ' || q.scope || ' bytes'
                WHEN more_objects > 0 AND used_objects > q.objects THEN 'quota ' || q.scope || ' objects' END
$$;

-- Make the bound exact. Needs the quota's lock.
CREATE OR REPLACE FUNCTION recount_quota(q quota, OUT bytes bigint, OUT objects bigint) LANGUAGE sql AS $$
    INSERT INTO quota_bound AS b SELECT q.id, q.revision, u.bytes, u.objects, now() FROM quota_usage(q.scope, q.id) u
    ON CONFLICT (id) DO UPDATE SET (revision, bytes, objects, counted)
        = (excluded.revision, excluded.bytes, excluded.objects, excluded.counted)
    RETURNING b.bytes, b.objects
$$;

-- The outcome of a change that this transaction has made and added to the bound. Needs the quota's lock.
CREATE OR REPLACE FUNCTION check_quota(q quota, more_bytes bigint, more_objects bigint) RETURNS text
LANGUAGE plpgsql AS $$
DECLARE
    used record;
BEGIN
    IF more_bytes <= 0 AND more_objects <= 0 THEN
        RETURN NULL;
    END IF;
    SELECT b.bytes, b.objects INTO used FROM quota_bound b WHERE b.id = q.id AND b.revision = q.revision;
    IF NOT FOUND OR quota_outcome(q, used.bytes, used.objects, more_bytes, more_objects) IS NOT NULL THEN
        SELECT * INTO used FROM recount_quota(q);
    END IF;
    RETURN quota_outcome(q, used.bytes, used.objects, more_bytes, more_objects);
END
$$;

-- The kinds of commit row that can raise usage. Deleting a delete marker brings an object back.
CREATE OR REPLACE FUNCTION is_metered(kind text) RETURNS boolean LANGUAGE sql IMMUTABLE AS $$
    SELECT kind IN ('put', 'part', 'complete', 'replica', 'delete_version')
$$;

-- A quota's lock is usually held for one commit. Waiting that long keeps the rows in their batch.
CREATE OR REPLACE FUNCTION lock_briefly(lock_id bigint) RETURNS boolean
LANGUAGE plpgsql SET lock_timeout = '50ms' AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(lock_id);
    RETURN true;
EXCEPTION WHEN lock_not_available THEN
    RETURN false;
END
$$;

-- Lock the quotas that a batch's metered rows need. Returns the decisions whose locks were not had.
CREATE OR REPLACE FUNCTION hold_quotas(items jsonb, decisions jsonb, limited boolean[], wait boolean)
RETURNS integer[] LANGUAGE plpgsql AS $$
DECLARE
    needed record;
    busy integer[] := '{}';
BEGIN
    FOR needed IN
        -- No object has the empty key.
        SELECT lock_key(q.id, '') AS lock_id, array_agg(r.decision + 1) AS needed_by
        FROM (SELECT DISTINCT i.decision FROM jsonb_to_recordset(items) AS i (kind text, decision integer)
              WHERE limited[i.decision + 1] AND is_metered(i.kind)) r,
             quotas_of((decisions -> r.decision ->> 'bucket')::uuid) q
        GROUP BY 1 ORDER BY 1
    LOOP
        IF wait THEN
            PERFORM pg_advisory_xact_lock(needed.lock_id);
        ELSIF NOT (pg_try_advisory_xact_lock(needed.lock_id) OR lock_briefly(needed.lock_id)) THEN
            busy := busy || needed.needed_by;
        END IF;
    END LOOP;
    RETURN busy;
END
$$;

-- Add the most that a batch can grow to the bounds of its quotas, whose locks are held. True if all of it
-- fits: then no row needs a check of its own. It is all rows or none, because the recount for one row would
-- drop what was reserved for later ones. What is reserved and not used only loosens a bound.
CREATE OR REPLACE FUNCTION reserve_quotas(items jsonb, bodies jsonb, decisions jsonb, limited boolean[])
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    more_bytes bigint[];
    more_objects bigint[];
    kind text;
    d integer;
    q quota;
BEGIN
    FOR i IN 0 .. jsonb_array_length(items) - 1 LOOP
        kind := items -> i ->> 'kind';
        d := (items -> i -> 'decision')::integer + 1;
        CONTINUE WHEN NOT (limited[d] AND is_metered(kind));
        IF kind NOT IN ('put', 'part') THEN
            RETURN false;
        END IF;
        more_bytes[d] := coalesce(more_bytes[d], 0) + (bodies -> i -> 'size')::bigint;
        more_objects[d] := coalesce(more_objects[d], 0) + (kind = 'put')::integer;
    END LOOP;
    FOR i IN 1 .. cardinality(limited) LOOP
        CONTINUE WHEN more_objects[i] IS NULL;
        FOR q IN SELECT * FROM quotas_of((decisions -> i - 1 ->> 'bucket')::uuid) LOOP
            UPDATE quota_bound b SET bytes = b.bytes + more_bytes[i], objects = b.objects + more_objects[i]
            WHERE b.id = q.id AND b.revision = q.revision
              AND (b.bytes + more_bytes[i] > q.bytes OR b.objects + more_objects[i] > q.objects) IS NOT TRUE;
            IF NOT FOUND THEN
                PERFORM recount_quota(q);
                RETURN false;
            END IF;
        END LOOP;
    END LOOP;
    RETURN true;
END
$$;

-- Wait for the commits in a tenant's buckets and keep new ones out, so that none misses a new quota.
CREATE OR REPLACE FUNCTION hold_tenant_buckets(the_tenant uuid) RETURNS void LANGUAGE sql AS $$
    SELECT hold_buckets(coalesce(jsonb_agg(jsonb_build_object('bucket', id)), '[]'), true, true)
    FROM bucket WHERE tenant_id = the_tenant
$$;

-- One put, stored at once; commit_versions stores the others together.
CREATE OR REPLACE FUNCTION commit_put(body jsonb, item jsonb, versioning text, moment timestamptz)
RETURNS commit_outcome LANGUAGE plpgsql AS $$
DECLARE
    made version := jsonb_populate_record(NULL::version, body);
    old version := newest_version(made.bucket_id, made.key);
    result commit_outcome;
BEGIN
    result.outcome := judge_write(item -> 'conditions', old);
    IF result.outcome IS NOT NULL THEN
        RETURN result;
    END IF;
    result := ROW('done', made.id, nextval('version_seq'), greatest(moment, old.last_modified),
                  versioning <> 'Enabled', false, made.size, 1, 1)::commit_outcome;
    IF old.id IS NOT NULL THEN
        result := make_way(old, result.is_null, result.last_modified, result);
    END IF;
    PERFORM add_versions(ARRAY[become_newest(made, result)], ARRAY[body], ARRAY[item -> 'context']);
    RETURN result;
END
$$;

-- Apply a metered row, record its usage and add that to the bounds. With `enforce`, raises OB002 with the
-- outcome as its message if a quota is exceeded.
CREATE OR REPLACE FUNCTION apply_metered(
    item jsonb, body jsonb, versioning text, moment timestamptz, enforce boolean
) RETURNS commit_outcome LANGUAGE plpgsql AS $$
DECLARE
    the_bucket uuid := body ->> 'bucket_id';
    the_upload uuid := body ->> 'upload_id';
    more_bytes bigint := 0;
    result commit_outcome;
    q quota;
    refusal text;
BEGIN
    CASE item ->> 'kind'
        WHEN 'put' THEN
            result := commit_put(body, item, versioning, moment);
        WHEN 'part' THEN
            more_bytes := (body ->> 'size')::bigint - coalesce(
                (SELECT size FROM part WHERE upload_id = the_upload AND number = (body ->> 'number')::integer), 0);
            result := commit_part(body, moment);
        WHEN 'complete' THEN
            more_bytes := -(SELECT coalesce(sum(size), 0) FROM part WHERE upload_id = the_upload);
            result := commit_complete(body, item -> 'conditions', versioning, moment);
        WHEN 'replica' THEN
            result := commit_replica(body, versioning, moment);
        WHEN 'delete_version' THEN
            result := commit_delete_version(body, item -> 'conditions', moment);
    END CASE;
    IF result.outcome <> 'done' THEN
        RETURN result;
    END IF;
    IF result.bytes <> 0 OR result.objects <> 0 OR result.versions <> 0 THEN
        INSERT INTO usage_delta VALUES (the_bucket, result.bytes, result.objects, result.versions);
    END IF;
    more_bytes := more_bytes + result.bytes;
    FOR q IN SELECT * FROM quotas_of(the_bucket) LOOP
        UPDATE quota_bound SET bytes = bytes + more_bytes, objects = objects + result.objects WHERE id = q.id;
        refusal := CASE WHEN enforce THEN check_quota(q, more_bytes, result.objects) END;
        IF refusal IS NOT NULL THEN
            RAISE SQLSTATE 'OB002' USING MESSAGE = refusal;
        END IF;
    END LOOP;
    RETURN result;
END
$$;

-- A metered row of commit_versions, undone alone if it exceeds a quota. The rows of an `atomic` batch are
-- checked together afterwards.
CREATE OR REPLACE FUNCTION commit_metered(
    item jsonb, body jsonb, versioning text, moment timestamptz, is_atomic boolean
) RETURNS commit_outcome LANGUAGE plpgsql AS $$
DECLARE
    refused commit_outcome;
BEGIN
    IF is_atomic OR item ? 'ignores_quota' OR item ->> 'kind' = 'delete_version' OR body ->> 'action' = 'delete' THEN
        RETURN apply_metered(item, body, versioning, moment, false);
    END IF;
    BEGIN
        RETURN apply_metered(item, body, versioning, moment, true);
    EXCEPTION WHEN SQLSTATE 'OB002' THEN
        refused.outcome := SQLERRM;
        RETURN refused;
    END;
END
$$;

-- The outcomes of an atomic batch, with its writes refused where their net effect exceeds a quota. So a
-- move works in a full bucket.
CREATE OR REPLACE FUNCTION check_atomic_quotas(batch jsonb, outcomes commit_outcome[])
RETURNS commit_outcome[] LANGUAGE plpgsql AS $$
DECLARE
    net record;
    refused commit_outcome;
    place integer;
BEGIN
    FOR net IN
        SELECT q, sum(o.bytes)::bigint AS bytes, sum(o.objects)::bigint AS objects,
               array_agg(o.ordinality::integer) FILTER (WHERE r.kind <> 'delete_version'
                                                          AND is_metered(r.kind)) AS writes
        FROM unnest(outcomes) WITH ORDINALITY AS o,
             jsonb_to_record(batch -> 'rows' -> o.ordinality::integer - 1) AS r (kind text),
             quotas_of((batch -> 'bodies' -> o.ordinality::integer - 1 ->> 'bucket_id')::uuid) q
        WHERE o.outcome = 'done' GROUP BY q
    LOOP
        CONTINUE WHEN net.writes IS NULL;
        refused.outcome := check_quota(net.q, net.bytes, net.objects);
        CONTINUE WHEN refused.outcome IS NULL;
        FOREACH place IN ARRAY net.writes LOOP
            outcomes[place] := refused;
        END LOOP;
    END LOOP;
    RETURN outcomes;
END
$$;

-- The outcome that a put, or a part of `the_upload`, would have now; NULL if it fits. Takes no lock.
CREATE OR REPLACE FUNCTION forecast_quota(
    the_bucket uuid, the_key text, more_bytes bigint, the_upload uuid, the_number integer
) RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
    more_objects bigint := 0;
    q quota;
    used record;
    refusal text;
BEGIN
    IF the_upload IS NOT NULL THEN
        more_bytes := more_bytes
            - coalesce((SELECT size FROM part WHERE upload_id = the_upload AND number = the_number), 0);
    ELSE
        more_objects := coalesce((newest_version(the_bucket, the_key)).is_marker, true)::integer;
        IF (SELECT versioning FROM bucket WHERE id = the_bucket) <> 'Enabled' THEN
            more_bytes := more_bytes - coalesce((SELECT size FROM null_version(the_bucket, the_key)), 0);
        END IF;
    END IF;
    FOR q IN SELECT * FROM quotas_of(the_bucket) LOOP
        CONTINUE WHEN EXISTS (
            SELECT FROM quota_bound b WHERE b.id = q.id AND b.revision = q.revision AND quota_outcome(
                q, b.bytes + more_bytes, b.objects + more_objects, more_bytes, more_objects) IS NULL);
        SELECT * INTO used FROM quota_usage(q.scope, q.id);
        refusal := quota_outcome(q, used.bytes + more_bytes, used.objects + more_objects, more_bytes, more_objects);
        EXIT WHEN refusal IS NOT NULL;
    END LOOP;
    RETURN refusal;
END
$$;
