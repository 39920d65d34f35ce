-- The changes that only this database has.
CREATE TEMP TABLE own_change (
    id bigint, kind text, bucket_id uuid, key text, body jsonb, has_extents boolean, former jsonb
) ON COMMIT DROP;
-- The rows that they changed. `columns` is known only for versions, and may include 'extents'.
CREATE TEMP TABLE touched (tbl text, key jsonb, op text, columns text[]) ON COMMIT DROP;
-- A digest of each column of some rows, as it was before these changes.
CREATE TEMP TABLE base (tbl text, key jsonb, digests jsonb) ON COMMIT DROP;
