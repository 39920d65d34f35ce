-- What find_current answers, for a single key; no row if there is no such bucket. Setting up a statement costs
-- more than one row does, so this one has fewer plan nodes and expressions. lookup.sql explains the columns.
CREATE OR REPLACE FUNCTION find_one(the_credential text, the_bucket text, the_key text) RETURNS TABLE (
    key_revision bigint, user_revision bigint, tenant_revision bigint,
    bucket_id text, bucket_revision bigint, owner_revision bigint,
    id uuid, is_latest boolean, is_marker boolean, is_null boolean, size bigint, etag text,
    last_modified timestamptz, headers text, metadata text, tags text, checksums text, parts text,
    storage_class text, storage_policy text, extra text, locations text
) LANGUAGE sql STABLE AS $$
    SELECT c.key_revision, c.user_revision, c.tenant_revision, b.id::text, b.revision, b.owner_revision, v.*
    FROM bucket_revisions(the_bucket) b
    LEFT JOIN caller_revisions(the_credential) c ON true
    LEFT JOIN LATERAL current_version(b.id, the_key) v ON true
$$;

-- The version's columns alone; no row if there is none.
CREATE OR REPLACE FUNCTION current_version(the_bucket uuid, the_key text) RETURNS TABLE (
    id uuid, is_latest boolean, is_marker boolean, is_null boolean, size bigint, etag text,
    last_modified timestamptz, headers text, metadata text, tags text, checksums text, parts text,
    storage_class text, storage_policy text, extra text, locations text
) LANGUAGE sql STABLE AS $$
    SELECT v.id, v.is_latest, v.is_marker, v.is_null, v.size, v.etag, v.last_modified,
           v.headers::text, v.metadata::text, v.tags::text, v.checksums::text,
           CASE WHEN pg_column_size(v.parts) > 8000 THEN '[]' ELSE v.parts::text END,
           v.storage_class, v.storage_policy,
           CASE WHEN v.lock_hold OR num_nonnulls(
               v.acl, v.owner_id, v.lock_mode, v.tiering, v.replication, v.encryption, v.hold_changed_at) > 0
           THEN version_extra(v) END,
           nullif(trim_locations(array_to_json(ARRAY(
               SELECT (SELECT json_build_array(
                   s.id, s.layout, s.state, s.epoch, s.drives, s.size, s.cell_size, s.storage_policy,
                   e."offset", e.record_size, e.skip, e.length, s.confirmed, nullif(ARRAY(
                       SELECT x.index FROM segment_shard x
                       WHERE x.segment_id = s.id AND x.epoch = s.epoch AND x.state <> 'moving')
                       || CASE WHEN s.lost_ranges IS NOT NULL THEN '{-1}'::integer[] END, '{}'),
                   coalesce(s.stored_size, -1))
                   FROM segment s WHERE s.id = e.segment_id)
               FROM extent e WHERE same(e.version_id, v.id) ORDER BY e.position LIMIT 65
           ))::text), '[]')
    FROM version v WHERE same(v.bucket_id, the_bucket) AND same(v.key, the_key) ORDER BY v.rank LIMIT 1
$$;

-- PL/pgSQL, so that it is set up only for the versions that need it.
CREATE OR REPLACE FUNCTION version_extra(v version) RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (SELECT row_to_json(r)::text FROM (
        SELECT v.acl, v.owner_id, v.lock_mode, v.lock_until, v.lock_hold, v.tiering, v.replication,
               v.encryption, v.hold_changed_at) r);
END
$$;
