-- PostgreSQL trusts a B-tree. After a table page was lost, new rows take its slots, and the old index entries lead to
-- them. These conditions use an index and then test the row too. Use them to find versions and extents.
--
-- The planner must inline them, so pass no subquery or volatile expression. Tables that change less often are guarded
-- when they are written instead; see storage_nodes/journal/sql/slots.sql.

CREATE OR REPLACE FUNCTION same(found anycompatible, wanted anycompatible) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT found = wanted AND coalesce(found = wanted, false)
$$;

-- Each row is compared with each element, so the list should have at most a few thousand.
CREATE OR REPLACE FUNCTION among(found uuid, wanted uuid[]) RETURNS boolean LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT found = ANY (wanted) AND coalesce(found = ANY (wanted), false)
$$;

CREATE OR REPLACE FUNCTION key_within(found text, start text, upper text) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT found >= start AND found < upper AND coalesce(found >= start AND found < upper, false)
$$;
