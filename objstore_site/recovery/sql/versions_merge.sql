-- The journal decides about every version that this database has not changed by itself.

CREATE TEMP TABLE own_version ON COMMIT DROP AS
SELECT (key ->> 0)::uuid AS id, bool_or(op = 'insert') AS is_created,
       array_remove(array_agg(DISTINCT name), NULL) AS columns
  FROM touched LEFT JOIN unnest(columns) name ON true
 WHERE tbl = 'version' GROUP BY 1;
CREATE TEMP TABLE own_null ON COMMIT DROP AS
SELECT DISTINCT bucket_id, key FROM own_change
 WHERE kind IN ('put', 'complete', 'marker') AND (body -> 'is_null')::boolean;
-- Data that this database has compacted stays where it put it.
CREATE TEMP TABLE own_location ON COMMIT DROP AS
SELECT id FROM own_version WHERE columns && '{extents,tiering}'
UNION
SELECT e.version_id FROM touched JOIN extent e ON e.segment_id = (key ->> 0)::uuid
 WHERE tbl = 'segment' AND op = 'insert';
CREATE TEMP TABLE moved_there ON COMMIT DROP AS
SELECT DISTINCT version_id AS id
  FROM extent ours FULL JOIN later.extent theirs USING (version_id, position, segment_id, "offset")
 WHERE version_id IS NOT NULL AND (ours.id IS NULL OR theirs.id IS NULL);
ANALYZE own_version, own_null, own_location, moved_there;

-- Deleted there. A lock that was set here wins.
INSERT INTO outgoing
SELECT v.id FROM version v LEFT JOIN own_version own USING (id)
 WHERE NOT EXISTS (SELECT FROM later.version t WHERE t.id = v.id) AND own.is_created IS NOT TRUE
   AND (own.columns && '{lock_until,lock_hold}' AND later.is_locked(v.lock_hold, v.lock_until)) IS NOT TRUE;

-- Written there, unless it was deleted or overwritten here. A lock wins over both.
INSERT INTO incoming
SELECT t.*, true, true FROM later.version t
 WHERE NOT EXISTS (SELECT FROM version v WHERE v.id = t.id)
   AND (later.is_locked(t.lock_hold, t.lock_until)
        OR NOT EXISTS (SELECT FROM own_version own WHERE own.id = t.id)
           AND NOT (t.is_null AND EXISTS (SELECT FROM own_null n WHERE (n.bucket_id, n.key) = (t.bucket_id, t.key))));

-- The legal holds that this database has seen and then changed. The time only identifies them.
CREATE TEMP TABLE replaced_hold ON COMMIT DROP AS
SELECT (body ->> 'id')::uuid AS id, (former ->> 'hold_changed_at')::timestamptz AS changed_at
  FROM own_change WHERE kind = 'amend' AND former ? 'hold_changed_at';

-- The versions whose retention in the journal is one that this database has had too.
CREATE TEMP TABLE seen_retention ON COMMIT DROP AS
SELECT DISTINCT t.id FROM later.version t JOIN own_version USING (id) JOIN change c ON c.body ->> 'id' = t.id::text
 WHERE c.kind IN ('put', 'complete', 'amend') AND t.lock_mode = 'GOVERNANCE'
   AND (coalesce(c.body -> 'set', c.body) ->> 'lock_until')::timestamptz = t.lock_until;

-- In both. The columns that were changed here stay, and the stronger lock wins.
INSERT INTO incoming
SELECT result.*, place.id IS NULL, false
  FROM version v JOIN later.version t USING (id) LEFT JOIN own_version own USING (id)
  LEFT JOIN own_location place USING (id) LEFT JOIN moved_there USING (id) LEFT JOIN seen_retention seen USING (id),
  LATERAL (SELECT to_jsonb(v) AS ours, to_jsonb(t) AS theirs) sides,
  jsonb_populate_record(NULL::version, theirs || coalesce((
      SELECT jsonb_object_agg(key, value) FROM jsonb_each(ours) AS one (key, value)
       WHERE CASE
           WHEN one.key IN ('storage_class', 'storage_policy', 'tiering') THEN place.id IS NOT NULL
           -- Each copy of a replica has its own data key.
           WHEN one.key IN ('encryption', 'parts') AND v.encryption -> 'id' IS DISTINCT FROM t.encryption -> 'id'
               THEN place.id IS NOT NULL
           ELSE one.key = ANY (own.columns) OR one.key = 'is_null' AND NOT v.is_null END), '{}')
      || CASE WHEN 'lock_until' = ANY (own.columns) AND seen.id IS NULL THEN merged_retention(ours, theirs, (SELECT trusted_time(now())))
              WHEN 'lock_until' = ANY (own.columns) THEN successive_retention(theirs, ours, (SELECT trusted_time(now())))
              WHEN 'lock_hold' = ANY (own.columns) THEN successive_retention(ours, theirs, (SELECT trusted_time(now())))
              ELSE '{}' END
      || CASE WHEN t.lock_hold AND NOT v.lock_hold AND NOT EXISTS (
                  SELECT FROM replaced_hold h WHERE h.id = t.id AND h.changed_at IS NOT DISTINCT FROM t.hold_changed_at)
              -- Replication goes by the later change, so the hold must also be that.
              THEN jsonb_build_object('lock_hold', true, 'hold_changed_at', greatest(
                  t.hold_changed_at, CASE WHEN 'lock_hold' = ANY (own.columns) THEN v.hold_changed_at + '1 microsecond' END))
              ELSE '{}' END) result
 WHERE own.id IS NOT NULL OR v::text <> t::text OR moved_there.id IS NOT NULL;

-- What was written here is newer than everything of the other history.
UPDATE version v SET rank = v.rank - (SELECT last_value FROM later.version_seq)
  FROM own_version own
 WHERE own.id = v.id AND own.is_created AND NOT EXISTS (SELECT FROM later.version t WHERE t.id = v.id)
   AND EXISTS (SELECT FROM incoming i WHERE (i.bucket_id, i.key) = (v.bucket_id, v.key)
                  AND NOT EXISTS (SELECT FROM version same WHERE (same.id, same.rank) = (i.id, i.rank)));

CREATE TEMP TABLE replaced_upload ON COMMIT DROP AS
SELECT id FROM (SELECT id FROM upload UNION SELECT id FROM later.upload) one
 WHERE NOT EXISTS (SELECT FROM touched WHERE tbl = 'upload' AND key = jsonb_build_array(one.id));
INSERT INTO merged
SELECT 'upload', jsonb_build_array(id), 'update', NULL FROM replaced_upload WHERE id IN (
    SELECT id FROM upload o FULL JOIN later.upload t USING (id) WHERE o.state IS DISTINCT FROM t.state
    UNION
    SELECT coalesce(o.upload_id, t.upload_id) FROM part o FULL JOIN later.part t USING (id)
     WHERE o.id IS NULL OR t.id IS NULL);
DELETE FROM extent USING part WHERE part.id = part_id AND upload_id IN (SELECT id FROM replaced_upload);
DELETE FROM part WHERE upload_id IN (SELECT id FROM replaced_upload);
DELETE FROM upload WHERE id IN (SELECT id FROM replaced_upload);
INSERT INTO upload SELECT * FROM later.upload WHERE id IN (SELECT id FROM replaced_upload);
-- An upload that both histories continued also gets the parts whose numbers it lacks.
WITH added AS (
    INSERT INTO part SELECT * FROM later.part
     WHERE upload_id IN (SELECT id FROM replaced_upload UNION SELECT id FROM upload WHERE state = 'open')
        ON CONFLICT DO NOTHING RETURNING id
)
INSERT INTO extent (part_id, position, segment_id, "offset", record_size, skip, length)
SELECT part_id, position, segment_id, "offset", record_size, skip, length
  FROM later.extent JOIN added ON added.id = part_id;

-- The other history may have finished them, and they start again by themselves.
SELECT drop_transfer(id) FROM tier_transfer;
