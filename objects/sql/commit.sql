-- commit_versions: one batch, one transaction, one outcome per row.
--
-- batch: {"decisions": [{bucket, bucket_revision, owner_revision,
--                        key, key_revision, user_revision, tenant_revision}, ...],
--         "rows": [{kind, decision, conditions, repeated, stored, context, ignores_quota}, ...],
--         "bodies": [{bucket_id, key, ...}, ...]}
-- A row's body stands under its number; what is in it depends on the kind (versions.sql, uploads.sql).
-- `repeated`: an earlier row of the batch has the same key. `stored`: the segments this row's own upload
-- wrote, complete with the row. fresh, epochs, kinds: segments that hold newly appended bytes; shared,
-- shared_epochs: segments whose bytes are referred to once more, and the layout they were found in.
-- `context`: who asked for the row, for `change.context`.
--
-- VOLATILE under READ COMMITTED: every statement inside sees what was committed before it began, so the
-- judging after the locks sees the last holder's work. Lock order: keys, buckets, quotas, segments.
-- Without `wait` a lock that is held makes the row `busy`; with it the locks are taken in hash order and
-- lock_timeout bounds the wait. Rows of one batch on one key follow each other in the order given.

-- Whether the configuration a decision was made with is still the current one; NULL versioning: no bucket.
-- `limited`: the bucket or its tenant has a quota (quotas.sql).
CREATE OR REPLACE FUNCTION examine_decision(
    decision jsonb, OUT holds boolean, OUT versioning text, OUT limited boolean, OUT is_leased boolean
) LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF decision ? 'key' THEN
        SELECT b.revision = (decision ->> 'bucket_revision')::bigint
               AND o.revision = (decision ->> 'owner_revision')::bigint
               AND NOT EXISTS (SELECT FROM outdated_revisions(
                   ARRAY[b.id, b.tenant_id]::text[], ARRAY[b.revision, o.revision]::text[]) OFFSET 0)
               AND c.key_revision = (decision ->> 'key_revision')::bigint
               AND c.user_revision = (decision ->> 'user_revision')::bigint
               AND c.tenant_revision = (decision ->> 'tenant_revision')::bigint
               AND (b.needs_lease IS NOT TRUE OR namespace_may_write(b.id)),
               b.versioning,
               coalesce(b.quota_bytes, b.quota_objects, o.quota_bytes, o.quota_objects) IS NOT NULL
               OR shares_quota(b.tenant_id, b.container_name) IS TRUE, b.needs_lease
        INTO holds, versioning, limited, is_leased
        FROM bucket b
        CROSS JOIN LATERAL (SELECT revision, quota_bytes, quota_objects FROM tenant WHERE id = b.tenant_id OFFSET 0) o
        LEFT JOIN caller_revisions(decision ->> 'key') c ON true
        WHERE b.id = (decision ->> 'bucket')::uuid;
    ELSIF decision ? 'bucket_revision' THEN
        SELECT b.revision = (decision ->> 'bucket_revision')::bigint
               AND o.revision = (decision ->> 'owner_revision')::bigint
               AND NOT EXISTS (SELECT FROM outdated_revisions(
                   ARRAY[b.id, b.tenant_id]::text[], ARRAY[b.revision, o.revision]::text[]) OFFSET 0)
               AND (b.needs_lease IS NOT TRUE OR namespace_may_write(b.id)),
               b.versioning,
               coalesce(b.quota_bytes, b.quota_objects, o.quota_bytes, o.quota_objects) IS NOT NULL
               OR shares_quota(b.tenant_id, b.container_name) IS TRUE, b.needs_lease
        INTO holds, versioning, limited, is_leased
        FROM bucket b, LATERAL (SELECT * FROM tenant WHERE id = b.tenant_id OFFSET 0) o
        WHERE b.id = (decision ->> 'bucket')::uuid;
    ELSE
        -- Others learn of a bucket's role in a namespace, or of its conflict, from their look-up.
        SELECT NOT EXISTS (SELECT FROM bucket_document d WHERE d.bucket_id = b.id AND d.kind IN ('cell_role', 'conflict'))
               AND (b.needs_lease IS NOT TRUE OR namespace_may_write(b.id)),
               b.versioning, EXISTS (SELECT FROM quotas_of(b.id)) INTO holds, versioning, limited
        FROM bucket b WHERE b.id = (decision ->> 'bucket')::uuid;
    END IF;
    holds := coalesce(holds, false);
END
$$;

-- The lock ids a row needs: its key, and its upload when it touches one.
CREATE OR REPLACE FUNCTION row_locks(kind text, body jsonb) RETURNS bigint[] LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE kind
        WHEN 'part' THEN ARRAY[lock_key((body ->> 'upload_id')::uuid, '')]
        WHEN 'abort' THEN ARRAY[lock_key((body ->> 'upload_id')::uuid, '')]
        WHEN 'upload' THEN '{}'
        WHEN 'replica' THEN ARRAY[lock_key((body ->> 'bucket_id')::uuid, body ->> 'key')] || CASE
            WHEN body ? 'upload_id' THEN ARRAY[lock_key((body ->> 'upload_id')::uuid, '')] END
        WHEN 'mirror' THEN ARRAY[lock_key((body ->> 'bucket_id')::uuid, body ->> 'key')] || CASE
            WHEN body ? 'upload_id' THEN ARRAY[lock_key((body ->> 'upload_id')::uuid, '')] END
        WHEN 'complete' THEN ARRAY[
            lock_key((body ->> 'bucket_id')::uuid, body ->> 'key'),
            lock_key((body ->> 'upload_id')::uuid, '')]
        ELSE ARRAY[lock_key((body ->> 'bucket_id')::uuid, body ->> 'key')]
    END
$$;

-- Which segments refuse: fresh bytes in one that is closed, a reference to one that is dead or has another
-- layout by now.
CREATE OR REPLACE FUNCTION refused_segments(
    fresh uuid[], epochs integer[], kinds text[], shared uuid[], shared_epochs integer[]
) RETURNS text[] LANGUAGE plpgsql AS $$
DECLARE
    answers boolean[];
    refused text[] := '{}';
BEGIN
    IF fresh <> '{}' THEN
        answers := segments_admit(fresh, epochs, kinds);
        FOR i IN 1 .. cardinality(fresh) LOOP
            IF answers[i] IS NOT TRUE THEN
                refused := refused || fresh[i]::text;
            END IF;
        END LOOP;
    END IF;
    IF shared <> '{}' THEN
        answers := segments_referable(shared, shared_epochs);
        FOR i IN 1 .. cardinality(shared) LOOP
            IF answers[i] IS NOT TRUE THEN
                refused := refused || shared[i]::text;
            END IF;
        END LOOP;
    END IF;
    RETURN refused;
END
$$;

-- The buckets' shared locks, one answer per decision. More keys than the lock table should hold are
-- covered by the buckets themselves, taken exclusively.
CREATE OR REPLACE FUNCTION hold_buckets(decisions jsonb, wait boolean, exclusive boolean) RETURNS boolean[]
LANGUAGE plpgsql AS $$
DECLARE
    held boolean[] := '{}';
    lock record;
BEGIN
    IF NOT wait THEN
        FOR i IN 0 .. jsonb_array_length(decisions) - 1 LOOP
            lock := lock_bucket((decisions -> i ->> 'bucket')::uuid);
            held[i + 1] := pg_try_advisory_xact_lock_shared(lock.high, lock.low);
        END LOOP;
        RETURN held;
    END IF;
    FOR lock IN
        SELECT DISTINCT (lock_bucket((e ->> 'bucket')::uuid)).*
        FROM jsonb_array_elements(decisions) e ORDER BY high, low
    LOOP
        IF exclusive THEN
            PERFORM pg_advisory_xact_lock(lock.high, lock.low);
        ELSE
            PERFORM pg_advisory_xact_lock_shared(lock.high, lock.low);
        END IF;
    END LOOP;
    RETURN array_fill(true, ARRAY[jsonb_array_length(decisions)]);
END
$$;

-- The body of a put's `change` row, without what the row has in its columns and the usual nulls. Every release
-- replays that, which is not true of a body without the other defaults.
CREATE OR REPLACE FUNCTION put_change_body(body jsonb, is_null boolean, last_modified timestamptz) RETURNS jsonb
LANGUAGE sql STABLE AS $$
    SELECT body - ARRAY['bucket_id', 'key', CASE WHEN body -> 'acl' = 'null' THEN 'acl' END,
                        CASE WHEN body -> 'owner_id' = 'null' THEN 'owner_id' END]
        || jsonb_build_object('is_null', is_null, 'last_modified', last_modified)
$$;

-- New versions of a batch, with their extents and journal rows: three statements for all of them.
CREATE OR REPLACE FUNCTION add_versions(made version[], bodies jsonb[], contexts jsonb[]) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO version SELECT * FROM unnest(made);
    INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip, length)
    SELECT v.id, e.place - 1, (e.one ->> 0)::uuid, (e.one ->> 1)::bigint, (e.one ->> 2)::bigint,
           (e.one ->> 3)::bigint, (e.one ->> 4)::bigint
    FROM unnest(made) WITH ORDINALITY AS v,
         jsonb_array_elements(bodies[v.ordinality] -> 'extents') WITH ORDINALITY AS e (one, place);
    INSERT INTO change (kind, bucket_id, key, seq, body, context)
    SELECT 'put', v.bucket_id, v.key, -v.rank,
           put_change_body(bodies[v.ordinality], v.is_null, v.last_modified),
           contexts[v.ordinality]
    FROM unnest(made) WITH ORDINALITY AS v;
END
$$;

-- Puts of keys that are new or in buckets without versions, and deletes in these, all without conditions, are
-- nearly every row of nearly every batch: all puts are one statement, all deletes another, and the rest of
-- the rows follow in a loop. Starting a statement costs as much as two rows, an aggregate in it as much as a
-- row: there are few and none.
CREATE OR REPLACE FUNCTION commit_versions(
    batch jsonb, fresh uuid[], epochs integer[], kinds text[], shared uuid[], shared_epochs integer[],
    wait boolean
) RETURNS SETOF commit_outcome LANGUAGE plpgsql VOLATILE AS $$
DECLARE
    items jsonb := batch -> 'rows';
    bodies jsonb := batch -> 'bodies';
    decisions jsonb := batch -> 'decisions';
    n integer := jsonb_array_length(items);
    item jsonb;
    body jsonb;
    the_kind text;
    the_context text;
    free boolean[];
    held boolean;
    lock_id bigint;
    verdict record;
    holds boolean[];
    versionings text[] := '{}';
    limited boolean[];
    quota_busy integer[];
    metered boolean;
    refused text[];
    d integer;
    moment timestamptz;
    it record;
    news commit_outcome[] := '{}';
    answered integer := 0;
    result commit_outcome;
    old version;
    made version;
    puts version[] := '{}';
    put_bodies jsonb[] := '{}';
    put_contexts jsonb[] := '{}';
    bytes bigint[];
    objects bigint[];
    versions bigint[];
BEGIN
    -- Keys.
    IF NOT wait THEN
        FOR i IN 1 .. n LOOP
            body := bodies -> i - 1;
            the_kind := items -> i - 1 ->> 'kind';
            IF the_kind = 'put' THEN
                free[i] := pg_try_advisory_xact_lock(
                    lock_key((body ->> 'bucket_id')::uuid, body ->> 'key'));
                CONTINUE;
            END IF;
            held := true;
            FOREACH lock_id IN ARRAY row_locks(the_kind, body) LOOP
                held := held AND pg_try_advisory_xact_lock(lock_id);
            END LOOP;
            free[i] := held;
        END LOOP;
    ELSIF n <= 256 THEN
        FOR lock_id IN
            SELECT DISTINCT unnest(row_locks(r.kind, r.body)) AS id
            FROM ROWS FROM (jsonb_to_recordset(items) AS (kind text), jsonb_array_elements(bodies))
                AS r (kind, body) ORDER BY id
        LOOP
            PERFORM pg_advisory_xact_lock(lock_id);
        END LOOP;
    END IF;

    -- Buckets, and the decisions made with them: true, false for a lock not had, NULL for one that moved.
    holds := hold_buckets(decisions, wait, n > 256);
    FOR i IN 1 .. cardinality(holds) LOOP
        limited[i] := false;
        IF holds[i] THEN
            verdict := check_decision(decisions -> i - 1);
            versionings[i] := verdict.versioning;
            holds[i] := nullif(verdict.holds, false);
            limited[i] := verdict.holds AND verdict.limited;
        END IF;
        bytes[i] := 0;
        objects[i] := 0;
        versions[i] := 0;
    END LOOP;

    IF true = ANY (limited) THEN
        quota_busy := hold_quotas(items, decisions, limited, wait);
        IF quota_busy = '{}' AND NOT batch ? 'atomic' THEN
            IF reserve_quotas(items, bodies, decisions, limited) THEN
                limited := array_fill(false, ARRAY[cardinality(limited)]);
            END IF;
        END IF;
    END IF;

    -- Segments.
    refused := refused_segments(fresh, epochs, kinds, shared, shared_epochs);

    -- Puts of new keys, and in buckets without versions, where they replace the one there is.
    moment := date_trunc('second', clock_timestamp());
    IF refused = '{}' AND items @> '[{"kind": "put"}]' THEN
        FOR it IN
            WITH asked AS MATERIALIZED (
                SELECT r.*, r.decision + 1 AS d, versionings[r.decision + 1] AS versioning,
                       (SELECT o.id FROM version o
                        WHERE same(o.bucket_id, r.bucket_id) AND same(o.key, r.key) LIMIT 1) AS old_id
                FROM ROWS FROM (
                    jsonb_to_recordset(items)
                        AS (kind text, decision integer, conditions jsonb, repeated boolean, stored jsonb,
                            context jsonb),
                    jsonb_populate_recordset(NULL::version, bodies)
                ) WITH ORDINALITY AS r
                WHERE r.kind = 'put' AND r.conditions IS NULL AND r.repeated IS NULL
                  AND free[r.ordinality] IS NOT FALSE AND holds[r.decision + 1]
                  AND NOT limited[r.decision + 1]
            ), gone AS (
                -- By arrays, not joins: planned while the table is empty, a join walks all of it for ever.
                DELETE FROM version v
                WHERE v.id = ANY (ARRAY(SELECT a.old_id FROM asked a WHERE a.versioning = ''))
                  AND coalesce(v.id = ANY (ARRAY(SELECT a.old_id FROM asked a WHERE a.versioning = '')), false)
                RETURNING v.id, v.size, v.last_modified
            ), unplaced AS (
                DELETE FROM extent e WHERE e.version_id = ANY (ARRAY(SELECT g.id FROM gone g))
                  AND coalesce(e.version_id = ANY (ARRAY(SELECT g.id FROM gone g)), false)
            ), made AS MATERIALIZED (
                SELECT a.*, nextval('version_seq') AS seq, a.versioning <> 'Enabled' AS of_null,
                       bodies -> a.ordinality::integer - 1 AS body,
                       g.size AS old_size, greatest(moment, g.last_modified) AS at
                FROM asked a LEFT JOIN gone g ON g.id = a.old_id
                WHERE a.versioning = '' OR a.old_id IS NULL
            ), stored_versions AS (
                INSERT INTO version (
                    id, bucket_id, key, rank, is_latest, is_marker, is_null, size, etag, checksums, headers,
                    metadata, tags, storage_class, storage_policy, acl, owner_id, encryption, lock_mode,
                    lock_until, lock_hold, parts, last_modified, replication, tiering, hold_changed_at)
                SELECT m.id, m.bucket_id, m.key, -m.seq, true, false, m.of_null, m.size, m.etag,
                       m.checksums, m.headers, m.metadata, m.tags, m.storage_class, m.storage_policy, m.acl,
                       m.owner_id, m.encryption, m.lock_mode, m.lock_until, m.lock_hold, m.parts, m.at,
                       m.replication, m.tiering, m.hold_changed_at
                FROM made m
            ), located AS (
                INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip, length)
                SELECT m.id, e.place - 1, (e.one ->> 0)::uuid, (e.one ->> 1)::bigint,
                       (e.one ->> 2)::bigint, (e.one ->> 3)::bigint, (e.one ->> 4)::bigint
                FROM made m,
                     jsonb_array_elements(m.body -> 'extents') WITH ORDINALITY AS e (one, place)
            ), journaled AS (
                INSERT INTO change (kind, bucket_id, key, seq, body, context)
                SELECT 'put', m.bucket_id, m.key, m.seq,
                       put_change_body(m.body, m.of_null, m.at), m.context
                FROM made m
            )
            SELECT m.ordinality AS place, m.d, m.stored, m.id, m.seq, m.of_null, m.at, m.size, m.old_size
            FROM made m
        LOOP
            result := ROW('done', it.id, it.seq, it.at, it.of_null, false, it.size, 1, 1);
            d := it.d;
            IF it.old_size IS NOT NULL THEN
                result.bytes := it.size - it.old_size;
                result.objects := 0;
                result.versions := 0;
            END IF;
            bytes[d] := bytes[d] + result.bytes;
            objects[d] := objects[d] + result.objects;
            versions[d] := versions[d] + result.versions;
            IF it.stored IS NOT NULL THEN
                PERFORM segments_stored(ARRAY(SELECT jsonb_array_elements_text(it.stored)::uuid));
            END IF;
            IF it.place = answered + 1 THEN
                RETURN NEXT result;
                answered := answered + 1;
            ELSE
                news[it.place] := result;
            END IF;
        END LOOP;
    END IF;

    -- Deletes in buckets without versions: of each key the one there is. What is not there, the loop
    -- answers for. It also takes buckets with a mirror, whose tombstones depend on who deletes.
    IF items @> '[{"kind": "delete"}]' THEN
        FOR it IN
            WITH asked AS MATERIALIZED (
                SELECT r.ordinality, r.decision, r.context, (
                    SELECT o.id FROM version o
                    WHERE same(o.bucket_id, r.bucket_id) AND same(o.key, r.key) LIMIT 1) AS old_id
                FROM ROWS FROM (
                    jsonb_to_recordset(items)
                        AS (kind text, decision integer, conditions jsonb, repeated boolean, context jsonb),
                    jsonb_to_recordset(bodies) AS (bucket_id uuid, key text)
                ) WITH ORDINALITY AS r
                WHERE r.kind = 'delete' AND r.conditions IS NULL AND r.repeated IS NULL
                  AND free[r.ordinality] IS NOT FALSE AND holds[r.decision + 1]
                  AND versionings[r.decision + 1] = ''
                  AND NOT EXISTS (SELECT FROM namespace_mirror m WHERE m.bucket_id = r.bucket_id OFFSET 0)
            ), gone AS (
                DELETE FROM version v WHERE v.id = ANY (ARRAY(SELECT a.old_id FROM asked a))
                  AND coalesce(v.id = ANY (ARRAY(SELECT a.old_id FROM asked a)), false)
                RETURNING v.id, v.bucket_id, v.key, v.size, v.is_null
            ), told AS MATERIALIZED (
                SELECT g.*, a.context, a.ordinality AS place, a.decision + 1 AS d,
                       nextval('version_seq') AS seq
                FROM gone g JOIN asked a ON a.old_id = g.id
            ), unplaced AS (
                DELETE FROM extent e WHERE e.version_id = ANY (ARRAY(SELECT t.id FROM told t))
                  AND coalesce(e.version_id = ANY (ARRAY(SELECT t.id FROM told t)), false)
            ), journaled AS (
                INSERT INTO change (kind, bucket_id, key, seq, body, context)
                SELECT 'delete', t.bucket_id, t.key, t.seq,
                       jsonb_build_object('id', t.id, 'size', t.size, 'is_null', t.is_null), t.context
                FROM told t
            )
            SELECT * FROM told
        LOOP
            news[it.place] := ROW('done', it.id, it.seq, NULL, it.is_null, false, -it.size, -1, -1);
            d := it.d;
            bytes[d] := bytes[d] - it.size;
            objects[d] := objects[d] - 1;
            versions[d] := versions[d] - 1;
        END LOOP;
    END IF;

    -- The others, each after those before it on its key.
    FOR i IN answered + 1 .. n LOOP
        IF (news[i]).outcome IS NOT NULL THEN
            result := news[i];
            RETURN NEXT result;
            CONTINUE;
        END IF;
        item := items -> i - 1;
        body := bodies -> i - 1;
        d := (item ->> 'decision')::integer + 1;
        result := NULL;
        metered := limited[d] AND is_metered(item ->> 'kind');
        IF free[i] = false OR holds[d] = false OR metered AND d = ANY (quota_busy) THEN
            result.outcome := 'busy';
        ELSIF holds[d] IS NULL THEN
            result.outcome := CASE WHEN namespace_may_write((decisions -> d - 1 ->> 'bucket')::uuid)
                                   THEN 'moved' ELSE 'no_lease' END;
        ELSIF refused <> '{}' AND EXISTS (
            SELECT FROM jsonb_array_elements(body -> 'extents') e WHERE e ->> 0 = ANY (refused)
        ) THEN
            result.outcome := 'closed';
        ELSE
            IF item ? 'repeated' AND puts <> '{}' THEN
                PERFORM add_versions(puts, put_bodies, put_contexts);
                puts := '{}';
                put_bodies := '{}';
                put_contexts := '{}';
            END IF;
            -- The default of `change.context`. An assignment costs less than PERFORM.
            the_context := set_config('objstore.context', coalesce(item ->> 'context', ''), true);
            CASE (CASE WHEN metered THEN 'metered' ELSE item ->> 'kind' END)
                WHEN 'metered' THEN
                    -- A recount must see what this batch has deleted.
                    FOR j IN 1 .. cardinality(holds) LOOP
                        CONTINUE WHEN NOT limited[j] OR (bytes[j], objects[j], versions[j]) = (0, 0, 0);
                        INSERT INTO usage_delta
                        VALUES ((decisions -> j - 1 ->> 'bucket')::uuid, bytes[j], objects[j], versions[j]);
                        bytes[j] := 0;
                        objects[j] := 0;
                        versions[j] := 0;
                    END LOOP;
                    result := commit_metered(item, body, versionings[d], moment, batch ? 'atomic');
                WHEN 'put' THEN
                    made := jsonb_populate_record(NULL::version, body);
                    -- newest_version, in place: a call of it costs as much as the probe.
                    SELECT * INTO old FROM version v
                    WHERE same(v.bucket_id, made.bucket_id) AND same(v.key, made.key) ORDER BY v.rank LIMIT 1;
                    IF item ? 'conditions' THEN
                        result.outcome := judge_write(item -> 'conditions', old);
                    END IF;
                    IF result.outcome IS NULL THEN
                        result := ROW('done', made.id, nextval('version_seq'),
                                      greatest(moment, old.last_modified),
                                      versionings[d] <> 'Enabled', false, made.size, 1, 1);
                        IF old.id IS NOT NULL THEN
                            result := make_way(old, result.is_null, result.last_modified, result);
                        END IF;
                        made := become_newest(made, result);
                        puts := puts || made;
                        put_bodies := put_bodies || body;
                        put_contexts := array_append(put_contexts, item -> 'context');
                    END IF;
                WHEN 'delete' THEN
                    result := commit_delete(body, item -> 'conditions', versionings[d], moment);
                WHEN 'delete_version' THEN
                    result := commit_delete_version(body, item -> 'conditions', moment);
                WHEN 'part' THEN
                    result := commit_part(body, moment);
                WHEN 'upload' THEN
                    result := commit_upload(body, moment);
                WHEN 'complete' THEN
                    result := commit_complete(body, item -> 'conditions', versionings[d], moment);
                WHEN 'abort' THEN
                    result := commit_abort(body, moment);
                WHEN 'amend' THEN
                    result := commit_amend(body);
                WHEN 'move' THEN
                    result := commit_move(body);
                WHEN 'replica' THEN
                    result := commit_replica(body, versionings[d], moment);
                WHEN 'mirror' THEN
                    result := commit_mirror(body, versionings[d], moment);
            END CASE;
            IF result.outcome = 'done' THEN
                IF item ? 'stored' THEN
                    PERFORM segments_stored(
                        ARRAY(SELECT jsonb_array_elements_text(item -> 'stored')::uuid));
                END IF;
                IF NOT metered THEN
                    bytes[d] := bytes[d] + result.bytes;
                    objects[d] := objects[d] + result.objects;
                    versions[d] := versions[d] + result.versions;
                END IF;
            END IF;
        END IF;
        RETURN NEXT result;
    END LOOP;
    IF puts <> '{}' THEN
        PERFORM add_versions(puts, put_bodies, put_contexts);
    END IF;
    FOR i IN 1 .. cardinality(holds) LOOP
        IF bytes[i] <> 0 OR objects[i] <> 0 OR versions[i] <> 0 THEN
            INSERT INTO usage_delta
            VALUES ((decisions -> i - 1 ->> 'bucket')::uuid, bytes[i], objects[i], versions[i]);
        END IF;
    END LOOP;
END
$$;

-- commit_versions, rolled back unless every row is done. The outcomes are returned either way.
CREATE OR REPLACE FUNCTION commit_all_versions(
    batch jsonb, fresh uuid[], epochs integer[], kinds text[], shared uuid[], shared_epochs integer[],
    wait boolean
) RETURNS SETOF commit_outcome LANGUAGE plpgsql VOLATILE AS $$
DECLARE
    outcomes commit_outcome[];
BEGIN
    BEGIN
        outcomes := ARRAY(SELECT c FROM commit_versions(
            batch || '{"atomic": true}', fresh, epochs, kinds, shared, shared_epochs, wait) c);
        IF NOT EXISTS (SELECT FROM unnest(outcomes) o WHERE o.outcome <> 'done') THEN
            outcomes := check_atomic_quotas(batch, outcomes);
        END IF;
        IF EXISTS (SELECT FROM unnest(outcomes) o WHERE o.outcome <> 'done') THEN
            RAISE SQLSTATE 'OB001';
        END IF;
    EXCEPTION WHEN SQLSTATE 'OB001' THEN
        NULL;  -- the block's writes are undone; variables keep their values
    END;
    RETURN QUERY SELECT * FROM unnest(outcomes);
END
$$;

-- settle: what became of a row whose answer was lost. The locks are waited for, so that a transaction still
-- under way is over when the ids are looked up; no row means nobody knows (or it was replaced since).
-- What is found may have been committed here and on no standby yet, its wait cut short: it writes, too, so
-- that its own COMMIT waits until a standby has both.
CREATE OR REPLACE FUNCTION settle(the_bucket uuid, the_key text, the_id uuid, the_upload uuid)
RETURNS SETOF commit_outcome LANGUAGE plpgsql VOLATILE AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(lock_key(the_bucket, the_key));
    IF the_upload IS NOT NULL THEN
        PERFORM pg_advisory_xact_lock(lock_key(the_upload, ''));
    END IF;
    PERFORM reach_standby();
    RETURN QUERY
    SELECT 'done', v.id, -v.rank, v.last_modified, v.is_null, v.is_marker, 0::bigint, 0::bigint, 0::bigint
    FROM version v WHERE same(v.id, the_id)
    UNION ALL
    SELECT 'done', p.id, p.seq, p.last_modified, false, false, 0, 0, 0 FROM part p WHERE p.id = the_id
    UNION ALL
    SELECT 'done', u.id, 0, u.initiated, false, false, 0, 0, 0 FROM upload u WHERE u.id = the_id;
END
$$;
