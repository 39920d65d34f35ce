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
SELECT id, bucket_id, destination FROM replication_link JOIN usable_link USING (id)
 WHERE bucket_id IN (TABLE edited_rules EXCEPT TABLE shared_bucket);
ANALYZE usable_link, kept_version, edited_link, later.replication_selection, later.replication_transfer;

-- Those of the versions that stay, and those that edited rules have made among the older versions.
CREATE TEMP TABLE taken_selection ON COMMIT DROP AS
SELECT link_id, version_id FROM later.replication_selection
 WHERE version_id IN (SELECT id FROM kept_version WHERE is_new)
   AND link_id IN (TABLE usable_link UNION ALL SELECT undecided_id(id) FROM usable_link)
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

-- The transfers to add, in the order of `step` and `place`.
CREATE TEMP TABLE added_transfer (step int, place bigint, content jsonb) ON COMMIT DROP;

-- The deletes that waited at the target for dormant rules, which have become active since.
INSERT INTO added_transfer
SELECT 1, place, jsonb_build_object('link_id', l.id, 'action', 'delete', 'key', one -> 1, 'version_id', one -> 2,
                                    'is_marker', one -> 3)
  FROM dormant_at_target o, jsonb_array_elements(o.replication_deletes) WITH ORDINALITY waiting (one, place), edited_link l
 WHERE (l.bucket_id, l.destination) = (o.bucket_id, one ->> 0) AND NOT EXISTS (
       SELECT FROM version v WHERE (v.bucket_id, v.key, coalesce(v.source_id, v.id)) = (l.bucket_id, one ->> 1, (one ->> 2)::uuid));
SELECT add_plain_replica(l.id, (content ->> 'version_id')::uuid, copies.value)
  FROM added_transfer JOIN edited_link l ON l.id = (content ->> 'link_id')::uuid
  JOIN namespace_holding h USING (bucket_id), jsonb_each(h.deleted_copies) copies
 WHERE copies.key = concat(content ->> 'version_id', ' ', l.destination);

-- A local destination goes back too, so it may lose replicas that it has now. A key's oldest version is sent first.
INSERT INTO added_transfer
SELECT 2, row_number() OVER (ORDER BY v.key, v.rank DESC),
       jsonb_build_object('link_id', l.id, 'action', 'put', 'key', v.key, 'version_id', v.id, 'size', v.size,
                          'is_marker', v.is_marker)
  FROM (TABLE taken_selection UNION
        SELECT link_id, version_id FROM replication_selection WHERE link_id IN (
            SELECT id FROM replication_link JOIN usable_link USING (id)
             WHERE remote_id IS NULL AND bucket_id IN (TABLE shared_bucket))) s
  JOIN version v ON v.id = s.version_id AND v.replication IS DISTINCT FROM 'REPLICA'
  JOIN replication_link l ON l.id = s.link_id AND l.remote_id IS NULL
  JOIN bucket holder ON holder.name = split_part(l.destination, ':', -1)
 CROSS JOIN unnest(ARRAY[coalesce(v.source_id, v.id), replica_alias(holder.id, coalesce(v.source_id, v.id))]) replica_id
  JOIN later.version replica ON (replica.id, replica.bucket_id) = (replica_id, holder.id)
 WHERE NOT EXISTS (SELECT FROM version WHERE id = replica.id)
   AND NOT EXISTS (SELECT FROM later.replication_transfer t
                    WHERE (t.link_id, t.version_id) = (l.id, v.id) AND t.action IN ('put', 'repair'));

-- What is queued now.
INSERT INTO added_transfer
SELECT 3, id, to_jsonb(t) FROM later.replication_transfer t WHERE id IN (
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
            WHERE (o.link_id, o.version_id, o.action) = (t.link_id, t.version_id, t.action)));

INSERT INTO replication_transfer
SELECT result.*
  FROM (SELECT content, row_number() OVER (ORDER BY step, place) AS place FROM added_transfer) added,
       (SELECT coalesce(max(id), 0) AS id
          FROM (SELECT id FROM replication_transfer UNION ALL SELECT id FROM later.replication_transfer) used) last,
       jsonb_build_object('size', 0, 'since', now(), 'attempts', 0, 'last_error', '', 'sent_bytes', 0, 'etag', '',
                          'upload_id', '') defaults,
       jsonb_populate_record(NULL::replication_transfer,
                             defaults || content || jsonb_build_object('id', last.id + place)) result;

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
