INSERT INTO touched
SELECT 'version', jsonb_build_array(body -> 'id'),
       CASE WHEN kind = 'delete' THEN 'delete' WHEN kind IN ('amend', 'move') THEN 'update' ELSE 'insert' END,
       ARRAY(SELECT jsonb_object_keys(body -> 'set') UNION ALL SELECT 'extents' WHERE kind = 'move'
             -- Both histories may have received the same replica.
             UNION ALL SELECT unnest('{extents,acl,tags,amended_at,lock_mode,lock_until,lock_hold,hold_changed_at}'::text[])
                        WHERE kind IN ('put', 'complete'))
  FROM own_change WHERE kind IN ('put', 'complete', 'marker', 'delete', 'amend', 'move');
INSERT INTO touched
SELECT 'upload', jsonb_build_array(body -> CASE WHEN kind = 'upload' THEN 'id' ELSE 'upload_id' END), 'update'
  FROM own_change WHERE kind IN ('upload', 'part', 'abort', 'complete');
CREATE INDEX ON touched (tbl, key);
ANALYZE touched, own_change;
