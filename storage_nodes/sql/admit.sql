-- segments_admit: may newly appended bytes be committed? One answer per given id, in its order.
-- 'open'    bytes appended to a pack segment: it must still be open in the epoch they were written in
-- 'writing' an upload's own segment: it must still be the writer's, in its epoch
-- 'shared'  a segment written for several uploads: likewise, or stored since another of them committed
CREATE OR REPLACE FUNCTION segments_admit(ids uuid[], epochs integer[], kinds text[])
RETURNS boolean[] LANGUAGE plpgsql AS $$
DECLARE
    answer boolean[] := array_fill(false, ARRAY[cardinality(ids)]);
    it record;
BEGIN
    -- Whoever commits first makes a shared segment stored (segments_stored): two who held it FOR SHARE and
    -- both wanted to would wait for each other.
    IF 'shared' = ANY (kinds) THEN
        PERFORM 1 FROM segment s
          WHERE s.id = ANY (ARRAY(SELECT id FROM unnest(ids, kinds) AS asked (id, kind) WHERE kind = 'shared'))
          ORDER BY s.id FOR NO KEY UPDATE;
    END IF;
    -- What a row that was waited for has become is what FOR SHARE returns.
    FOR it IN
        SELECT s.id, s.state, s.epoch FROM segment s WHERE s.id = ANY (ids) ORDER BY s.id FOR SHARE
    LOOP
        FOR at IN 1 .. cardinality(ids) LOOP
            IF ids[at] = it.id THEN
                answer[at] := it.epoch = epochs[at]
                    AND (it.state = kinds[at] OR kinds[at] = 'shared' AND it.state IN ('writing', 'stored'));
            END IF;
        END LOOP;
    END LOOP;
    RETURN answer;
END
$$;
