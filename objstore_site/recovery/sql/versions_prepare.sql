-- What both kinds of merge need to move versions. `versions_apply.sql` carries out the decisions.

CREATE FUNCTION later.is_locked(hold boolean, until timestamptz) RETURNS boolean LANGUAGE sql STABLE
    RETURN hold OR coalesce(retention_holds(until), false);

-- The versions to insert or replace, and whether they take the journal's extents.
CREATE TEMP TABLE incoming (LIKE version) ON COMMIT DROP;
ALTER TABLE incoming ADD takes_extents boolean NOT NULL, ADD is_new boolean NOT NULL;
CREATE TEMP TABLE outgoing (id uuid) ON COMMIT DROP;
-- What an operator should know, one sentence each.
CREATE TEMP TABLE remark (text text) ON COMMIT DROP;
-- The buckets that a restore leaves as they are now (cells.py), and the versions that this concerns.
CREATE TEMP TABLE shared_bucket (id uuid) ON COMMIT DROP;
CREATE TEMP TABLE shared_version (id uuid) ON COMMIT DROP;
