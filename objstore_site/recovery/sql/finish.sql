-- What follows from the rows that were merged.

INSERT INTO database_history AS known
SELECT (jsonb_populate_record(t, '{"number": 0, "is_current": false}')).* FROM later.database_history t
    ON CONFLICT (id) DO UPDATE SET position = greatest(known.position, excluded.position),
       -- These are empty if only a drive's mark had named the history.
       server = coalesce(nullif(known.server, ''), excluded.server),
       inherited = coalesce(known.inherited, excluded.inherited);

-- One history may have finished a rewrap that never saw the objects of the other.
UPDATE kms_key k SET rewrapped_version = used.oldest
  FROM (SELECT encryption ->> 'key' AS name, min((encryption ->> 'key_version')::integer) AS oldest
          FROM version WHERE encryption ? 'key' GROUP BY 1) used
 WHERE k.name = used.name AND used.oldest < k.rewrapped_version;
SELECT owe('rewrap', name) FROM kms_key WHERE rewrapped_version < jsonb_array_length(versions) ORDER BY name;

CREATE TEMP TABLE replaced_segment ON COMMIT DROP AS
SELECT (key ->> 0)::uuid AS id, (content ->> 'epoch')::integer AS epoch FROM merged WHERE tbl = 'segment';
DELETE FROM segment_shard WHERE segment_id IN (SELECT id FROM replaced_segment);
DELETE FROM retired_layout WHERE (segment_id, epoch) IN (SELECT id, epoch FROM replaced_segment);

UPDATE remote_copy SET state = 'live', changed = now() WHERE state <> 'live' AND id IN (SELECT id FROM needed_copy);
UPDATE remote_copy r SET state = 'released', changed = now()
 WHERE state = 'live' AND NOT EXISTS (SELECT FROM needed_copy n WHERE n.id = r.id);
-- Each history may have renamed an archived version.
UPDATE remote_copy r SET shared_by = held.ids
  FROM (SELECT (tiering ->> 'copy')::uuid AS id, jsonb_agg(id) AS ids FROM version WHERE tiering ? 'copy' GROUP BY 1) held
 WHERE r.id = held.id AND held.ids <> coalesce(r.shared_by, jsonb_build_array(r.version_id));
SELECT refresh_remote_copy(id) FROM remote_copy WHERE shared_by IS NOT NULL;
SELECT refresh_remote_copy((tiering ->> 'copy')::uuid) FROM incoming WHERE tiering ? 'copy';

-- These have no foreign keys.
CREATE TEMP TABLE homeless_upload ON COMMIT DROP AS
SELECT id FROM upload u WHERE NOT EXISTS (SELECT FROM bucket b WHERE b.id = u.bucket_id);
DELETE FROM extent USING part WHERE part.id = part_id AND upload_id IN (SELECT id FROM homeless_upload);
DELETE FROM part WHERE upload_id IN (SELECT id FROM homeless_upload);
DELETE FROM upload WHERE id IN (SELECT id FROM homeless_upload);
DELETE FROM iam_service_account s WHERE NOT EXISTS (SELECT FROM access_key k WHERE k.id = s.key_id);
DELETE FROM temp_url_key t
 WHERE t.access_key_id IS NOT NULL AND NOT EXISTS (SELECT FROM access_key k WHERE k.id = t.access_key_id)
    OR t.bucket_id IS NOT NULL AND NOT EXISTS (SELECT FROM bucket b WHERE b.id = t.bucket_id);

-- A missed delete stays only for the version that it meant, whose key and rank may have changed.
DELETE FROM missed_delete m WHERE NOT EXISTS (SELECT FROM meant_version JOIN version USING (id) WHERE delete_id = m.id);
UPDATE missed_delete m
   SET key = v.key, version_id = CASE WHEN NOT v.is_null THEN v.id END, seq = 1 - v.rank, created = greatest(created, v.last_modified)
  FROM meant_version JOIN version v USING (id) WHERE delete_id = m.id;

DELETE FROM usage_delta;
DELETE FROM quota_bound;
DELETE FROM usage;
INSERT INTO usage (bucket_id, bytes, objects, versions)
SELECT bucket_id, sum(size), count(*) FILTER (WHERE is_latest AND NOT is_marker), count(*)
  FROM version GROUP BY bucket_id;
SELECT ledger_recount(), reset_digests();
