-- The links and rules that a restore removes, because they would send to another bucket or server.

-- The journal's links that no longer lead where they did. A remote goes back together with access, and a local
-- destination is found by its name.
CREATE TEMP TABLE unusable_link ON COMMIT DROP AS
SELECT id FROM later.replication_link l
 WHERE CASE WHEN remote_id IS NOT NULL
            THEN NOT EXISTS (SELECT FROM later.remote JOIN remote USING (id, endpoint) WHERE id = l.remote_id)
            ELSE NOT EXISTS (SELECT FROM later.bucket JOIN bucket USING (id, name)
                              WHERE name = split_part(l.destination, ':', -1)) END;

INSERT INTO removed_link
SELECT l.id, l.bucket_id, l.destination
  FROM replication_link l
  LEFT JOIN bucket holder ON l.remote_id IS NULL AND holder.name = split_part(l.destination, ':', -1)
 WHERE CASE
       -- A shared bucket keeps its rules and remotes, but its local destination may go back. Only rules that are as
       -- old as the target may send to a deleted bucket that returns, and only if no other has the name by now.
       WHEN l.bucket_id IN (TABLE shared_bucket)
       THEN holder.id IS NOT NULL AND l.id IN (TABLE unusable_link)
        AND (holder.name IN (SELECT name FROM later.bucket) OR l.bucket_id::text IN (
                 SELECT content ->> 'bucket_id' FROM merged WHERE tbl = 'bucket_document' AND content ->> 'kind' = 'replication'))
       -- A link from after the target must lead where it did, and a local destination must keep its versioning.
       WHEN l.id::text IN (SELECT key ->> 0 FROM merged WHERE tbl = 'replication_link' AND op = 'insert')
       THEN l.id IN (TABLE unusable_link)
         OR holder.versioning <> 'Enabled' AND holder.id IN (SELECT id FROM later.bucket WHERE versioning = 'Enabled')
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
-- A deleted bucket comes back without its links, unless access goes back, and its rules would then do nothing.
INSERT INTO removed_link
SELECT NULL, d.bucket_id, rule ->> 'destination'
  FROM bucket_document d, jsonb_array_elements(CASE WHEN d.kind = 'replication' THEN d.body::jsonb -> 'rules' END) rule
 WHERE d.kind = 'replication' AND d.bucket_id NOT IN (SELECT id FROM later.bucket UNION TABLE shared_bucket)
   AND NOT EXISTS (SELECT FROM replication_link l WHERE (l.bucket_id, l.destination) = (d.bucket_id, rule ->> 'destination'));
