-- A local destination is found by its name. A link of one history must not lead to the other's bucket of that name.
CREATE TEMP TABLE removed_link ON COMMIT DROP AS
SELECT l.id, l.bucket_id, l.destination
  FROM replication_link l JOIN bucket holder ON holder.name = split_part(l.destination, ':', -1)
 WHERE l.remote_id IS NULL AND CASE
       WHEN l.id::text IN (SELECT key ->> 0 FROM merged WHERE tbl = 'replication_link' AND op = 'insert')
       -- The journal's bucket may have been renamed by now, as in Staged.make_way.
       THEN EXISTS (SELECT FROM later.bucket t WHERE t.id <> holder.id AND t.name IN (
                holder.name, rtrim(left(holder.name, 44), '.-') || '-recovered-' || right(t.id::text, 8)))
            AND NOT EXISTS (SELECT FROM later.bucket t WHERE (t.id, t.name) = (holder.id, holder.name))
       ELSE l.id NOT IN (SELECT id FROM later.replication_link)
            AND holder.id::text IN (SELECT key ->> 0 FROM merged WHERE tbl = 'bucket' AND op = 'insert') END;
DELETE FROM replication_link WHERE id IN (SELECT id FROM removed_link);
