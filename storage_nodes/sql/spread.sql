-- segment_queue_spread: queue a rebalance of one segment if a zone, host or node holds more of its shards
-- than it can lose, while another has a drive to spare. That happens when the writer could not reach some
-- drives, or chose them before a host joined. The rule is that of `_excess` in cluster/balance.py.
CREATE OR REPLACE FUNCTION segment_queue_spread(the_id uuid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    it record;
BEGIN
    SELECT s.drives, s.state, s.storage_policy,
           coalesce(nullif(split_part(s.storage_policy, '@', 2), ''), 'default') AS group_name,
           CASE WHEN s.layout = 'coded' AND starts_with(s.storage_policy, 'ec-')
               THEN split_part(split_part(s.storage_policy, '@', 1), '-', 3)::integer ELSE 1 END AS cap
      INTO it FROM segment s WHERE s.id = the_id;
    -- Copies that wait to be erasure-coded are placed anew by that.
    IF NOT FOUND OR NOT (it.state = 'stored' OR it.state = 'sealed' AND it.storage_policy LIKE 'rep-%') THEN
        RETURN;
    END IF;
    IF EXISTS (
        SELECT FROM (
            SELECT domain.kind, count(*) FILTER (WHERE d.id = ANY (it.drives)) AS shards,
                   bool_or(d.id <> ALL (it.drives)) AS has_spare
              FROM drive d JOIN node n ON n.id = d.node_id,
                   LATERAL (VALUES
                       ('zone', n.zone_id::text),
                       ('host', n.zone_id || ' ' || regexp_replace(n.address, ':[^:]*$', '')),
                       ('node', n.id::text)) AS domain (kind, name)
             WHERE d.id = ANY (it.drives)
                OR d.state = 'active' AND n.state = 'up' AND d.weight > 0 AND d.group_name = it.group_name
             GROUP BY domain.kind, domain.name) domains
         GROUP BY kind HAVING bool_or(shards > it.cap) AND bool_or(shards < it.cap AND has_spare)
    ) THEN
        PERFORM owe('rebalance', the_id::text, 0, NULL, '{"segment": true}');
    END IF;
END
$$;
