-- The versions, locks and ACLs that a restore keeps must still reach their replicas, and no other bucket.
-- The rules and the backlog of a shared bucket have been taken as a whole.

CREATE TEMP TABLE usable_link ON COMMIT DROP AS
SELECT id FROM replication_link EXCEPT SELECT id FROM unusable_link;
CREATE TEMP TABLE kept_version ON COMMIT DROP AS
SELECT v.id, coalesce(v.source_id, v.id) AS identity, bool_or(m.op = 'insert') AS is_new,
       bool_or(m.op = 'acl') AS keeps_acl
  FROM merged m JOIN version v ON v.id::text = m.key ->> 0
 WHERE m.tbl = 'version' AND m.op IN ('insert', 'update', 'acl') AND v.bucket_id NOT IN (TABLE shared_bucket)
 GROUP BY v.id;
CREATE TEMP TABLE edited_link ON COMMIT DROP AS
SELECT id, bucket_id, remote_id,
       id::text IN (SELECT key ->> 0 FROM merged WHERE tbl = 'replication_link' AND op = 'insert') AS is_new
  FROM replication_link JOIN usable_link USING (id)
 WHERE bucket_id IN (TABLE edited_rules EXCEPT TABLE shared_bucket);
ANALYZE usable_link, kept_version, edited_link, later.replication_selection, later.replication_transfer;

-- Those of the versions that stay, and those that edited rules have made among the older versions.
CREATE TEMP TABLE taken_selection ON COMMIT DROP AS
SELECT link_id, version_id FROM later.replication_selection
 WHERE version_id IN (SELECT id FROM kept_version WHERE is_new) AND link_id IN (TABLE usable_link)
UNION
SELECT link_id, version_id FROM later.replication_selection t JOIN version v ON v.id = t.version_id
 WHERE t.link_id IN (SELECT id FROM edited_link)
   AND NOT EXISTS (SELECT FROM replication_selection o WHERE (o.link_id, o.version_id) = (t.link_id, t.version_id))
   AND NOT EXISTS (SELECT FROM replication_transfer o
                    WHERE (o.link_id, o.version_id) = (t.link_id, t.version_id) AND o.action NOT IN ('amend', 'delete'));
ANALYZE taken_selection;

-- The rows get new numbers, because both histories may have used one after an earlier restore.
INSERT INTO replication_selection (id, link_id, version_id)
SELECT last.id + row_number() OVER (), link_id, version_id
  FROM taken_selection,
       (SELECT coalesce(max(id), 0) AS id
          FROM (SELECT id FROM replication_selection UNION ALL SELECT id FROM later.replication_selection) used) last
    ON CONFLICT DO NOTHING;

-- A local destination goes back too, so it may lose replicas that it has now. A key's oldest version is sent first.
INSERT INTO replication_transfer (id, link_id, action, key, version_id, size, is_marker, attempts, last_error)
SELECT last.id + row_number() OVER (ORDER BY v.key, v.rank DESC), l.id, 'put', v.key, v.id, v.size, v.is_marker, 0, ''
  FROM (TABLE taken_selection UNION
        SELECT link_id, version_id FROM replication_selection WHERE link_id IN (
            SELECT id FROM replication_link JOIN usable_link USING (id)
             WHERE remote_id IS NULL AND bucket_id IN (TABLE shared_bucket))) s
  JOIN version v ON v.id = s.version_id
  JOIN replication_link l ON l.id = s.link_id AND l.remote_id IS NULL
  JOIN bucket holder ON holder.name = split_part(l.destination, ':', -1),
       (SELECT coalesce(max(id), 0) AS id
          FROM (SELECT id FROM replication_transfer UNION ALL SELECT id FROM later.replication_transfer) used) last
 WHERE v.replication IS DISTINCT FROM 'REPLICA'
   AND EXISTS (SELECT FROM unnest(ARRAY[coalesce(v.source_id, v.id), replica_alias(holder.id, coalesce(v.source_id, v.id))]) id
                 JOIN later.version r USING (id) WHERE r.bucket_id = holder.id)
   AND NOT EXISTS (SELECT FROM later.replication_transfer t
                    WHERE (t.link_id, t.version_id) = (l.id, v.id) AND t.action IN ('put', 'repair'))
   AND NOT EXISTS (SELECT FROM version r WHERE (r.id, r.bucket_id) = (coalesce(v.source_id, v.id), holder.id))
   AND NOT EXISTS (SELECT FROM version r WHERE r.id = replica_alias(holder.id, coalesce(v.source_id, v.id)));

INSERT INTO replication_transfer
SELECT result.*
  FROM (SELECT to_jsonb(t) AS content, row_number() OVER (ORDER BY t.id) AS place
          FROM later.replication_transfer t
         WHERE t.id IN (
               SELECT id FROM later.replication_transfer JOIN taken_selection USING (link_id, version_id)
                WHERE action NOT IN ('amend', 'delete')
               UNION
               SELECT t.id FROM later.replication_transfer t JOIN kept_version k ON k.id = t.version_id
                WHERE (t.action = 'amend' OR k.is_new AND t.action <> 'delete') AND t.link_id IN (TABLE usable_link)
               UNION
               -- At a plain server, an older version that arrived late hides a newer one until that is sent again.
               SELECT t.id FROM later.replication_transfer t JOIN edited_link l ON l.id = t.link_id
                WHERE t.action = 'reorder' AND t.version_id IN (SELECT id FROM version) AND NOT EXISTS (
                      SELECT FROM replication_transfer o
                       WHERE (o.link_id, o.version_id, o.action) = (t.link_id, t.version_id, t.action))
               UNION
               -- A link from after the target has no older backlog, but may have taken over waiting deletes. A local
               -- destination gets none, because what it holds after the restore is to stay.
               SELECT t.id FROM later.replication_transfer t JOIN edited_link l ON l.id = t.link_id AND l.is_new
                WHERE t.action = 'delete' AND l.remote_id IS NOT NULL AND NOT EXISTS (
                      SELECT FROM version v
                       WHERE (v.bucket_id, v.key, coalesce(v.source_id, v.id)) = (l.bucket_id, t.key, t.version_id)))
       ) queued,
       (SELECT coalesce(max(id), 0) AS id
          FROM (SELECT id FROM replication_transfer UNION ALL SELECT id FROM later.replication_transfer) used) last,
       jsonb_populate_record(NULL::replication_transfer, content || jsonb_build_object('id', last.id + place)) result;

-- A destination takes an ACL only if it is newer than its own. A version that was deleted since has no later row.
UPDATE version v SET amended_at = coalesce(t.amended_at, queued.since)
  FROM kept_version k LEFT JOIN later.version t USING (id)
  JOIN (SELECT version_id AS id, max(since) AS since FROM replication_transfer GROUP BY 1) queued USING (id)
 WHERE k.id = v.id AND k.keeps_acl;

UPDATE version v SET replication = replication_status(v) WHERE id IN (SELECT version_id FROM taken_selection);

-- Nothing is pending for a destination that is gone.
UPDATE version v SET replication = replication_status(v) FROM kept_version k
 WHERE k.id = v.id AND k.is_new AND v.replication IN ('PENDING', 'FAILED')
   AND NOT EXISTS (SELECT FROM replication_transfer t WHERE t.version_id = v.id);
