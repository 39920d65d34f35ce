-- A version's replication state on its way to a bucket's next home cell. See docs/formats/namespace.md.
--
-- Only a home has links, and the next one creates them with the same ids. Until then, `replication_handover`
-- holds what would be in the tables of selections, transfers and plain replicas.

-- Whether the bucket's rules wait for this cell to become its home, or for something that the cell lacks.
CREATE OR REPLACE FUNCTION has_dormant_replication(the_bucket uuid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN EXISTS (SELECT FROM namespace_holding WHERE bucket_id = the_bucket AND dormant ? 'replication');
END
$$;

-- The version's state by link id, or NULL if it has none.
CREATE OR REPLACE FUNCTION version_destinations(v version) RETURNS jsonb LANGUAGE sql STABLE AS $$
    WITH facts (link_id, name, value) AS (
        SELECT link_id, 'is_selected', 'true'::jsonb FROM replication_selection WHERE version_id = v.id
        UNION ALL
        SELECT link_id, 'waiting', jsonb_agg(action ORDER BY first) FROM (
            SELECT link_id, action, min(id) AS first FROM replication_transfer
            WHERE version_id = v.id AND action <> 'delete' GROUP BY 1, 2) actions
        GROUP BY link_id
        UNION ALL
        SELECT link_id, 'since', to_jsonb(floor(extract(epoch FROM min(since)))::bigint) FROM replication_transfer
        WHERE version_id = v.id AND action <> 'delete' GROUP BY link_id
        UNION ALL
        SELECT l.id, 'copies', coalesce(p.former_ids, '[]') || to_jsonb(p.remote_id)
        FROM replication_link l, LATERAL (
            SELECT * FROM replication_plain_replica
            WHERE link_id = l.id AND identity = coalesce(v.source_id, v.id) OFFSET 0) p
        WHERE l.bucket_id = v.bucket_id)
    SELECT nullif(coalesce(jsonb_object_agg(link_id, state), '{}') || coalesce(
        (SELECT destinations FROM replication_handover WHERE version_id = v.id), '{}'), '{}')
    FROM (SELECT link_id, jsonb_object_agg(name, value) AS state FROM facts GROUP BY link_id) links
$$;

-- Replace a version's state by what another cell has sent, which may be null. The caller holds the key's lock.
CREATE OR REPLACE FUNCTION put_handover(the_bucket uuid, the_version uuid, sent jsonb) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM replication_selection WHERE version_id = the_version;
    DELETE FROM replication_transfer WHERE version_id = the_version AND action <> 'delete';
    IF jsonb_typeof(sent) = 'object' THEN
        INSERT INTO replication_handover (version_id, bucket_id, destinations) VALUES (the_version, the_bucket, sent)
        ON CONFLICT (version_id) DO UPDATE SET (bucket_id, destinations) = (the_bucket, sent);
    ELSE
        DELETE FROM replication_handover WHERE version_id = the_version;
    END IF;
END
$$;

-- Before a former home deletes its links. Their selections stay, but their transfers and plain replicas do not.
CREATE OR REPLACE FUNCTION hand_over_links(the_bucket uuid) RETURNS void LANGUAGE sql AS $$
    INSERT INTO replication_handover (version_id, bucket_id, destinations)
    SELECT v.id, v.bucket_id, version_destinations(v) FROM (
        SELECT t.version_id FROM replication_transfer t JOIN replication_link l ON l.id = t.link_id
        WHERE l.bucket_id = the_bucket AND t.action <> 'delete'
        UNION
        SELECT unnest(ARRAY[p.identity, replica_alias(the_bucket, p.identity)])
        FROM replication_plain_replica p JOIN replication_link l ON l.id = p.link_id WHERE l.bucket_id = the_bucket
    ) wanted (id) JOIN version v ON v.id = wanted.id
    WHERE v.bucket_id = the_bucket AND v.replication IS NOT NULL
    ON CONFLICT (version_id) DO UPDATE SET destinations = excluded.destinations
$$;

-- `copies` has a version's ids at a plain server, oldest first.
CREATE OR REPLACE FUNCTION add_plain_replica(the_link uuid, the_identity uuid, copies jsonb) RETURNS void
LANGUAGE sql AS $$
    INSERT INTO replication_plain_replica (id, link_id, identity, remote_id, former_ids)
    SELECT gen_random_uuid(), the_link, the_identity, copies ->> -1, copies - -1 WHERE copies ->> -1 IS NOT NULL
    ON CONFLICT DO NOTHING
$$;

-- Once the bucket has links, turn a version's handover into their rows. The caller holds the key's lock.
CREATE OR REPLACE FUNCTION take_handover(v version) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    held jsonb;
    one record;
    waiting text;
BEGIN
    DELETE FROM replication_handover
    WHERE version_id = v.id AND EXISTS (SELECT FROM replication_link WHERE bucket_id = v.bucket_id)
    RETURNING destinations INTO held;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    FOR one IN SELECT key::uuid AS link_id, value AS state FROM jsonb_each(held) LOOP
        -- Also for a link that is gone, so that `adopt_version` infers no other.
        IF one.state ? 'is_selected' THEN
            PERFORM select_version(one.link_id, v.id);
        END IF;
        CONTINUE WHEN NOT EXISTS (SELECT FROM replication_link WHERE id = one.link_id AND bucket_id = v.bucket_id);
        PERFORM add_plain_replica(one.link_id, coalesce(v.source_id, v.id), one.state -> 'copies');
        FOR waiting IN SELECT jsonb_array_elements_text(one.state -> 'waiting') LOOP
            PERFORM queue_transfer(one.link_id, waiting, v, waiting <> 'amend') WHERE NOT EXISTS (
                SELECT FROM replication_transfer WHERE version_id = v.id AND link_id = one.link_id AND action = waiting);
        END LOOP;
        -- The former home may have sent it since, and a plain server would get a second copy.
        UPDATE replication_transfer
        SET since = queued, attempted_at = CASE WHEN action <> 'amend' THEN queued END
        FROM to_timestamp((one.state ->> 'since')::bigint) queued
        WHERE version_id = v.id AND link_id = one.link_id AND action <> 'delete' AND since > queued;
    END LOOP;
END
$$;

-- At a home whose rules are dormant, a change of tags, ACL or lock waits in the version's handover.
CREATE OR REPLACE FUNCTION hold_amend(v version) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    held jsonb;
BEGIN
    IF NOT has_dormant_replication(v.bucket_id)
       OR EXISTS (SELECT FROM bucket_document WHERE bucket_id = v.bucket_id AND kind = 'cell_role' AND body <> 'fenced') THEN
        RETURN;
    END IF;
    SELECT jsonb_object_agg(key, CASE WHEN value -> 'waiting' ? 'amend' THEN value ELSE
        value || jsonb_build_object('waiting', coalesce(value -> 'waiting', '[]') || '"amend"') END)
    INTO held FROM jsonb_each(version_destinations(v));
    PERFORM put_handover(v.bucket_id, v.id, held);
END
$$;

-- Select a version that was written while the rules were dormant. `paused` has that time for each destination.
CREATE OR REPLACE FUNCTION select_missed(the_version uuid, paused jsonb) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    v version;
    the_link uuid;
BEGIN
    SELECT * INTO v FROM version WHERE same(id, the_version) AND replication IS NULL;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    FOR the_link IN
        SELECT l.id FROM replication_link l
        WHERE l.bucket_id = v.bucket_id AND l.id IN (SELECT link_id FROM wanted_links(v, v.tags))
          AND v.last_modified >= to_timestamp((paused ->> l.destination)::bigint)
          -- As `confine_rename_marker` does.
          AND NOT EXISTS (
              SELECT FROM object_rename r WHERE v.is_marker AND r.marker_id = v.id AND l.id NOT IN (
                  SELECT link_id FROM matching_links(
                      v.bucket_id, r.key, coalesce((SELECT tags FROM version WHERE same(id, r.version_id)), '{}'))))
    LOOP
        IF select_version(the_link, v.id) THEN
            PERFORM queue_transfer(the_link, 'put', v, false);
        END IF;
    END LOOP;
END
$$;

-- A selection with this in place of its link's id is undecided: only the owner's repair sends the version there.
CREATE OR REPLACE FUNCTION undecided_id(the_link uuid) RETURNS uuid LANGUAGE sql IMMUTABLE AS $$
    SELECT md5('undecided ' || the_link::text)::uuid
$$;

CREATE OR REPLACE FUNCTION undecided_links(v version) RETURNS uuid[] LANGUAGE plpgsql STABLE AS $$
DECLARE
    selected uuid[] := ARRAY(SELECT link_id FROM replication_selection WHERE version_id = v.id);
BEGIN
    RETURN ARRAY(SELECT id FROM replication_link
                 WHERE bucket_id = v.bucket_id AND undecided_id(id) = ANY (selected) AND id <> ALL (selected));
END
$$;

-- `links` match a version without a handover now, but may not have when it was written.
CREATE OR REPLACE FUNCTION leave_undecided(v version, links uuid[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM select_version(undecided_id(id), v.id) FROM unnest(links) id;
    PERFORM namespace_notify('conflict', name, format(
        '%1$s: Some versions are not replicated, because their former home cell did not say where they were going.'
        ' `objstore replication verify %1$s` lists them under each destination whose rule matches them.'
        ' Add --repair to send them there.', name))
    FROM bucket WHERE id = v.bucket_id AND links <> '{}';
END
$$;

-- For a version that both copies of a merge have: the former home may have sent it to a plain server too.
CREATE OR REPLACE FUNCTION merge_copies(v version, sent jsonb) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    one record;
BEGIN
    IF jsonb_typeof(sent) IS DISTINCT FROM 'object' THEN
        RETURN;
    END IF;
    PERFORM take_handover(v);
    FOR one IN SELECT id, sent -> id::text -> 'copies' AS copies FROM replication_link
               WHERE bucket_id = v.bucket_id AND sent -> id::text ? 'copies' LOOP
        PERFORM add_plain_replica(one.id, coalesce(v.source_id, v.id), one.copies);
        UPDATE replication_plain_replica p
        SET former_ids = (SELECT coalesce(jsonb_agg(DISTINCT copy), '[]')
                          FROM jsonb_array_elements_text(coalesce(p.former_ids, '[]') || one.copies) copy
                          WHERE copy NOT IN ('', p.remote_id))
        WHERE link_id = one.id AND identity = coalesce(v.source_id, v.id)
          AND NOT (coalesce(former_ids, '[]') || to_jsonb(remote_id)) @> one.copies;
    END LOOP;
END
$$;

-- For a version that a merge has just added to its home, whose rules have treated it as a new one.
CREATE OR REPLACE FUNCTION merge_handover(v version, sent jsonb) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    undecided uuid[];
    is_doubtful boolean;
    -- An earlier release handed the bucket over, so what was sent may name links that have other ids now.
    has_new_ids boolean := EXISTS (
        SELECT FROM namespace_holding WHERE bucket_id = v.bucket_id AND epoch > 0 AND replication_links IS NULL);
BEGIN
    IF v.replication IS NULL THEN
        -- The other copy's rules were dormant, or it ran release 0.5.0, which can lose a status when it closes a home.
        is_doubtful := has_new_ids OR sent IS NOT DISTINCT FROM '{}';
        -- It has missed the backfill of any newer rule.
        PERFORM resync_version(v.id, ARRAY(
            SELECT l.id FROM replication_link l JOIN bucket_document d USING (bucket_id)
            WHERE bucket_id = v.bucket_id AND d.kind = 'replication' AND (is_doubtful OR v.last_modified < d.changed)));
        UPDATE replication_transfer SET action = 'repair'
        WHERE version_id = v.id AND action = 'put' AND has_tombstone(v.bucket_id, v.key, coalesce(v.source_id, v.id));
        PERFORM leave_undecided(v, ARRAY(SELECT link_id FROM wanted_links(v, v.tags)
                                         WHERE is_doubtful AND (rule ->> 'existing_objects')::boolean IS NOT TRUE));
    ELSIF jsonb_typeof(sent) = 'object' AND (
        NOT has_new_ids
        OR EXISTS (SELECT FROM replication_link
                   WHERE bucket_id = v.bucket_id AND sent ?| ARRAY[id::text, undecided_id(id)::text])
    ) THEN
        PERFORM put_handover(v.bucket_id, v.id, sent);
        PERFORM take_handover(v);
        -- A lock has brought it back, and its delete may have been replicated.
        IF has_tombstone(v.bucket_id, v.key, coalesce(v.source_id, v.id)) AND v.replication <> 'REPLICA' THEN
            DELETE FROM replication_transfer WHERE version_id = v.id AND action IN ('put', 'repair');
            PERFORM queue_transfer(l.id, 'repair', v, false)
            FROM replication_link l WHERE l.bucket_id = v.bucket_id AND sent -> l.id::text ? 'is_selected';
        END IF;
    ELSIF v.replication = 'PENDING' THEN
        -- Nothing shows what the other copy's rules were when it was written.
        undecided := ARRAY(SELECT link_id FROM wanted_links(v, v.tags)
                           WHERE (rule ->> 'existing_objects')::boolean IS NOT TRUE);
        PERFORM leave_undecided(v, undecided);
        DELETE FROM replication_selection WHERE version_id = v.id AND link_id = ANY (undecided);
        DELETE FROM replication_transfer WHERE version_id = v.id AND link_id = ANY (undecided) AND action <> 'delete';
    END IF;
    IF NOT has_dormant_replication(v.bucket_id) THEN
        DELETE FROM replication_handover WHERE version_id = v.id;  -- if no link is left to take it
        PERFORM settle_replication(v.id);
    END IF;
END
$$;
