-- In a cell, a restore to an earlier time leaves the buckets alone that another cell has a part in.

INSERT INTO shared_bucket
SELECT bucket_id FROM later.namespace_mirror WHERE purpose <> 'drop'
UNION SELECT bucket_id FROM later.bucket_document WHERE kind = 'cell_role'
UNION SELECT bucket_id FROM bucket_document WHERE kind = 'cell_role' AND body <> 'fenced'
UNION SELECT bucket_id FROM later.namespace_holding t
       WHERE epoch > coalesce((SELECT epoch FROM namespace_holding WHERE bucket_id = t.bucket_id), 0)
UNION SELECT e.id FROM later.namespace_bucket e, later.namespace n
       WHERE e.cell <> n.cell AND e.id IN (SELECT id FROM bucket);
CREATE TEMP TABLE shared_link ON COMMIT DROP AS
SELECT id FROM replication_link WHERE bucket_id IN (TABLE shared_bucket)
UNION SELECT id FROM later.replication_link WHERE bucket_id IN (TABLE shared_bucket);

DELETE FROM incoming WHERE bucket_id IN (TABLE shared_bucket);
INSERT INTO outgoing
SELECT id FROM version v
 WHERE bucket_id IN (TABLE shared_bucket) AND NOT EXISTS (SELECT FROM later.version t WHERE t.id = v.id);
INSERT INTO incoming
SELECT t.*, true, v.id IS NULL FROM later.version t LEFT JOIN version v USING (id)
 WHERE t.bucket_id IN (TABLE shared_bucket) AND (v.id IS NULL OR v::text <> t::text OR EXISTS (
    SELECT position, segment_id, "offset" FROM later.extent WHERE version_id = t.id
    EXCEPT SELECT position, segment_id, "offset" FROM extent WHERE version_id = t.id));
INSERT INTO shared_version SELECT id FROM outgoing UNION SELECT id FROM incoming WHERE bucket_id IN (TABLE shared_bucket);

CREATE TEMP TABLE shared_upload ON COMMIT DROP AS
SELECT id FROM upload WHERE bucket_id IN (TABLE shared_bucket)
UNION SELECT id FROM later.upload WHERE bucket_id IN (TABLE shared_bucket);
DELETE FROM extent USING part WHERE part.id = part_id AND upload_id IN (TABLE shared_upload);
DELETE FROM part WHERE upload_id IN (TABLE shared_upload);
DELETE FROM upload WHERE id IN (TABLE shared_upload);
INSERT INTO upload SELECT * FROM later.upload WHERE id IN (TABLE shared_upload);
WITH added AS (INSERT INTO part SELECT * FROM later.part WHERE upload_id IN (TABLE shared_upload) RETURNING id)
INSERT INTO extent (part_id, position, segment_id, "offset", record_size, skip, length)
SELECT part_id, position, segment_id, "offset", record_size, skip, length
  FROM later.extent JOIN added ON added.id = part_id;
