-- Into the tables. Buckets are there already: what belongs to none of them is not placed.
-- A table's name in braces stands for the list of its columns.

INSERT INTO version ({version}, is_latest, superseded_at)
SELECT {version}, m.newer IS NULL,
       CASE WHEN m.newer IS NULL THEN NULL WHEN s.id IS NOT NULL THEN s.at
            ELSE coalesce(m.superseded_at, m.newer) END
FROM (SELECT *, lag(last_modified) OVER (PARTITION BY bucket_id, key ORDER BY rank) AS newer
      FROM made) m
LEFT JOIN superseded s USING (id)
WHERE EXISTS (SELECT FROM bucket b WHERE b.id = m.bucket_id);

INSERT INTO upload ({upload})
SELECT {upload} FROM begun u WHERE EXISTS (SELECT FROM bucket b WHERE b.id = u.bucket_id);
INSERT INTO part ({part})
SELECT {part} FROM sent p WHERE EXISTS (SELECT FROM upload u WHERE u.id = p.upload_id);

-- `version` has no index yet, so this must be a join: under an OR, each row would scan the table.
ANALYZE version (id, bucket_id), lying;
INSERT INTO extent ({extent})
SELECT {extent} FROM lying x WHERE EXISTS (SELECT FROM version v WHERE v.id = x.version_id)
ORDER BY segment_id, "offset";
INSERT INTO extent ({extent})
SELECT {extent} FROM lying x WHERE EXISTS (SELECT FROM part p WHERE p.id = x.part_id);

INSERT INTO usage (bucket_id, bytes, objects, versions)
SELECT bucket_id, sum(size), count(*) FILTER (WHERE is_latest AND NOT is_marker), count(*)
FROM version GROUP BY bucket_id;

-- Their writers are gone: whoever finds an expired lease closes them.
UPDATE segment SET lease_until = now() WHERE state IN ('open', 'writing');
SELECT owe('encode', id::text) FROM segment
WHERE state = 'sealed' AND layout = 'replicated' AND storage_policy LIKE 'ec-%' ORDER BY id;
