-- When extents decide about segments: burying what none names, and moving them to gathered segments.
--
-- Whoever adds extents holds the segment FOR SHARE in a referable state. Here it is held FOR UPDATE
-- first, and the extents are read in a later statement: under READ COMMITTED that one sees every
-- extent committed before the lock was granted, and no further one can come.
--
-- When most extents are of one segment, the planner takes any other for as large, and reads the whole table
-- to learn that nothing names it: `enable_seqscan = off` where one segment's extents are asked for.

-- named_records: what extents name of a segment, each once, in order: positions of records and the length
-- of their payload, NULL for bytes outside of records.
CREATE OR REPLACE FUNCTION named_records(the_id uuid) RETURNS TABLE (at bigint, length bigint)
LANGUAGE sql STABLE SET enable_seqscan = off AS $$
    SELECT DISTINCT "offset", record_size FROM extent WHERE segment_id = the_id ORDER BY 1
$$;

-- segments_named: the next `most` sealed or stored segments behind `after`, and whether any extent names each.
CREATE OR REPLACE FUNCTION segments_named(after uuid, most integer) RETURNS TABLE (id uuid, is_named boolean)
LANGUAGE sql STABLE SET enable_seqscan = off AS $$
    SELECT s.id, EXISTS (SELECT FROM extent e WHERE e.segment_id = s.id)
      FROM segment s WHERE s.id > after AND s.state IN ('sealed', 'stored') ORDER BY s.id LIMIT most
$$;

-- bury_unnamed: the segment is dead if all its extents were deleted; true when this call decided so.
CREATE OR REPLACE FUNCTION bury_unnamed(the_id uuid, grace interval) RETURNS boolean
LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    PERFORM 1 FROM segment WHERE id = the_id AND state IN ('sealed', 'stored') FOR UPDATE;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    IF NOT segment_is_released(the_id) THEN
        RETURN false;
    END IF;
    PERFORM bury(the_id, grace);
    RETURN true;
END
$$;

-- swap_rewritten: the coded layout takes over, unless an extent came to name a record that was not among
-- those `coded` (their positions): nobody verified its bytes. False: nothing was changed.
-- `coded` is NULL if every byte was verified.
CREATE OR REPLACE FUNCTION swap_rewritten(
    the_id uuid, from_epoch integer, to_epoch integer, new_drives integer[],
    the_cell_size integer, the_size bigint, the_stored_size bigint, coded bigint[], grace interval
) RETURNS boolean LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    PERFORM 1 FROM segment WHERE id = the_id FOR UPDATE;
    -- A set operation costs the same whatever the planner thinks of their numbers.
    PERFORM 1 FROM (
        SELECT "offset" FROM extent WHERE segment_id = the_id EXCEPT SELECT unnest(coded)
    ) AS missed WHERE coded IS NOT NULL LIMIT 1;
    IF FOUND OR coded IS NOT NULL AND NOT segment_is_accounted(the_id) THEN
        RETURN false;
    END IF;
    RETURN layout_replace(
        the_id, from_epoch, to_epoch, new_drives, the_cell_size, the_size, the_stored_size, grace);
END
$$;

-- swap_encoded: the same without compression, for workers of an earlier release.
CREATE OR REPLACE FUNCTION swap_encoded(
    the_id uuid, from_epoch integer, to_epoch integer, new_drives integer[],
    the_cell_size integer, the_size bigint, coded bigint[], grace interval
) RETURNS boolean LANGUAGE sql AS $$
    SELECT swap_rewritten(the_id, from_epoch, to_epoch, new_drives, the_cell_size, the_size, NULL, coded, grace)
$$;

-- named_bytes: the next `most` segments in their final layout behind `after` that have rested for a while, and how
-- many of their bytes are still named. Uploads that wrote into one together commit one after the other.
-- What several extents name counts once where the extents are alike: an estimate, which picks candidates.
CREATE OR REPLACE FUNCTION named_bytes(after uuid, rested interval, most integer)
RETURNS TABLE (id uuid, storage_policy text, size bigint, named bigint)
LANGUAGE sql STABLE SET enable_seqscan = off AS $$
    SELECT s.id, s.storage_policy, s.size,
           (SELECT coalesce(sum(each.bytes), 0)::bigint
              FROM (SELECT DISTINCT e."offset",
                           coalesce(segment_record_length(e.record_size), e.length) AS bytes
                      FROM extent e WHERE e.segment_id = s.id) AS each)
      FROM segment s
     WHERE s.id > after AND s.changed NOT BETWEEN clock_timestamp() - rested AND clock_timestamp() + interval '1 hour'
       AND (s.state = 'stored' OR (s.state = 'sealed' AND starts_with(s.storage_policy, 'rep-')))
     ORDER BY s.id LIMIT most
$$;

-- move_named: what was named of several segments now lies in `target`, which becomes stored; the sources
-- are buried. All or nothing: false when a source is not what was read, when an extent names what was not
-- copied, or when the target was given up meanwhile.
--
-- moved_*: one element per record, or range outside of records, that was copied. Ranges that begin at one
-- place may differ in length: a copy may have come to name a longer one meanwhile.
CREATE OR REPLACE FUNCTION move_named(
    sources uuid[], source_epochs integer[], target uuid,
    moved_segments uuid[], moved_from bigint[], moved_to bigint[], moved_lengths bigint[], grace interval
) RETURNS boolean LANGUAGE plpgsql
-- A connection that has moved something five times would plan for ten records from then on, and compare each
-- of thousands with each: minutes, under the segments' locks.
SET plan_cache_mode = force_custom_plan
-- Who deletes many objects holds extents in another order, and no segment: he may be waiting for us.
SET lock_timeout = '100ms'
AS $$
DECLARE
    good integer;
    missed bigint;
    source uuid;
BEGIN
    PERFORM 1 FROM segment WHERE id = ANY (sources || target) ORDER BY id FOR UPDATE;
    SELECT count(*) INTO good
      FROM unnest(sources, source_epochs) AS asked (id, epoch)
      JOIN segment s ON s.id = asked.id AND s.epoch = asked.epoch
     WHERE s.state IN ('sealed', 'stored');
    IF good <> cardinality(sources) THEN
        RETURN false;
    END IF;
    PERFORM 1 FROM segment
     WHERE id = target AND state = 'writing' AND lease_until > clock_timestamp();
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    -- Counted, not looked for: to find one soon, which there hardly ever is, the planner would compare each of
    -- hundreds of thousands with each, for hours.
    SELECT count(*) INTO missed
      FROM extent e
      LEFT JOIN unnest(moved_segments, moved_from, moved_lengths) AS moved (segment_id, at, length)
        ON moved.segment_id = e.segment_id AND moved.at = e."offset"
           AND moved.length >= coalesce(e.record_size, e.length)
     WHERE e.segment_id = ANY (sources) AND moved.at IS NULL;
    IF missed > 0 OR NOT (SELECT bool_and(segment_is_accounted(id)) FROM unnest(sources) id) THEN
        RETURN false;
    END IF;
    -- Before the extents are held: it takes half as long as they do.
    INSERT INTO change (kind, body) VALUES ('rewrite', jsonb_build_object(
        'target', target, 'segments', to_jsonb(moved_segments),
        'from', to_jsonb(moved_from), 'to', to_jsonb(moved_to)));
    UPDATE extent e SET segment_id = target, "offset" = moved.to_offset
      FROM unnest(moved_segments, moved_from, moved_to) AS moved (segment_id, at, to_offset)
     WHERE e.segment_id = moved.segment_id AND e."offset" = moved.at
       AND coalesce(e.segment_id = moved.segment_id, false);
    PERFORM segments_stored(ARRAY[target]);
    FOREACH source IN ARRAY ARRAY(SELECT unnest(sources) AS id ORDER BY id) LOOP
        PERFORM bury(source, grace, target);
    END LOOP;
    RETURN true;
END
$$;
