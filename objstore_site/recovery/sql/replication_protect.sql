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
-- What the rules that were edited since have selected among the older versions.
CREATE TEMP TABLE later_selection ON COMMIT DROP AS
SELECT t.link_id, t.version_id, coalesce(v.source_id, v.id) AS identity
  FROM later.replication_selection t JOIN version v ON v.id = t.version_id
 WHERE t.link_id IN (SELECT id FROM replication_link JOIN usable_link USING (id)
                      WHERE bucket_id IN (TABLE edited_rules EXCEPT TABLE shared_bucket))
   AND NOT EXISTS (SELECT FROM replication_selection o WHERE (o.link_id, o.version_id) = (t.link_id, t.version_id))
   AND NOT EXISTS (SELECT FROM replication_transfer o WHERE (o.link_id, o.version_id) = (t.link_id, t.version_id));
ANALYZE usable_link, kept_version, later_selection;

-- The rows get new numbers, because both histories may have used one after an earlier restore.
INSERT INTO replication_selection (id, link_id, version_id)
SELECT last.id + row_number() OVER (), link_id, version_id
  FROM (SELECT link_id, version_id FROM later.replication_selection
         WHERE version_id IN (SELECT id FROM kept_version WHERE is_new) AND link_id IN (TABLE usable_link)
         UNION SELECT link_id, version_id FROM later_selection) selected,
       (SELECT coalesce(max(id), 0) AS id
          FROM (SELECT id FROM replication_selection UNION ALL SELECT id FROM later.replication_selection) used) last
    ON CONFLICT DO NOTHING;

INSERT INTO replication_transfer
SELECT result.*
  FROM (SELECT to_jsonb(t) AS content, row_number() OVER (ORDER BY t.id) AS place
          FROM later.replication_transfer t LEFT JOIN kept_version k ON k.id = t.version_id
          LEFT JOIN later_selection s USING (link_id, version_id)
         WHERE CASE t.action WHEN 'delete' THEN false WHEN 'amend' THEN k.id IS NOT NULL
                             ELSE k.is_new OR s.link_id IS NOT NULL END
           AND t.link_id IN (TABLE usable_link)) queued,
       (SELECT coalesce(max(id), 0) AS id
          FROM (SELECT id FROM replication_transfer UNION ALL SELECT id FROM later.replication_transfer) used) last,
       jsonb_populate_record(NULL::replication_transfer, content || jsonb_build_object('id', last.id + place)) result;

-- A destination takes an ACL only if it is newer than its own. A version that was deleted since has no later row.
UPDATE version v SET amended_at = coalesce(t.amended_at, queued.since)
  FROM kept_version k LEFT JOIN later.version t USING (id)
  JOIN (SELECT version_id AS id, max(since) AS since FROM replication_transfer GROUP BY 1) queued USING (id)
 WHERE k.id = v.id AND k.keeps_acl;

UPDATE version v SET replication = replication_status(v) WHERE id IN (SELECT version_id FROM later_selection);

-- Nothing is pending for a destination that is gone.
UPDATE version v SET replication = replication_status(v) FROM kept_version k
 WHERE k.id = v.id AND k.is_new AND v.replication IN ('PENDING', 'FAILED')
   AND NOT EXISTS (SELECT FROM replication_transfer t WHERE t.version_id = v.id);
