ANALYZE incoming, outgoing;
-- A key has one null version. The newest stays so; an older one that is locked gets an id of its own.
CREATE TEMP TABLE outranked ON COMMIT DROP AS
SELECT id, is_locked FROM (
    SELECT id, later.is_locked(lock_hold, lock_until) AS is_locked,
           row_number() OVER (PARTITION BY bucket_id, key ORDER BY rank) AS place
      FROM (SELECT id, bucket_id, key, rank, lock_hold, lock_until FROM incoming WHERE is_null
            UNION ALL
            SELECT id, bucket_id, key, rank, lock_hold, lock_until FROM version v
             WHERE is_null AND (bucket_id, key) IN (SELECT bucket_id, key FROM incoming WHERE is_null)
               AND NOT EXISTS (SELECT FROM incoming i WHERE i.id = v.id)
               AND NOT EXISTS (SELECT FROM outgoing o WHERE o.id = v.id)) nulls) ranked
 WHERE place > 1;
UPDATE version SET is_null = false WHERE id IN (SELECT id FROM outranked WHERE is_locked);
UPDATE incoming SET is_null = false WHERE id IN (SELECT id FROM outranked WHERE is_locked);
DELETE FROM incoming WHERE id IN (SELECT id FROM outranked WHERE NOT is_locked);
INSERT INTO outgoing SELECT id FROM outranked JOIN version USING (id) WHERE NOT is_locked;

CREATE TEMP TABLE changed_key ON COMMIT DROP AS
SELECT bucket_id, key FROM incoming UNION SELECT bucket_id, key FROM version JOIN outgoing USING (id);
INSERT INTO merged
SELECT 'version', jsonb_build_array(id), CASE WHEN is_new THEN 'insert' ELSE 'update' END,
       jsonb_build_object('bucket_id', bucket_id, 'key', key, 'is_null', is_null, 'columns', ARRAY(
           SELECT one.key FROM version v, jsonb_each(to_jsonb(v)) one
            WHERE v.id = i.id AND one.value <> to_jsonb(i) -> one.key
              AND one.key NOT IN ('is_latest', 'superseded_at')))
  FROM incoming i
UNION ALL
SELECT 'version', jsonb_build_array(id), 'delete', NULL FROM outgoing;

DELETE FROM extent WHERE version_id IN (SELECT id FROM outgoing UNION SELECT id FROM incoming WHERE takes_extents);
DELETE FROM object_access WHERE version_id IN (SELECT id FROM outgoing);
DELETE FROM version WHERE id IN (SELECT id FROM outgoing UNION SELECT id FROM incoming);
UPDATE version v SET is_latest = false FROM changed_key k
 WHERE (v.bucket_id, v.key) = (k.bucket_id, k.key) AND is_latest;
INSERT INTO version
SELECT result.* FROM incoming i, jsonb_populate_record(NULL::version, to_jsonb(i) || '{"is_latest": false}') result;
INSERT INTO extent (version_id, position, segment_id, "offset", record_size, skip, length)
SELECT version_id, position, segment_id, "offset", record_size, skip, length
  FROM later.extent JOIN incoming i ON i.id = version_id WHERE takes_extents;
UPDATE version v SET is_latest = newer IS NULL,
       superseded_at = CASE WHEN newer IS NOT NULL THEN coalesce(superseded_at, newer) END
  FROM (SELECT id, lag(last_modified) OVER (PARTITION BY bucket_id, key ORDER BY rank) AS newer
          FROM version JOIN changed_key USING (bucket_id, key)) ordered
 WHERE v.id = ordered.id;

-- How far the versions and parts reach into each segment.
CREATE TEMP TABLE reach ON COMMIT DROP AS
SELECT segment_id AS id, max("offset" + coalesce(segment_record_length(record_size), length)) AS size
  FROM extent GROUP BY 1;
ALTER TABLE reach ADD PRIMARY KEY (id);
CREATE TEMP TABLE needed_copy ON COMMIT DROP AS
SELECT (tiering ->> 'copy')::uuid AS id FROM version WHERE tiering ? 'copy';
