-- The backlog is written by triggers on `version`, in the transaction of the change. The rules that apply are
-- therefore those of that moment, since an edit waits for the bucket's lock, and the journal has both or neither.

-- For each link, the enabled rule of the highest priority that matches, as ReplicationConfiguration.matching
-- finds it. With NULL tags, the rules' tags are ignored.
CREATE OR REPLACE FUNCTION matching_links(the_bucket uuid, the_key text, the_tags jsonb)
RETURNS TABLE (link_id uuid, is_tracked boolean, rule jsonb) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT DISTINCT ON (l.id) l.id, l.is_tracked, r.one
    FROM bucket_document d,
         jsonb_array_elements(d.body::jsonb -> 'rules') WITH ORDINALITY AS r (one, place),
         LATERAL (SELECT * FROM replication_link k
                  WHERE k.bucket_id = the_bucket AND k.destination = r.one ->> 'destination' OFFSET 0) l
    WHERE d.bucket_id = the_bucket AND d.kind = 'replication' AND (r.one ->> 'enabled')::boolean
      AND starts_with(the_key, coalesce(r.one ->> 'prefix', ''))
      AND (the_tags IS NULL OR the_tags @> (r.one -> 'tags'))
    ORDER BY l.id, coalesce((r.one ->> 'priority')::bigint, 0) DESC, r.place;
END
$$;

-- The same, without the links whose rule leaves this version out.
CREATE OR REPLACE FUNCTION wanted_links(v version, the_tags jsonb)
RETURNS TABLE (link_id uuid, is_tracked boolean, rule jsonb) LANGUAGE sql STABLE AS $$
    SELECT * FROM matching_links(v.bucket_id, v.key, the_tags) m
    WHERE NOT v.is_marker OR (m.rule ->> 'delete_markers')::boolean AND v.headers <> lifecycle_marker_headers()
$$;

-- Whether the selection is new.
CREATE OR REPLACE FUNCTION select_version(the_link uuid, the_version uuid) RETURNS boolean
LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO replication_selection (link_id, version_id) VALUES (the_link, the_version) ON CONFLICT DO NOTHING;
    RETURN FOUND;
END
$$;

-- `may_be_there` lets the sender ask before it sends the bytes. A plain server cannot tell by identity.
CREATE OR REPLACE FUNCTION queue_transfer(the_link uuid, the_action text, v version, may_be_there boolean)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO replication_transfer (link_id, action, key, version_id, size, is_marker, attempts, last_error,
                                      attempted_at)
    VALUES (the_link, the_action, v.key,
            CASE WHEN the_action = 'delete' THEN coalesce(v.source_id, v.id) ELSE v.id END,
            CASE WHEN the_action IN ('amend', 'delete') THEN 0 ELSE v.size END, v.is_marker, 0, '',
            CASE WHEN may_be_there AND NOT is_plain_link(the_link) THEN now() END);
    -- For a destination that goes back to before the delete (sending/catch_up.py).
    IF the_action = 'delete' THEN
        INSERT INTO replication_tombstone (id, bucket_id)
        SELECT tombstone_id(l.id, v.key, coalesce(v.source_id, v.id)), v.bucket_id
        FROM replication_link l JOIN remote r ON r.id = l.remote_id WHERE l.id = the_link AND r.is_objstore
        ON CONFLICT DO NOTHING;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION is_plain_link(the_link uuid) RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT EXISTS (SELECT FROM replication_link l JOIN remote r ON r.id = l.remote_id
                   WHERE l.id = the_link AND NOT r.is_objstore)
$$;

-- Take over a version that another cell or an earlier release handled. Without a handover, its selections have to be
-- inferred from its one status for all links.
CREATE OR REPLACE FUNCTION adopt_version(v version) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    is_inherited boolean;
    queued uuid[];
    upgraded uuid[];
    undecided uuid[] := '{}';
    links uuid[];
    the_link uuid;
BEGIN
    PERFORM take_handover(v);
    SELECT bool_or(l.is_inherited), array_agg(l.id) FILTER (WHERE l.history = '') INTO is_inherited, upgraded
    FROM replication_link l WHERE l.bucket_id = v.bucket_id AND NOT l.is_tracked;
    IF is_inherited IS NULL OR v.replication = 'REPLICA' OR EXISTS (
        -- If the links have new ids, a former home's selections say nothing about them.
        SELECT FROM replication_selection s WHERE s.version_id = v.id
           AND (is_inherited OR EXISTS (SELECT FROM replication_link l WHERE l.id = s.link_id OFFSET 0))
    ) THEN
        RETURN;
    END IF;
    queued := ARRAY(SELECT link_id FROM replication_transfer WHERE version_id = v.id AND action <> 'delete');
    IF v.replication IN ('PENDING', 'FAILED') THEN
        IF undecided_links(v) <> '{}' THEN
            RETURN;
        END IF;
        undecided := ARRAY(
            SELECT w.link_id FROM wanted_links(v, v.tags) w, bucket_document d JOIN namespace_holding USING (bucket_id)
            WHERE NOT w.is_tracked AND w.link_id <> ALL (queued || upgraded)
              AND (w.rule ->> 'existing_objects')::boolean IS NOT TRUE
              AND d.bucket_id = v.bucket_id AND d.kind = 'replication'
              AND (v.last_modified < d.changed OR v.amended_at IS NOT NULL AND w.rule -> 'tags' <> '{}'));
        PERFORM leave_undecided(v, undecided);
    END IF;
    -- Only the links of release 0.2.0 select what does not wait. Otherwise a destination could get versions from
    -- before its rule. The first catch-up selects those that it has.
    links := ARRAY(
        SELECT link_id FROM (SELECT unnest(queued) UNION ALL
                             SELECT link_id FROM wanted_links(v, v.tags) WHERE NOT is_tracked) wanted (link_id)
        WHERE (v.replication IN ('PENDING', 'FAILED') OR link_id = ANY (upgraded)) AND link_id <> ALL (undecided));
    IF v.replication IS NULL THEN
        -- A marker that the rule would have sent if a user had made it. Ids begin with their time.
        IF v.is_marker AND v.id > ANY (links)
           AND EXISTS (SELECT FROM bucket_document WHERE bucket_id = v.bucket_id AND kind = 'lifecycle') THEN
            UPDATE version SET headers = lifecycle_marker_headers() WHERE same(id, v.id);
            PERFORM revise_version(v, jsonb_build_object('headers', lifecycle_marker_headers()));
        END IF;
        RETURN;
    END IF;
    -- Its tags may have changed since it was sent. Its status does not say where it went, but a replica's id does.
    links := links || ARRAY(
        SELECT link_id FROM wanted_links(v, NULL) w WHERE NOT is_tracked AND link_id <> ALL (links) AND EXISTS (
            SELECT FROM replication_plain_replica p
            WHERE p.link_id = w.link_id AND p.identity = coalesce(v.source_id, v.id)
            UNION ALL
            SELECT FROM replication_link l JOIN bucket b ON b.name = split_part(l.destination, ':', -1)
            WHERE l.id = w.link_id AND l.remote_id IS NULL
              AND EXISTS (SELECT FROM version WHERE same(id, replica_alias(b.id, v.id)) OFFSET 0)));
    FOREACH the_link IN ARRAY links LOOP
        IF the_link = ANY (queued) OR NOT is_plain_link(the_link) OR EXISTS (
            SELECT FROM replication_plain_replica
            WHERE link_id = the_link AND identity = coalesce(v.source_id, v.id)
        ) THEN
            IF select_version(the_link, v.id) AND queued = '{}' AND v.replication <> 'COMPLETED' THEN
                PERFORM queue_transfer(the_link, 'put', v, true);
            END IF;
        ELSIF (v.id > the_link OR v.replication <> 'COMPLETED') AND select_version(the_link, v.id) THEN
            PERFORM queue_transfer(the_link, 'put', v, false);  -- whatever its status says, it was never sent
        END IF;
    END LOOP;
END
$$;

-- The trigger of a new version that a rule matches.
CREATE OR REPLACE FUNCTION replicate_put() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    the_link uuid;
    the_action text := 'put';
    links uuid[] := ARRAY(SELECT id FROM replication_link WHERE bucket_id = NEW.bucket_id);
BEGIN
    -- Only an import or a merge comes with an ordinal. If it brings a deleted version back, destinations have tombstones.
    IF NEW.ordinal IS NOT NULL AND has_tombstone(NEW.bucket_id, NEW.key, coalesce(NEW.source_id, NEW.id)) THEN
        the_action := 'repair';
    END IF;
    -- Its status says that some link wants it, unless another cell set it. Parsing 1,000 rules to learn which would
    -- take milliseconds.
    IF cardinality(links) > 1 OR NEW.ordinal IS NOT NULL THEN
        links := ARRAY(SELECT link_id FROM wanted_links(NEW, NEW.tags));
    END IF;
    FOREACH the_link IN ARRAY links LOOP
        PERFORM select_version(the_link, NEW.id);
        PERFORM queue_transfer(the_link, the_action, NEW, false);
    END LOOP;
    RETURN NULL;
END
$$;

-- The links to which the rule that matches a replica does not send its changes.
CREATE OR REPLACE FUNCTION links_without_modifications(v version) RETURNS SETOF uuid LANGUAGE sql STABLE AS $$
    SELECT m.link_id FROM wanted_links(v, v.tags) m, bucket_document d
    WHERE v.replication = 'REPLICA' AND d.bucket_id = v.bucket_id AND d.kind = 'replication'
      AND CASE WHEN d.kind = 'replication'
               THEN d.body::jsonb -> 'rule_options' -> (m.rule ->> 'id') ->> 'replica_modifications' = 'false' END
$$;

-- The trigger of changed tags, ACL or lock. They go wherever the version went, whatever the rules say by now.
CREATE OR REPLACE FUNCTION replicate_amend() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM adopt_version(OLD);
    IF NEW.replication = 'REPLICA' THEN
        -- Its source may be any destination whose rule matches it, or once did.
        PERFORM select_version(link_id, NEW.id) FROM (
            SELECT link_id FROM wanted_links(OLD, OLD.tags)
            UNION SELECT link_id FROM wanted_links(NEW, NEW.tags)) links;
    END IF;
    IF current_origin() <> 'replication' THEN
        PERFORM hold_amend(NEW) WHERE NEW.replication <> 'REPLICA';
        PERFORM queue_transfer(link_id, 'amend', NEW, false) FROM (
            SELECT s.link_id FROM replication_selection s
            WHERE s.version_id = NEW.id AND EXISTS (SELECT FROM replication_link l WHERE l.id = s.link_id OFFSET 0)
            -- It may have been sent before the rules were removed and set again. An amend creates nothing.
            UNION SELECT link_id FROM wanted_links(OLD, OLD.tags) WHERE is_tracked
            UNION SELECT link_id FROM wanted_links(NEW, NEW.tags) WHERE is_tracked) links
        WHERE NEW.replication IS DISTINCT FROM 'REPLICA' OR link_id NOT IN (
            SELECT links_without_modifications(OLD) UNION SELECT links_without_modifications(NEW));
    END IF;
    RETURN NULL;
END
$$;

-- The trigger of a deleted version that has a replication status.
CREATE OR REPLACE FUNCTION replicate_delete() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    identity uuid := coalesce(OLD.source_id, OLD.id);
    is_expired boolean := current_operation() = 'lifecycle';
    waiting record;
BEGIN
    PERFORM take_handover(OLD);
    DELETE FROM replication_handover WHERE version_id = OLD.id;
    IF is_expired AND OLD.is_marker AND OLD.is_latest THEN
        PERFORM record_tombstone(OLD.bucket_id, OLD.key, identity, jsonb_build_object(
            'id', identity, 'last_modified', OLD.last_modified, 'ordinal', coalesce(OLD.ordinal, 0)));
    ELSIF OLD.replication = 'REPLICA' OR OLD.ordinal IS NOT NULL OR EXISTS (
        -- A repair at a destination could send the replica back.
        SELECT FROM replication_selection WHERE version_id = OLD.id AND NOT is_plain_link(link_id)
    ) THEN
        PERFORM record_tombstone(OLD.bucket_id, OLD.key, identity, NULL);
    END IF;
    DELETE FROM replication_selection WHERE version_id = OLD.id;
    -- What waited for this version can go now.
    FOR waiting IN SELECT link_id FROM replication_transfer WHERE version_id = OLD.id AND retry_at IS NOT NULL LOOP
        UPDATE replication_transfer SET retry_at = NULL
        WHERE link_id = waiting.link_id AND key = OLD.key AND retry_at IS NOT NULL;
    END LOOP;
    -- Each side applies its own lifecycle rules, and nothing that replication does is passed on.
    IF NOT is_expired AND current_origin() <> 'replication' THEN
        PERFORM queue_transfer(link_id, 'delete', OLD, false) FROM matching_links(OLD.bucket_id, OLD.key, '{}')
        WHERE (rule ->> 'version_deletes')::boolean;
    END IF;
    RETURN NULL;
END
$$;

-- The status that follows from a version's transfers and selections.
CREATE OR REPLACE FUNCTION replication_status(v version) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    status text;
    selections bigint;
    links bigint;
BEGIN
    IF v.replication = 'REPLICA' THEN
        RETURN v.replication;
    END IF;
    SELECT CASE WHEN max(attempts) >= 3 THEN 'FAILED' WHEN count(*) > 0 THEN 'PENDING' END INTO status
    FROM replication_transfer t WHERE version_id = v.id AND action <> 'delete' AND (action <> 'amend' OR EXISTS (
        SELECT FROM replication_selection s WHERE s.version_id = v.id AND s.link_id = t.link_id OFFSET 0));
    IF status IS NOT NULL OR v.replication = 'COMPLETED' THEN
        RETURN coalesce(status, 'COMPLETED');
    END IF;
    SELECT count(*), count(*) FILTER (WHERE EXISTS (SELECT FROM replication_link l WHERE l.id = s.link_id OFFSET 0))
    INTO selections, links FROM replication_selection s WHERE s.version_id = v.id;
    IF selections > links THEN
        IF undecided_links(v) <> '{}' THEN
            RETURN 'FAILED';
        END IF;
    END IF;
    RETURN CASE WHEN links > 0 THEN 'COMPLETED' END;
END
$$;

-- Store and journal the status of distinct versions. The caller holds their keys' locks.
CREATE OR REPLACE FUNCTION settle_replications(the_versions uuid[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    the_version uuid;
    v version;
    status text;
    completed uuid[] := '{}';
BEGIN
    FOREACH the_version IN ARRAY the_versions LOOP
        SELECT * INTO v FROM version WHERE same(id, the_version);
        CONTINUE WHEN NOT FOUND;
        status := replication_status(v);
        CONTINUE WHEN status IS NOT DISTINCT FROM v.replication;
        IF status = 'COMPLETED' THEN
            completed := completed || v.id;
        ELSE
            PERFORM revise_version(v, jsonb_build_object('replication', status));
        END IF;
    END LOOP;
    IF completed <> '{}' THEN
        -- revise_version for all at once: starting an UPDATE of this table costs more than a row does.
        WITH revised AS (
            UPDATE version SET replication = 'COMPLETED' WHERE among(id, completed)
            RETURNING id, bucket_id, key, is_null)
        INSERT INTO change (kind, bucket_id, key, seq, body)
        SELECT 'amend', bucket_id, key, nextval('version_seq'),
               jsonb_build_object('id', id, 'is_null', is_null, 'set', '{"replication": "COMPLETED"}'::jsonb)
        FROM revised;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION settle_replication(the_version uuid) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM settle_replications(ARRAY[the_version]);
END
$$;

-- Bring one version's backlog up to date. `backfill` names the links that are to get existing objects. Nothing
-- that has arrived is sent again, since it may have been deleted there. The caller holds the key's lock.
CREATE OR REPLACE FUNCTION resync_version(the_version uuid, backfill uuid[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    v version;
    the_link uuid;
BEGIN
    SELECT * INTO v FROM version WHERE same(id, the_version);
    IF NOT FOUND THEN
        RETURN;
    END IF;
    PERFORM adopt_version(v);
    DELETE FROM replication_handover WHERE version_id = v.id;  -- if no link is left to take it
    DELETE FROM replication_selection s
    WHERE s.version_id = v.id AND NOT EXISTS (SELECT FROM replication_link l WHERE l.id = s.link_id OFFSET 0)
      AND s.link_id NOT IN (SELECT undecided_id(id) FROM unnest(undecided_links(v)) id);
    IF NOT FOUND THEN
        IF v.replication IN ('PENDING', 'FAILED')
           AND NOT EXISTS (SELECT FROM replication_transfer WHERE version_id = v.id AND action <> 'delete')
           AND undecided_links(v) = '{}' THEN
            -- Its transfer is lost, as after a rebuild by an earlier release.
            PERFORM queue_transfer(link_id, 'put', v, true) FROM replication_selection WHERE version_id = v.id;
        END IF;
    END IF;
    IF v.replication IS DISTINCT FROM 'REPLICA' AND backfill <> '{}' THEN
        SELECT * INTO v FROM version WHERE same(id, the_version);
        FOR the_link IN SELECT link_id FROM wanted_links(v, v.tags)
                        WHERE link_id = ANY (backfill) AND (rule ->> 'existing_objects')::boolean LOOP
            IF select_version(the_link, v.id) THEN
                PERFORM queue_transfer(the_link, 'put', v, true);
            END IF;
        END LOOP;
    END IF;
    PERFORM settle_replication(v.id);
END
$$;

-- The delete marker of a rename goes only where the new version goes. Other destinations keep the old name.
CREATE OR REPLACE FUNCTION confine_rename_marker(the_marker uuid, the_version uuid) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    links uuid[] := ARRAY(SELECT link_id FROM replication_selection WHERE version_id = the_version);
BEGIN
    DELETE FROM replication_selection WHERE version_id = the_marker AND link_id <> ALL (links);
    DELETE FROM replication_transfer WHERE version_id = the_marker AND link_id <> ALL (links);
    PERFORM settle_replication(the_marker);
END
$$;
