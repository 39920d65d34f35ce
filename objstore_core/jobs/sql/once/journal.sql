-- The journal's rows, and what every configuration table shares: revisions and their `change` rows.

CREATE SEQUENCE change_id_seq;

CREATE TABLE change (
    id bigint NOT NULL DEFAULT nextval('change_id_seq'),
    -- Ids commit out of order: readers take rows below pg_snapshot_xmin, ordered by (xid, id).
    xid xid8 NOT NULL DEFAULT pg_current_xact_id(),
    at timestamptz NOT NULL DEFAULT now(),
    kind text NOT NULL,
    bucket_id uuid,
    key text COLLATE "C",
    seq bigint,
    body jsonb NOT NULL DEFAULT '{}'
) PARTITION BY RANGE (at);
-- The order readers go by, and the one index writers pay for.
CREATE INDEX change_order ON change (xid, id);
CREATE TABLE change_default PARTITION OF change DEFAULT;

-- One counter for every configuration row: a row that was deleted and made anew never repeats a
-- revision, so "the same revision" always means "the same row".
CREATE SEQUENCE revision_seq;

-- How far the journal on the drives is. One row, made by the first round of the `journal` job.
--
-- lineage: one history of changes; a new one begins with a snapshot. A database that was restored to an
-- earlier state writes other changes under the same transaction ids: it must not go on in the old one.
CREATE TABLE journal_state (
    single boolean PRIMARY KEY DEFAULT true CHECK (single),
    lineage uuid NOT NULL,
    origin text NOT NULL,
    number bigint NOT NULL CHECK (number >= 0),
    -- Every change up to here is on drives.
    xid xid8 NOT NULL DEFAULT '0',
    id bigint NOT NULL DEFAULT 0,
    copied timestamptz,
    -- The two newest complete snapshots; what is older than the second is collected.
    snapshot bigint,
    snapshot_bytes bigint NOT NULL DEFAULT 0,
    snapshot_at timestamptz,
    previous_snapshot bigint,
    -- Written since the newest snapshot began.
    segments integer NOT NULL DEFAULT 0,
    bytes bigint NOT NULL DEFAULT 0,
    tended timestamptz
);
