-- The version that each missed delete meant. Only the delete's own history can tell, so this comes before any change.
CREATE TEMP TABLE meant_version ON COMMIT DROP AS
SELECT m.id AS delete_id, v.id FROM missed_delete m JOIN version v USING (bucket_id, key)
 WHERE missed_delete_means(m.version_id, m.identity, m.seq, m.created, v.id, v.source_id, v.is_null, v.rank, v.last_modified)
UNION
SELECT m.id, v.id FROM later.missed_delete m JOIN later.version v USING (bucket_id, key)
 WHERE missed_delete_means(m.version_id, m.identity, m.seq, m.created, v.id, v.source_id, v.is_null, v.rank, v.last_modified);
