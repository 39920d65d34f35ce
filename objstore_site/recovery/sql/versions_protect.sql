-- A restore to an earlier time keeps later locks, and the locked versions that were written since.

INSERT INTO incoming
SELECT t.*, true, true FROM later.version t
 WHERE later.is_locked(t.lock_hold, t.lock_until) AND NOT EXISTS (SELECT FROM version v WHERE v.id = t.id);

INSERT INTO incoming
SELECT result.*, false, false
  FROM version v JOIN later.version t USING (id),
  jsonb_populate_record(NULL::version, to_jsonb(v) || successive_retention(to_jsonb(v), to_jsonb(t), (SELECT trusted_time(now())))
      || CASE WHEN t.lock_hold THEN jsonb_build_object('lock_hold', true, 'hold_changed_at', t.hold_changed_at)
              ELSE '{}' END) result
 WHERE later.is_locked(t.lock_hold, t.lock_until)
   AND (result.lock_mode, result.lock_until, result.lock_hold) IS DISTINCT FROM (v.lock_mode, v.lock_until, v.lock_hold);

-- A conversion deletes MinIO's files, so their versions keep the data that they have now.
CREATE TEMP TABLE converted ON COMMIT DROP AS
SELECT id, id AS holder, t.storage_class, t.storage_policy, t.tiering FROM version v JOIN later.version t USING (id)
 WHERE v.tiering ? 'source' AND (t.tiering ? 'source') IS NOT TRUE;
-- One that was renamed since has its data under another id.
INSERT INTO converted
SELECT DISTINCT ON (v.id) v.id, t.id, v.storage_class, t.storage_policy, NULL::jsonb
  FROM version v JOIN later.version t USING (bucket_id, size, etag)
 WHERE v.tiering ? 'source' AND t.tiering IS NULL AND t.encryption -> 'id' IS NOT DISTINCT FROM v.encryption -> 'id'
   AND EXISTS (SELECT FROM later.minio_volume WHERE state IN ('converting', 'converted'))
   AND NOT EXISTS (SELECT FROM later.version same WHERE same.id = v.id);
INSERT INTO later.extent (id, version_id, position, segment_id, "offset", record_size, skip, length)
SELECT -row_number() OVER (), c.id, position, segment_id, "offset", record_size, skip, length
  FROM converted c JOIN later.extent e ON e.version_id = c.holder WHERE c.holder <> c.id;
INSERT INTO incoming
SELECT v.*, true, false FROM version v JOIN converted USING (id) WHERE NOT EXISTS (SELECT FROM incoming i WHERE i.id = v.id);
UPDATE incoming i SET (storage_class, storage_policy, tiering, takes_extents) = (c.storage_class, c.storage_policy, c.tiering, true)
  FROM converted c WHERE c.id = i.id;
