-- Look-ups: the questions of many requests, answered in one snapshot, one row each, in order.
--
-- SQL statements that the planner inlines into the caller's: a PL/pgSQL body around one costs as much as
-- eight questions.
--
-- A table that the statistics call empty costs the same by any plan, so a data-path statement must leave the
-- planner nothing but the probe (tests/objects/metadata/test_stale_statistics.py):
--   * No plain joins. Each table is read in a LATERAL subquery that LIMIT or OFFSET 0 keeps from being merged.
--   * A condition that fits another index is wrapped in `(...) IS TRUE`, which no index can serve.
--   * A column that also comes second in another index is read with `BETWEEN x AND x ORDER BY`: the other
--     index would need a sort.
--
-- Starting a statement costs more than answering a question, and each table it might touch has its share
-- in that. So there are three, and the caller takes the least that answers all questions of a batch:
-- find_who when none wants a version, find_current when each wants the current one, find_any else.
-- Where a subquery gives an array, ARRAY() gives it: an aggregate costs as much as three probes to start.
--
-- asked: [{a: access key, b: bucket, k: [key, ...], v: [version id, ...]}, ...]: who asks and of which bucket
-- is looked for once for all their keys. Without a version id the current version is meant, with the nil uuid
-- the null one; a key that is null is a question about no version.

-- The first migration runs this file before delegated_credential exists.
SET LOCAL check_function_bodies = off;

CREATE OR REPLACE FUNCTION caller_revisions(the_key text)
RETURNS TABLE (key_revision bigint, user_revision bigint, tenant_revision bigint) LANGUAGE sql STABLE AS $$
    SELECT k.revision, u.revision, (
        SELECT t.revision FROM tenant t WHERE t.id = u.tenant_id AND NOT EXISTS (SELECT FROM outdated_revisions(
            ARRAY[the_key, k.user_id, t.id]::text[], ARRAY[k.revision, u.revision, t.revision]::text[]) OFFSET 0))
    FROM (SELECT revision, user_id FROM access_key WHERE id = the_key
          UNION ALL
          SELECT revision, user_id FROM delegated_credential(the_key) WHERE strpos(the_key, ':') > 0) k,
         LATERAL (SELECT revision, tenant_id FROM account_user WHERE id = k.user_id OFFSET 0) u
    OFFSET 0
$$;

CREATE OR REPLACE FUNCTION bucket_revisions(the_name text)
RETURNS TABLE (id uuid, revision bigint, owner_revision bigint) LANGUAGE sql STABLE AS $$
    SELECT b.id, b.revision, (
        SELECT o.revision FROM tenant o WHERE o.id = b.tenant_id AND NOT EXISTS (SELECT FROM outdated_revisions(
            ARRAY[b.id, o.id]::text[], ARRAY[b.revision, o.revision]::text[]) OFFSET 0))
    FROM bucket b WHERE b.name BETWEEN the_name AND the_name AND coalesce(b.name = the_name, false)
    ORDER BY b.name LIMIT 1
$$;

-- Who asks and of which bucket, by the revisions there are now: one row for each element.
CREATE OR REPLACE FUNCTION find_who(asked json) RETURNS TABLE (
    key_revision bigint, user_revision bigint, tenant_revision bigint,
    bucket_id text, bucket_revision bigint, owner_revision bigint
) LANGUAGE sql STABLE AS $$
    SELECT c.key_revision, c.user_revision, c.tenant_revision, b.id::text, b.revision, b.owner_revision
    FROM ROWS FROM (json_to_recordset(asked) AS (a text, b text))
        WITH ORDINALITY AS w (access_key, bucket, place)
    LEFT JOIN LATERAL caller_revisions(w.access_key) c ON true
    LEFT JOIN LATERAL bucket_revisions(w.bucket) b ON true
    ORDER BY w.place
$$;

-- The same and the version, one row for each key, in order; `locations` tells where its bytes are: for each
-- extent the fields of storage_nodes.located.Located, the last being the indexes of shards amiss.
-- An object of very many extents or parts would hold up everybody's questions: of extents the first 65 are
-- told, `parts` is then []. Who needs the rest asks for it elsewhere (find_rest).
-- JSON is concatenated, because json_build_array and jsonb_build_object look up the type of each argument
-- for each row. concat_ws skips NULL, so a nullable column needs its coalesce.
-- The two functions differ in `the_version`, a query of at most one row of `version` for the question q.
CREATE OR REPLACE FUNCTION make_find(the_name text, the_version text) RETURNS void LANGUAGE plpgsql AS $make$
BEGIN
    EXECUTE format($create$
CREATE OR REPLACE FUNCTION %I(asked json) RETURNS TABLE (
    key_revision bigint, user_revision bigint, tenant_revision bigint,
    bucket_id text, bucket_revision bigint, owner_revision bigint,
    id uuid, is_latest boolean, is_marker boolean, is_null boolean, size bigint, etag text,
    last_modified timestamptz, headers text, metadata text, tags text, checksums text, parts text,
    storage_class text, storage_policy text, extra text, locations text
) LANGUAGE sql STABLE AS $$
    SELECT c.key_revision, c.user_revision, c.tenant_revision, b.id::text, b.revision, b.owner_revision,
           v.id, v.is_latest, v.is_marker, v.is_null, v.size, v.etag, v.last_modified,
           v.headers::text, v.metadata::text, v.tags::text, v.checksums::text,
           CASE WHEN pg_column_size(v.parts) > 8000 THEN '[]' ELSE v.parts::text END,
           v.storage_class, v.storage_policy,
           CASE WHEN v.acl IS NULL AND v.owner_id IS NULL AND v.lock_mode IS NULL AND v.tiering IS NULL
                     AND v.lock_hold IS NOT TRUE AND v.replication IS NULL AND v.encryption IS NULL
                     AND v.hold_changed_at IS NULL THEN NULL
           ELSE concat(
               '{"acl":', coalesce(to_json(v.acl), 'null'),
               ',"owner_id":', coalesce(to_json(v.owner_id), 'null'),
               ',"lock_mode":', coalesce(to_json(v.lock_mode), 'null'),
               ',"lock_until":', coalesce(to_json(v.lock_until), 'null'),
               ',"lock_hold":', v.lock_hold::text,
               ',"tiering":', coalesce(v.tiering::text, 'null'),
               ',"replication":', coalesce(to_json(v.replication), 'null'),
               ',"encryption":', coalesce(v.encryption::text, 'null'),
               ',"hold_changed_at":', coalesce(to_json(v.hold_changed_at), 'null'), '}') END,
           CASE WHEN v.size > 0 THEN '[[' || nullif(array_to_string(ARRAY(
               SELECT concat_ws(', ',
                   concat('"', s.id, '", "', s.layout, '", "', s.state, '"'), s.epoch,
                   '[' || array_to_string(s.drives, ',', 'null') || ']', s.size,
                   coalesce(s.cell_size::text, 'null'), to_json(s.storage_policy),
                   e."offset", coalesce(e.record_size::text, 'null'), e.skip, e.length,
                   coalesce('[' || array_to_string(s.confirmed, ',', 'null') || ']', 'null'),
                   coalesce(array_to_json(nullif(ARRAY(
                       SELECT x.index FROM segment_shard x
                       WHERE x.segment_id = s.id AND x.epoch = s.epoch AND x.state <> 'moving'
                   ) || CASE WHEN s.lost_ranges IS NOT NULL THEN '{-1}'::integer[] END, '{}')),
                   'null'), s.stored_size)
               FROM extent e, LATERAL (SELECT * FROM segment WHERE id = e.segment_id OFFSET 0) s
               WHERE same(e.version_id, v.id) ORDER BY e.position LIMIT 65
           ), '],['), '') || ']]' END
    FROM ROWS FROM (json_to_recordset(asked) AS (a text, b text, k json, v json))
        WITH ORDINALITY AS w (access_key, bucket, keys, versions, place)
    LEFT JOIN LATERAL caller_revisions(w.access_key) c ON true
    LEFT JOIN LATERAL bucket_revisions(w.bucket) b ON true
    CROSS JOIN LATERAL ROWS FROM (
        json_array_elements_text(w.keys), json_array_elements_text(w.versions)
    ) WITH ORDINALITY AS q (key, version, place)
    LEFT JOIN LATERAL (%s) v ON true
    ORDER BY w.place, q.place
$$ $create$, the_name, the_version);
END
$make$;

SELECT make_find('find_current', $$
        SELECT * FROM version n WHERE same(n.bucket_id, b.id) AND same(n.key, q.key) ORDER BY n.rank LIMIT 1
$$);
SELECT make_find('find_any', $$
        (SELECT * FROM version n
         WHERE q.version IS NULL AND same(n.bucket_id, b.id) AND same(n.key, q.key) ORDER BY n.rank LIMIT 1)
        UNION ALL
        -- By its id alone, whatever the planner thinks of the key's index: a key may have many versions.
        (SELECT * FROM version n
         WHERE same(n.id, q.version::uuid) AND (n.bucket_id = b.id AND n.key = q.key AND NOT n.is_null) IS TRUE
         OFFSET 0)
        UNION ALL
        SELECT * FROM null_version(b.id, q.key) WHERE q.version = '00000000-0000-0000-0000-000000000000'
$$);
DROP FUNCTION make_find(text, text);

-- A location ends in its segment's stored size only if that is compressed; this drops the -1 of the others.
-- A gateway of an earlier release thus reads those, and fails on a compressed one instead of misreading it.
CREATE OR REPLACE FUNCTION trim_locations(locations text) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT replace(locations, ', -1]', ']')
$$;

-- Where the bytes of one version are now; for a reader whose location went stale.
CREATE OR REPLACE FUNCTION locate(the_version uuid) RETURNS text LANGUAGE sql STABLE AS $$
    SELECT trim_locations(json_agg(json_build_array(
        s.id, s.layout, s.state, s.epoch, s.drives, s.size, s.cell_size, s.storage_policy,
        e."offset", e.record_size, e.skip, e.length, s.confirmed,
        (SELECT array_agg(x.index) FROM segment_shard x
         WHERE x.segment_id = s.id AND x.epoch = s.epoch AND x.state <> 'moving')
            || CASE WHEN s.lost_ranges IS NOT NULL THEN '{-1}'::integer[] END,
        coalesce(s.stored_size, -1)
    ) ORDER BY e.position)::text)
    FROM extent e, LATERAL (SELECT * FROM segment WHERE id = e.segment_id OFFSET 0) s
    WHERE same(e.version_id, the_version)
$$;

-- All of what the look-up cuts short.
CREATE OR REPLACE FUNCTION find_rest(the_version uuid) RETURNS TABLE (parts text, locations text)
LANGUAGE sql STABLE AS $$
    SELECT v.parts::text, locate(v.id) FROM version v WHERE same(v.id, the_version)
$$;
