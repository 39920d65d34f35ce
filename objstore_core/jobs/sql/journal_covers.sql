-- journal_covers: what transactions below this one changed is on the drives; 0 before the first snapshot.
-- True of what the asking statement sees, whose changes it sees as well: compare nothing else with it.
CREATE OR REPLACE FUNCTION journal_covers() RETURNS xid8 LANGUAGE sql STABLE AS $$
    SELECT coalesce((
        SELECT coalesce(
            (SELECT c.xid FROM change c WHERE (c.xid, c.id) > (s.xid, s.id)
              ORDER BY c.xid, c.id LIMIT 1),
            '18446744073709551615')
          FROM journal_state s WHERE s.snapshot IS NOT NULL), '0')
$$;
