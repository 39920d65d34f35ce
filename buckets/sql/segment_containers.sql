-- Swift clients put the segments of the large objects of NAME into NAME_segments or NAME+segments. Neither is a
-- valid bucket name, so such a bucket always has a container_name, and STRICT spares all others the call.

CREATE OR REPLACE FUNCTION manifest_bucket(the_tenant uuid, container text) RETURNS uuid
LANGUAGE plpgsql STABLE STRICT AS $$
DECLARE
    stem text := left(container, -9);
BEGIN
    IF right(container, 9) NOT IN ('_segments', '+segments') THEN
        RETURN NULL;
    END IF;
    RETURN coalesce(
        (SELECT id FROM bucket WHERE tenant_id = the_tenant AND container_name = stem),
        (SELECT id FROM bucket WHERE tenant_id = the_tenant AND name = stem AND container_name IS NULL));
END
$$;

-- The segment containers of a bucket.
CREATE OR REPLACE FUNCTION segment_buckets(the_bucket uuid) RETURNS SETOF bucket LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT s.* FROM bucket b JOIN bucket s ON s.tenant_id = b.tenant_id AND s.container_name IN (
        coalesce(b.container_name, b.name) || '_segments', coalesce(b.container_name, b.name) || '+segments')
    WHERE b.id = the_bucket;
END
$$;

-- For buckets/manifest_bucket.py. NULL unless this is a segment container.
CREATE OR REPLACE FUNCTION describe_manifest_bucket(the_tenant uuid, container text) RETURNS json
LANGUAGE plpgsql STABLE STRICT AS $$
DECLARE
    the_id uuid := manifest_bucket(the_tenant, container);
BEGIN
    RETURN (
        SELECT json_build_object(
            'id', b.id, 'name', b.name, 'has_own_quota', coalesce(b.quota_bytes, b.quota_objects) IS NOT NULL,
            'documents', (SELECT json_object_agg(d.kind, d.body) FROM bucket_document d WHERE d.bucket_id = b.id
                             AND d.kind IN ('audit', 'encryption', 'mfa_delete', 'policy', 'public_access', 'tagging')))
        FROM bucket b WHERE b.id = the_id);
END
$$;

-- The trigger of a bucket that comes, goes or changes. Its segment containers get new revisions, so that their
-- next requests see the change.
CREATE OR REPLACE FUNCTION revise_segment_buckets() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    it bucket := CASE WHEN TG_OP = 'DELETE' THEN OLD ELSE NEW END;
    container text := coalesce(it.container_name, it.name);
BEGIN
    UPDATE bucket SET name = name
    WHERE tenant_id = it.tenant_id AND container_name IN (container || '_segments', container || '+segments');
    RETURN NULL;
END
$$;
