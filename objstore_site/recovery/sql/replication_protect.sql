-- The versions, locks and ACLs that a restore keeps must still reach their replicas, and no other bucket.
-- The rules and the backlog of a shared bucket have been taken as a whole.

-- The journal's links that no longer lead where they did. A remote goes back together with access, and a local
-- destination is found by its name.
CREATE TEMP TABLE unusable_link ON COMMIT DROP AS
SELECT id FROM later.replication_link l
 WHERE CASE WHEN remote_id IS NOT NULL
            THEN NOT EXISTS (SELECT FROM later.remote JOIN remote USING (id, endpoint) WHERE id = l.remote_id)
            ELSE NOT EXISTS (SELECT FROM later.bucket JOIN bucket USING (id, name)
                              WHERE name = split_part(l.destination, ':', -1)) END;

CREATE TEMP TABLE removed_link ON COMMIT DROP AS
SELECT l.id, l.bucket_id, l.destination
  FROM replication_link l
  LEFT JOIN bucket holder ON l.remote_id IS NULL AND holder.name = split_part(l.destination, ':', -1)
 WHERE l.bucket_id NOT IN (TABLE shared_bucket) AND CASE
       -- A link from after the target must lead where it did.
       WHEN l.id::text IN (SELECT key ->> 0 FROM merged WHERE tbl = 'replication_link' AND op = 'insert')
       THEN l.id IN (TABLE unusable_link)
       -- An older one goes if the name of its destination has changed hands since.
       WHEN l.remote_id IS NULL
       THEN holder.id::text IN (SELECT key ->> 0 FROM merged WHERE tbl = 'bucket' AND op = 'insert')
         OR l.id IN (SELECT id FROM later.replication_link)
            AND EXISTS (SELECT FROM later.bucket t WHERE t.name = holder.name AND t.id <> holder.id)
       -- It follows a remote to a new server only with the rules that it has now.
       ELSE EXISTS (SELECT FROM remote r JOIN remote_at_target o USING (id)
                     WHERE id = l.remote_id AND r.endpoint <> o.endpoint)
        AND NOT EXISTS (SELECT FROM bucket_document JOIN later.bucket_document USING (bucket_id, kind, body)
                         WHERE bucket_id = l.bucket_id AND kind = 'replication'
                           AND bucket_id IN (SELECT id FROM later.bucket)) END;
DELETE FROM replication_link WHERE id IN (SELECT id FROM removed_link);
DELETE FROM merged WHERE tbl = 'replication_link' AND key ->> 0 IN (SELECT id::text FROM removed_link);
-- A deleted bucket comes back without its links, unless access goes back, and its rules would then do nothing.
INSERT INTO removed_link
SELECT NULL, d.bucket_id, rule ->> 'destination'
  FROM bucket_document d, jsonb_array_elements(CASE WHEN d.kind = 'replication' THEN d.body::jsonb -> 'rules' END) rule
 WHERE d.kind = 'replication' AND d.bucket_id NOT IN (SELECT id FROM later.bucket UNION TABLE shared_bucket)
   AND NOT EXISTS (SELECT FROM replication_link l WHERE (l.bucket_id, l.destination) = (d.bucket_id, rule ->> 'destination'));

CREATE TEMP TABLE usable_link ON COMMIT DROP AS
SELECT id FROM replication_link EXCEPT SELECT id FROM unusable_link;
CREATE TEMP TABLE kept_version ON COMMIT DROP AS
SELECT v.id, coalesce(v.source_id, v.id) AS identity, bool_or(m.op = 'insert') AS is_new,
       bool_or(m.op = 'acl') AS keeps_acl
  FROM merged m JOIN version v ON v.id::text = m.key ->> 0
 WHERE m.tbl = 'version' AND m.op IN ('insert', 'update', 'acl') AND v.bucket_id NOT IN (TABLE shared_bucket)
 GROUP BY v.id;
ANALYZE usable_link, kept_version;

-- The rows get new numbers, because both histories may have used one after an earlier restore.
INSERT INTO replication_selection (id, link_id, version_id)
SELECT last.id + row_number() OVER (), link_id, version_id
  FROM later.replication_selection,
       (SELECT coalesce(max(id), 0) AS id
          FROM (SELECT id FROM replication_selection UNION ALL SELECT id FROM later.replication_selection) used) last
 WHERE version_id IN (SELECT id FROM kept_version WHERE is_new) AND link_id IN (TABLE usable_link)
    ON CONFLICT DO NOTHING;

INSERT INTO replication_transfer
SELECT result.*
  FROM (SELECT to_jsonb(t) AS content, row_number() OVER (ORDER BY t.id) AS place
          FROM later.replication_transfer t JOIN kept_version k ON k.id = t.version_id
         WHERE (t.action = 'amend' OR k.is_new AND t.action <> 'delete') AND t.link_id IN (TABLE usable_link)) queued,
       (SELECT coalesce(max(id), 0) AS id
          FROM (SELECT id FROM replication_transfer UNION ALL SELECT id FROM later.replication_transfer) used) last,
       jsonb_populate_record(NULL::replication_transfer, content || jsonb_build_object('id', last.id + place)) result;

-- A destination takes an ACL only if it is newer than its own. A version that was deleted since has no later row.
UPDATE version v SET amended_at = coalesce(t.amended_at, queued.since)
  FROM kept_version k LEFT JOIN later.version t USING (id)
  JOIN (SELECT version_id AS id, max(since) AS since FROM replication_transfer GROUP BY 1) queued USING (id)
 WHERE k.id = v.id AND k.keeps_acl;

-- Nothing is pending for a destination that is gone.
UPDATE version v SET replication = replication_status(v) FROM kept_version k
 WHERE k.id = v.id AND k.is_new AND v.replication IN ('PENDING', 'FAILED')
   AND NOT EXISTS (SELECT FROM replication_transfer t WHERE t.version_id = v.id);
