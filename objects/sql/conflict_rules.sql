-- What two copies' retentions of one version become, in every engine. See docs/adr/0039-one-table-of-conflict-rules.md.
-- The arguments and results have the columns lock_mode and lock_until. A result is empty if neither is in force.

-- The later date in the stricter mode. A version has one retention, and any other would end a promise early.
CREATE OR REPLACE FUNCTION merged_retention(one jsonb, other jsonb, moment timestamptz) RETURNS jsonb
LANGUAGE sql STABLE AS $$
    SELECT jsonb_strip_nulls(jsonb_build_object(
        'lock_mode', min(it ->> 'lock_mode'),  -- COMPLIANCE sorts before GOVERNANCE
        'lock_until', max((it ->> 'lock_until')::timestamptz)))
    FROM (VALUES (one), (other)) sides (it) WHERE (it ->> 'lock_until')::timestamptz > moment
$$;

-- Whether `one` alone keeps both promises. Only then does a replica take it: each site keeps its own copy and
-- promise, and must not get a compliance date that nobody set from an ordinary change at the other.
CREATE OR REPLACE FUNCTION retention_covers(one jsonb, other jsonb, moment timestamptz) RETURNS boolean
LANGUAGE sql STABLE AS $$
    SELECT merged_retention(one, NULL, moment) = merged_retention(one, other, moment)
$$;

-- For a `later` retention that is known to have replaced the `earlier`. Whoever turned governance into compliance
-- had the right to end the governance, so its date is no longer promised.
CREATE OR REPLACE FUNCTION successive_retention(earlier jsonb, later jsonb, moment timestamptz) RETURNS jsonb
LANGUAGE sql STABLE AS $$
    SELECT merged_retention(later, CASE
        WHEN earlier ->> 'lock_mode' = 'GOVERNANCE' AND merged_retention(later, NULL, moment) ->> 'lock_mode' = 'COMPLIANCE'
        THEN NULL ELSE earlier END, moment)
$$;
