-- Which extents overlap the lost ranges of their segments.

-- `bounds` holds the starts and stops of ranges, ascending, so an odd position is inside a range.
CREATE OR REPLACE FUNCTION overlaps_loss(bounds bigint[], start bigint, length bigint) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
    SELECT length > 0 AND (width_bucket(start, bounds) % 2 = 1
                           OR width_bucket(start, bounds) <> width_bucket(start + length - 1, bounds))
$$;

-- A version is not lost while a tier has an intact copy of it.
CREATE OR REPLACE FUNCTION lost_extents() RETURNS TABLE (segment_id uuid, version_id uuid, part_id uuid)
LANGUAGE sql STABLE ROWS 10 SET enable_seqscan = off SET jit = off AS $$
    SELECT s.id, e.version_id, e.part_id
      FROM segment s, LATERAL (SELECT * FROM extent WHERE same(segment_id, s.id) OFFSET 0) e
     WHERE s.lost_ranges IS NOT NULL
       AND overlaps_loss(s.lost_ranges,
                         e."offset" + CASE WHEN e.record_size IS NULL THEN 0 ELSE 64 + e.skip END, e.length)
       AND NOT EXISTS (
           SELECT FROM version v JOIN remote_copy r ON r.id = (v.tiering ->> 'copy')::uuid
            WHERE v.id = e.version_id AND r.problem = '' OFFSET 0)
$$;

-- A read of [start, stop) of a segment's content has failed. Returns whether these bytes are lost.
-- `is_certain` rules out an outage and an outdated row. The repair job then examines the whole segment.
CREATE OR REPLACE FUNCTION segment_read_failed(
    the_id uuid, the_epoch integer, the_drives integer[], start bigint, stop bigint, is_certain boolean
) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    bounds bigint[];
BEGIN
    SELECT lost_ranges INTO bounds FROM segment
     WHERE id = the_id AND epoch = the_epoch AND drives = the_drives
       AND (state = 'open' OR state IN ('sealed', 'stored') AND stop <= size) IS TRUE;
    IF NOT FOUND THEN
        RETURN false;
    ELSIF overlaps_loss(bounds, start, stop - start) THEN
        RETURN true;
    ELSIF is_certain THEN
        PERFORM segment_seal(the_id, the_epoch, NULL, NULL, NULL) WHERE segment_is_accounted(the_id);
        PERFORM owe('repair', the_id::text, 0, NULL, '{"examine": true}');
    END IF;
    RETURN is_certain;
END
$$;
