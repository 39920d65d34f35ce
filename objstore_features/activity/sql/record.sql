-- record_activity: add one process's batch (objstore_features/activity/recorder.py) to the history, and trim what it adds to.
-- It is one statement, so a stalled process cannot hold its locks, and it uses the database's clock.
CREATE OR REPLACE FUNCTION record_activity(batch jsonb) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    tenants uuid[];
BEGIN
    -- Statistics are not worth waiting for the disk or a standby.
    SET LOCAL synchronous_commit = off;
    SET LOCAL lock_timeout = '2s';
    PERFORM pg_advisory_xact_lock(hashtext('objstore activity'));

    WITH written AS (
        INSERT INTO traffic_sample AS s
            (tenant_id, step_s, at, client_errors, server_errors, bytes_in, bytes_out, latencies)
        SELECT t.tenant_id, step::integer,
               to_timestamp(floor(extract(epoch FROM now()) / step::integer) * step::integer),
               t.client_errors, t.server_errors, t.bytes_in, t.bytes_out, t.latencies
          FROM jsonb_populate_recordset(NULL::traffic_sample, batch -> 'traffic') t,
               jsonb_array_elements_text(batch -> 'steps_s') step
        ON CONFLICT (tenant_id, step_s, at) DO UPDATE SET
            client_errors = s.client_errors + excluded.client_errors,
            server_errors = s.server_errors + excluded.server_errors,
            bytes_in = s.bytes_in + excluded.bytes_in,
            bytes_out = s.bytes_out + excluded.bytes_out,
            latencies = ARRAY(SELECT a + b FROM unnest(s.latencies, excluded.latencies) pair (a, b))
        RETURNING tenant_id, step_s, at)
    DELETE FROM traffic_sample s USING written w
     WHERE (s.tenant_id, s.step_s) = (w.tenant_id, w.step_s)
       AND s.at < w.at - make_interval(secs => w.step_s * (batch ->> 'kept_steps')::integer);

    INSERT INTO daily_traffic AS d (day, tenant_id, bucket, requests, bytes_in, bytes_out)
    SELECT (now() AT TIME ZONE 'UTC')::date, (one ->> 0)::uuid, one ->> 1,
           (one ->> 2)::bigint, (one ->> 3)::bigint, (one ->> 4)::bigint
      FROM jsonb_array_elements(batch -> 'daily') one
    ON CONFLICT (tenant_id, day, bucket) DO UPDATE SET
        requests = d.requests + excluded.requests,
        bytes_in = d.bytes_in + excluded.bytes_in,
        bytes_out = d.bytes_out + excluded.bytes_out;

    -- Temporary credentials count for the key that they came from, because they end with it.
    INSERT INTO access_key_use AS u (key_id, at)
    SELECT id, now() FROM access_key WHERE id = ANY (ARRAY(
        SELECT coalesce((SELECT source_key_id FROM iam_session
                          WHERE starts_with(used, 'session:') AND id = substr(used, 9)), used)
          FROM jsonb_array_elements_text(batch -> 'credentials') used))
    ON CONFLICT (key_id) DO UPDATE SET at = excluded.at WHERE u.at < now() - interval '1 minute';

    -- A request that was not authenticated concerns the owner of its bucket.
    WITH written AS (
        INSERT INTO failed_request
            (tenant_id, at, count, operation, resource, status, code, reason, principal, address, request_id,
             explanation)
        SELECT coalesce(f.tenant_id, (SELECT tenant_id FROM bucket WHERE name = given ->> 'bucket'),
                        '00000000-0000-0000-0000-000000000000'),
               f.at, f.count, f.operation, f.resource, f.status, f.code, f.reason, f.principal, f.address,
               f.request_id, coalesce(f.explanation, '{}')
          FROM jsonb_array_elements(batch -> 'failures') given,
               jsonb_populate_record(NULL::failed_request, given) f
        RETURNING tenant_id)
    SELECT array_agg(DISTINCT tenant_id) INTO tenants FROM written;
    DELETE FROM failed_request WHERE id = ANY (ARRAY(
        SELECT surplus.id FROM unnest(tenants) tenant, LATERAL (
            SELECT id FROM failed_request WHERE tenant_id = tenant
             ORDER BY id DESC OFFSET (batch ->> 'kept_failures')::integer) surplus));
END
$$;

-- append_to_watch: add one process's latest requests (objstore_features/activity/live.py) to a live view, and keep the last ones.
CREATE OR REPLACE FUNCTION append_to_watch(batch jsonb) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    SET LOCAL synchronous_commit = off;
    SET LOCAL lock_timeout = '1s';
    UPDATE request_watch
       SET seen = seen + (batch ->> 'seen')::bigint,
           requests = jsonb_path_query_array(requests || (batch -> 'requests'), '$[last + 1 - $keep to last]', batch)
     WHERE id = (batch ->> 'id')::bigint;
END
$$;
