-- A restore or a merge of two histories can bring MFA Delete to a bucket without versioning, in which
-- a plain delete or an overwrite would destroy data.
CREATE OR REPLACE FUNCTION mfa_enable_versioning(the_bucket uuid) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE bucket SET versioning = 'Enabled'
     WHERE versioning <> 'Enabled' AND id IN (SELECT the_bucket UNION SELECT id FROM segment_buckets(the_bucket));
END
$$;

CREATE OR REPLACE FUNCTION mfa_recovered() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    device_ids text := pg_get_serial_sequence('second_factor', 'id');
    step bigint := floor(extract(epoch FROM clock_timestamp()) / 30);
BEGIN
    PERFORM mfa_enable_versioning(bucket_id) FROM bucket_document WHERE kind = 'mfa_delete';
    -- A new device must not get the id of a deleted one that MFA Delete admits.
    PERFORM setval(device_ids, greatest(nextval(device_ids), max((body::jsonb ->> 'last_device')::bigint)))
       FROM bucket_document WHERE kind = 'mfa_delete' HAVING count(*) > 0;
    -- The use of the latest codes may not have reached the journal.
    UPDATE second_factor SET last_step = step WHERE last_step < step;
END
$$;
