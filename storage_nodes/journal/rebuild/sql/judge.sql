-- What is left of versions, uploads, parts and extents after everything that happened. Nothing is in the
-- tables yet: versions that went are removed here, and what outranks them is only decided at the end.

ANALYZE event;

-- A replica may bring back the id of a deleted version. What came before it gets another id.
CREATE TEMP TABLE reused ON COMMIT DROP AS
SELECT payload #>> '{body,id}' AS id, max(seq) AS seq, to_jsonb(gen_random_uuid()) AS former
FROM event WHERE kind IN ('put', 'marker') AND payload -> 'body' ? 'ordinal' GROUP BY 1;
ANALYZE reused;
UPDATE event e SET payload = jsonb_set(payload, '{body,id}', r.former)
FROM reused r WHERE e.payload #>> '{body,id}' = r.id AND e.seq < r.seq
    AND e.kind IN ('put', 'marker', 'complete', 'amend', 'move', 'delete');
UPDATE snap_version SET payload = jsonb_set(payload, '{body,id}', r.former)
FROM reused r WHERE payload #>> '{body,id}' = r.id;
DELETE FROM snap_extent USING reused r WHERE payload #>> '{body,version_id}' = r.id;

-- Versions ever made, as far back as the snapshot; a marker's row is mostly what a marker is.
CREATE TEMP TABLE made (LIKE version) ON COMMIT DROP;
ALTER TABLE made ADD known boolean NOT NULL DEFAULT false;
INSERT INTO made
SELECT r.*, true FROM snap_version s, jsonb_populate_record(pg_temp.version_defaults(), s.payload -> 'body') r;
-- Unlike DROP, this frees the disk space before the transaction ends.
TRUNCATE snap_version;
INSERT INTO made
SELECT r.*, false
FROM event e, jsonb_populate_record(pg_temp.version_defaults(), CASE WHEN e.kind = 'marker' THEN
    '{"size": 0, "etag": "", "headers": {}, "metadata": {}, "tags": {}, "storage_class": "STANDARD",
      "storage_policy": "", "lock_hold": false}'::jsonb ELSE '{}' END
    || (e.payload -> 'body') || jsonb_build_object(
    'bucket_id', e.payload -> 'bucket', 'key', e.payload -> 'key', 'rank', -e.seq,
    'is_latest', false, 'is_marker', e.kind = 'marker')) r
WHERE e.kind IN ('put', 'marker', 'complete');
CREATE INDEX ON made (bucket_id, key, rank);
CREATE INDEX ON made (id);
ANALYZE made;

-- Versions that went: by a delete that named them, or because a newer null version took their place.
CREATE TEMP TABLE went ON COMMIT DROP AS
SELECT (payload #>> '{body,id}')::uuid AS id, seq FROM event WHERE kind = 'delete';
INSERT INTO went
SELECT m.id, NULL
FROM made m JOIN (
    SELECT bucket_id, key, min(rank) AS rank FROM made
    WHERE is_null GROUP BY bucket_id, key HAVING count(*) > 1
) newest USING (bucket_id, key)
WHERE m.is_null AND m.rank > newest.rank;
CREATE INDEX ON went (id);

-- Keys whose remaining versions lived through a removal: their whole story is told apart.
CREATE TEMP TABLE storied ON COMMIT DROP AS
SELECT m.bucket_id, m.key FROM made m LEFT JOIN (SELECT DISTINCT id FROM went) w USING (id)
GROUP BY m.bucket_id, m.key HAVING count(w.id) > 0 AND count(*) - count(w.id) > 1;
-- Where a replica was inserted below newer versions, the order of events tells nothing. There each version
-- counts as superseded by the next one that is left, which is never too early.
CREATE TEMP TABLE reordered ON COMMIT DROP AS
SELECT DISTINCT (payload ->> 'bucket')::uuid AS bucket_id, payload ->> 'key' AS key
FROM event WHERE kind = 'amend' AND payload #> '{body,set}' ? 'rank';
DELETE FROM storied s USING reordered r WHERE (s.bucket_id, s.key) = (r.bucket_id, r.key);
CREATE TEMP TABLE story ON COMMIT DROP AS
SELECT m.bucket_id, m.key, -m.rank AS seq, m.id, m.is_null, m.last_modified, m.superseded_at, m.known,
       false AS went
FROM made m JOIN storied USING (bucket_id, key)
UNION ALL
SELECT m.bucket_id, m.key, w.seq, m.id, NULL, NULL, NULL, NULL, true
FROM made m JOIN storied USING (bucket_id, key) JOIN went w USING (id) WHERE w.seq IS NOT NULL;
CREATE TEMP TABLE superseded (id uuid, at timestamptz) ON COMMIT DROP;

DELETE FROM made USING went WHERE made.id = went.id;

-- What was changed of versions afterwards; the last word on each column counts.
WITH amended AS (
    SELECT (e.payload #>> '{body,id}')::uuid AS id, jsonb_object_agg(s.key, s.value ORDER BY e.seq) AS wanted
    FROM event e, jsonb_each(e.payload #> '{body,set}') s
    WHERE e.kind IN ('amend', 'move') AND NOT (s.key = 'lock_hold' AND s.value = 'null')
    GROUP BY 1
), replaced AS (
    DELETE FROM made m USING amended a WHERE m.id = a.id RETURNING m AS previous, a.wanted
)
INSERT INTO made SELECT r.* FROM replaced, jsonb_populate_record(replaced.previous, replaced.wanted) r;
UPDATE made m SET superseded_at = NULL FROM reordered r WHERE (m.bucket_id, m.key) = (r.bucket_id, r.key);

-- A bucket takes its uploads with it. It may come back from another cell, with uploads of the same ids.
CREATE TEMP TABLE deleted_buckets ON COMMIT DROP AS
SELECT (payload #>> '{body,row,id}')::uuid AS id, max(event.id) AS change_id FROM event
WHERE kind = 'configuration' AND payload #>> '{body,table}' = 'bucket' AND payload #>> '{body,operation}' = 'delete'
GROUP BY 1;
DELETE FROM snap_part USING snap_upload u, deleted_buckets b
WHERE snap_part.payload #>> '{body,upload_id}' = u.payload #>> '{body,id}'
  AND (u.payload #>> '{body,bucket_id}')::uuid = b.id;
DELETE FROM snap_upload USING deleted_buckets b WHERE (payload #>> '{body,bucket_id}')::uuid = b.id;
DELETE FROM event e USING deleted_buckets b
WHERE e.kind IN ('upload', 'part', 'abort') AND (e.payload ->> 'bucket')::uuid = b.id AND e.id < b.change_id;

-- Uploads: begun, perhaps completed, not aborted.
CREATE TEMP TABLE begun (LIKE upload) ON COMMIT DROP;
INSERT INTO begun
SELECT r.* FROM snap_upload s, jsonb_populate_record(pg_temp.upload_defaults(), s.payload -> 'body') r;
INSERT INTO begun
SELECT r.* FROM event e, jsonb_populate_record(
    pg_temp.upload_defaults(), (e.payload -> 'body') || '{"state": "open"}') r
WHERE e.kind = 'upload';
DELETE FROM begun USING event e
WHERE e.kind = 'abort' AND begun.id = (e.payload #>> '{body,upload_id}')::uuid;
UPDATE begun SET
    state = 'completed', completed = e.payload #> '{body,completed}',
    completed_at = coalesce(e.payload #>> '{body,completed_at}', e.payload ->> 'at')::timestamptz,
    version_id = (e.payload #>> '{body,id}')::uuid
FROM event e
WHERE e.kind = 'complete' AND begun.id = (e.payload #>> '{body,upload_id}')::uuid;
DELETE FROM begun WHERE id IN (
    SELECT forgotten::uuid FROM event e,
           jsonb_array_elements_text(e.payload #> '{body,uploads}') AS forgotten
    WHERE e.kind = 'forget');

-- Parts of open uploads; the last to finish under its number stays.
CREATE TEMP TABLE sent (LIKE part) ON COMMIT DROP;
INSERT INTO sent
SELECT r.* FROM snap_part s, jsonb_populate_record(pg_temp.part_defaults(), s.payload -> 'body') r;
INSERT INTO sent
SELECT r.* FROM event e, jsonb_populate_record(
    pg_temp.part_defaults(), (e.payload -> 'body') || jsonb_build_object('seq', e.seq)) r
WHERE e.kind = 'part';
DELETE FROM sent USING sent newer
WHERE sent.upload_id = newer.upload_id AND sent.number = newer.number AND sent.seq < newer.seq;
DELETE FROM sent WHERE NOT EXISTS (
    SELECT FROM begun b WHERE b.id = sent.upload_id AND b.state = 'open');

-- Extents of what is left.
CREATE TEMP TABLE lying (LIKE extent INCLUDING DEFAULTS) ON COMMIT DROP;
ALTER TABLE lying ALTER id DROP NOT NULL;
INSERT INTO lying
SELECT r.* FROM snap_extent s, jsonb_populate_record(pg_temp.extent_defaults(), s.payload -> 'body') r
WHERE EXISTS (SELECT FROM made m WHERE m.id = r.version_id)
   OR EXISTS (SELECT FROM sent p WHERE p.id = r.part_id);
TRUNCATE snap_extent;
INSERT INTO lying (version_id, part_id, position, segment_id, "offset", record_size, skip, length)
SELECT m.id, p.id, x.place - 1, (x.one ->> 0)::uuid, (x.one ->> 1)::bigint, (x.one ->> 2)::bigint,
       (x.one ->> 3)::bigint, (x.one ->> 4)::bigint
FROM event e
LEFT JOIN made m ON e.kind <> 'part' AND m.id = (e.payload #>> '{body,id}')::uuid
LEFT JOIN sent p ON e.kind = 'part' AND p.id = (e.payload #>> '{body,id}')::uuid
CROSS JOIN LATERAL jsonb_array_elements(e.payload #> '{body,extents}')
    WITH ORDINALITY AS x (one, place)
WHERE e.kind IN ('put', 'complete', 'part') AND (m.id IS NOT NULL OR p.id IS NOT NULL);

-- The last move with extents replaces all that its version had.
CREATE TEMP TABLE relocated ON COMMIT DROP AS
SELECT DISTINCT ON (m.id) m.id, e.payload #> '{body,extents}' AS extents
FROM event e JOIN made m ON m.id = (e.payload #>> '{body,id}')::uuid
WHERE e.kind = 'move' AND e.payload -> 'body' ? 'extents' ORDER BY m.id, e.seq DESC;
DELETE FROM lying USING relocated r WHERE lying.version_id = r.id;
INSERT INTO lying (version_id, position, segment_id, "offset", record_size, skip, length)
SELECT r.id, x.place - 1, (x.one ->> 0)::uuid, (x.one ->> 1)::bigint, (x.one ->> 2)::bigint,
       (x.one ->> 3)::bigint, (x.one ->> 4)::bigint
FROM relocated r, jsonb_array_elements(r.extents) WITH ORDINALITY AS x (one, place);

-- Where records were moved to.
CREATE TEMP TABLE moved ON COMMIT DROP AS
SELECT r.segment::uuid AS segment_id, r.at::bigint AS at,
       (e.payload #>> '{body,target}')::uuid AS target, r.to_offset::bigint AS to_offset
FROM event e
CROSS JOIN LATERAL ROWS FROM (
    jsonb_array_elements_text(e.payload #> '{body,segments}'),
    jsonb_array_elements_text(e.payload #> '{body,from}'),
    jsonb_array_elements_text(e.payload #> '{body,to}')) AS r (segment, at, to_offset)
WHERE e.kind = 'rewrite';
CREATE INDEX ON moved (segment_id, at);
