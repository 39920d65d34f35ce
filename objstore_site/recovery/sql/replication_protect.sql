-- The versions, locks and ACLs that a restore keeps must still reach their replicas.

-- The backlog of a shared bucket has been taken as a whole.
CREATE TEMP TABLE kept_version ON COMMIT DROP AS
SELECT v.id, coalesce(v.source_id, v.id) AS identity, bool_or(m.op = 'insert') AS is_new,
       bool_or(m.op = 'acl') AS keeps_acl
  FROM merged m JOIN version v ON v.id::text = m.key ->> 0
 WHERE m.tbl = 'version' AND m.op IN ('insert', 'update', 'acl') AND v.bucket_id NOT IN (TABLE shared_bucket)
 GROUP BY v.id;
ANALYZE kept_version;

-- The rows get new numbers, because both histories may have used one after an earlier restore.
INSERT INTO replication_selection (id, link_id, version_id)
SELECT (SELECT coalesce(max(id), 0) FROM (SELECT id FROM replication_selection
                                          UNION ALL SELECT id FROM later.replication_selection) used)
       + row_number() OVER (), link_id, version_id
  FROM later.replication_selection
 WHERE version_id IN (SELECT id FROM kept_version WHERE is_new) AND link_id IN (SELECT id FROM replication_link)
    ON CONFLICT DO NOTHING;

INSERT INTO replication_transfer
SELECT result.*
  FROM (SELECT to_jsonb(t) AS content, row_number() OVER (ORDER BY t.id) AS place
          FROM later.replication_transfer t JOIN kept_version k ON k.id = t.version_id
         WHERE (t.action = 'amend' OR k.is_new AND t.action <> 'delete')
           AND t.link_id IN (SELECT id FROM replication_link)) queued,
       (SELECT coalesce(max(id), 0) AS id
          FROM (SELECT id FROM replication_transfer UNION ALL SELECT id FROM later.replication_transfer) used) last,
       jsonb_populate_record(NULL::replication_transfer, content || jsonb_build_object('id', last.id + place)) result;

-- A destination takes an ACL only if it is newer than its own.
UPDATE version v SET amended_at = t.amended_at FROM kept_version k JOIN later.version t USING (id)
 WHERE k.id = v.id AND k.keeps_acl AND EXISTS (SELECT FROM replication_transfer WHERE version_id = v.id);

-- A destination that was added after the target is gone, and nothing is pending for it.
UPDATE version v SET replication = replication_status(v) FROM kept_version k
 WHERE k.id = v.id AND k.is_new AND v.replication IN ('PENDING', 'FAILED');
