-- Finished jobs, and leases' tokens.

CREATE SEQUENCE job_token_seq;

CREATE TABLE job_done (
    LIKE job INCLUDING DEFAULTS,
    finished timestamptz NOT NULL DEFAULT now(),
    outcome text NOT NULL CHECK (outcome IN ('done', 'failed', 'cancelled')),
    PRIMARY KEY (finished, id)
) PARTITION BY RANGE (finished);
CREATE TABLE job_done_default PARTITION OF job_done DEFAULT;
CREATE INDEX job_done_id ON job_done (id);
CREATE INDEX job_done_family ON job_done (family, finished);
