-- The objects that both histories changed. An overwrite leaves no record of the version that it replaced, so
-- the journal's version counts as new unless something shows that this database once had it.

-- How far the histories are the same. Transaction ids are comparable only if the other has had no recovery since.
-- A recovery may have accepted a position without having all changes up to it, and a merge may have added them since.
CREATE TEMP TABLE shared_until ON COMMIT DROP AS
WITH contained AS (
    SELECT (key ->> 0)::uuid AS id,
           greatest(min((digests #>> '{}')::bigint) FILTER (WHERE operation = 'accepted'),
                    max((digests ->> 'reached')::bigint) FILTER (WHERE operation = 'source')) AS position
      FROM diverged_row WHERE table_name = 'database_history' GROUP BY 1 HAVING bool_or(operation = 'accepted')
)
SELECT coalesce((
           SELECT least(o.position, contained.position)
             FROM later.database_history t JOIN database_history o USING (id) LEFT JOIN contained USING (id)
            WHERE NOT EXISTS (SELECT FROM later.database_history n WHERE n.number > t.number AND n.cause <> 'start')
              AND t.number > 0 ORDER BY t.number DESC LIMIT 1), 0) AS xid,
       coalesce((
           SELECT -min(rank) FROM version v JOIN later.version t USING (id, rank)
            WHERE NOT EXISTS (SELECT FROM touched WHERE tbl = 'version' AND op = 'insert'
                                                    AND touched.key = jsonb_build_array(v.id))), 0) AS seq;

CREATE TEMP TABLE written_twice ON COMMIT DROP AS
WITH written_here AS (
    SELECT bucket_id, key FROM own_change WHERE kind IN ('put', 'complete', 'marker') AND (body -> 'is_null')::boolean
    UNION
    SELECT v.bucket_id, v.key FROM touched JOIN version v ON touched.key = jsonb_build_array(v.id)
     WHERE tbl = 'version' AND op = 'insert' AND v.is_null
)
SELECT DISTINCT t.id, t.bucket_id, b.name, t.key, b.versioning
  FROM later.version t JOIN written_here USING (bucket_id, key) JOIN later.bucket b ON b.id = t.bucket_id
  LEFT JOIN event e ON e.kind IN ('put', 'complete') AND e.payload #>> '{body,id}' = t.id::text, shared_until shared
 WHERE t.is_null AND NOT t.is_marker
   AND coalesce(e.xid > shared.xid,
                -t.rank > shared.seq AND current_setting('objstore.snapshot_end')::bigint > shared.xid + 1)
   AND NOT EXISTS (SELECT FROM change c WHERE c.kind IN ('put', 'complete') AND c.body ->> 'id' = t.id::text)
   AND NOT EXISTS (SELECT FROM touched WHERE tbl = 'version' AND touched.key = jsonb_build_array(t.id))
   AND NOT EXISTS (SELECT FROM version v WHERE v.id = t.id)
   AND NOT EXISTS (
       SELECT FROM version v WHERE v.is_null AND v.acl IS NOT DISTINCT FROM t.acl
          AND (v.bucket_id, v.key, v.etag, v.size, v.headers, v.metadata, v.tags)
            = (t.bucket_id, t.key, t.etag, t.size, t.headers, t.metadata, t.tags))
 ORDER BY b.name, t.key;

CREATE TEMP TABLE amended_twice ON COMMIT DROP AS
SELECT DISTINCT t.bucket_id, b.name, t.key, field, to_jsonb(t) -> field AS dropped
  FROM own_change own JOIN version v ON v.id::text = own.body ->> 'id' JOIN later.version t ON t.id = v.id
  JOIN bucket b ON b.id = v.bucket_id JOIN event e ON e.kind = 'amend' AND e.payload #>> '{body,id}' = t.id::text,
  unnest('{acl,tags,metadata,headers}'::text[]) field, shared_until shared
 WHERE own.kind = 'amend' AND own.body -> 'set' ? field AND e.payload #> '{body,set}' ? field
   AND to_jsonb(v) -> field <> to_jsonb(t) -> field AND e.xid > shared.xid
   AND NOT EXISTS (SELECT FROM change c WHERE (c.xid::text::bigint, c.id) = (e.xid, e.id)
                                          AND c.at = (e.payload ->> 'at')::timestamptz);
