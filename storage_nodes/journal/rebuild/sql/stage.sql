-- Where a snapshot's rows and the changes since are put before they are judged. All of it is gone with the
-- transaction.
CREATE TEMP TABLE event (
    xid bigint NOT NULL,
    id bigint NOT NULL,
    payload jsonb NOT NULL,
    kind text GENERATED ALWAYS AS (payload ->> 'kind') STORED,
    seq bigint GENERATED ALWAYS AS ((payload ->> 'seq')::bigint) STORED
) ON COMMIT DROP;
