-- An older page passes PostgreSQL's checksums. `row_digest` keeps the last state of the rows that protect data, in
-- other pages, so that an outdated row is neither acted on nor journaled. An empty digest stands for a deleted row, and
-- a missing one shows nothing. See docs/adr/0044-destroy-only-on-positive-evidence.md.

-- The key of a row that restricts access begins with its owner, so that a missing row can be noticed.
CREATE OR REPLACE FUNCTION digest_key(the_kind text, r anyelement) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    CASE the_kind
        WHEN 'bucket_document' THEN RETURN r.bucket_id || ' ' || r.id;
        WHEN 'iam_service_account' THEN RETURN md5(r.key_id) || ' ';
        WHEN 'iam_membership', 'second_factor' THEN RETURN r.user_id || ' ' || r.id;
        WHEN 'iam_policy' THEN RETURN md5(r.tenant_id || lower(r.name)) || ' ' || r.id;
        WHEN 'identity_mapping' THEN RETURN r.source_id || ' ' || r.id;
        WHEN 'temp_url_key' THEN RETURN r.tenant_id || ' ' || r.id;
        ELSE RETURN r.id;
    END CASE;
END
$$;

-- A change of these expressions needs a migration that empties `row_digest`.
CREATE OR REPLACE FUNCTION digest_of(the_kind text, r anyelement) RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
    CASE the_kind
        WHEN 'version' THEN RETURN md5(
            (r.lock_mode, extract(epoch FROM r.lock_until), r.lock_hold, r.tags, r.acl, r.headers)::text);
        WHEN 'segment' THEN RETURN md5((r.epoch, r.drives, extract(epoch FROM r.filled_at))::text);
        WHEN 'kms_key' THEN RETURN md5((r.enabled, r.versions)::text);
        WHEN 'auth_user' THEN RETURN md5((r.password, r.is_active, r.is_staff, r.is_superuser)::text);
        WHEN 'second_factor' THEN RETURN md5((r.confirmed, md5(r.secret), r.recovery_digests)::text);
        WHEN 'identity_source' THEN RETURN md5((r.enabled, r.options)::text);
        WHEN 'identity_account' THEN RETURN md5((r.state, r.groups, r.claimed_policies)::text);
        WHEN 'identity_mapping' THEN RETURN md5((r.subject, r.role, r.group_id)::text);
        WHEN 'temp_url_key' THEN RETURN md5(r.secret);
        WHEN 'iam_membership', 'auth_user_groups' THEN RETURN r.group_id;
        WHEN 'auth_user_user_permissions', 'auth_group_permissions' THEN RETURN r.permission_id;
        ELSE RETURN r.revision;
    END CASE;
END
$$;

CREATE OR REPLACE FUNCTION record_digest(the_kind text, the_key text, the_digest text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO row_digest VALUES (the_kind, the_key, the_digest)
        ON CONFLICT (kind, key) DO UPDATE SET digest = excluded.digest, changed = excluded.changed;
END
$$;

CREATE OR REPLACE FUNCTION row_is_outdated(the_kind text, r anyelement) RETURNS boolean
LANGUAGE plpgsql STABLE SET enable_seqscan = off AS $$
DECLARE
    the_key text := digest_key(the_kind, r);
    known text := (SELECT digest FROM row_digest WHERE kind = the_kind AND key = the_key);
BEGIN
    RETURN known IS NOT NULL AND known <> digest_of(the_kind, r);
END
$$;

-- Always true, so that it can stand in a condition.
CREATE OR REPLACE FUNCTION refuse_outdated(the_kind text, is_outdated boolean) RETURNS boolean
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF is_outdated THEN
        RAISE data_corrupted USING MESSAGE = format('a row of %s is outdated or missing', the_kind);
    END IF;
    RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION keep_digest() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    the_kind text := TG_TABLE_NAME;
BEGIN
    IF TG_OP = 'DELETE' THEN
        PERFORM record_digest(the_kind, digest_key(the_kind, OLD), '');
        RETURN OLD;
    ELSIF TG_OP = 'UPDATE' THEN
        PERFORM refuse_outdated(the_kind, row_is_outdated(the_kind, OLD));
        IF digest_key(the_kind, OLD) <> digest_key(the_kind, NEW) THEN
            PERFORM record_digest(the_kind, digest_key(the_kind, OLD), '');
        ELSIF digest_of(the_kind, OLD) = digest_of(the_kind, NEW) THEN
            RETURN NEW;
        END IF;
    END IF;
    PERFORM record_digest(the_kind, digest_key(the_kind, NEW), digest_of(the_kind, NEW));
    RETURN NEW;
END
$$;

-- A missing document counts too, because it may be a policy, a rule or a catalog.
CREATE OR REPLACE FUNCTION bucket_is_outdated(the_id uuid) RETURNS boolean
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off AS $$
BEGIN
    RETURN EXISTS (
        SELECT FROM row_digest known
         WHERE known.kind = 'bucket_document' AND known.key BETWEEN the_id || ' ' AND the_id || '!'
           AND known.digest <> coalesce((
               SELECT d.revision::text FROM bucket_document d
                WHERE d.bucket_id = the_id AND digest_key('bucket_document', d) = known.key), '')
    ) OR coalesce((SELECT row_is_outdated('bucket', b) FROM bucket b WHERE id = the_id), false);
END
$$;

-- For a version that became current again, the kind `superseded` has the id of the one that was deleted.
CREATE OR REPLACE FUNCTION is_superseded_again(v version, deleted text) RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT NOT v.is_latest AND ((newest_version(v.bucket_id, v.key)).id = v.id OR EXISTS (
        SELECT FROM version back WHERE back.id = deleted::uuid AND (back.bucket_id = v.bucket_id) IS TRUE))
$$;

CREATE OR REPLACE FUNCTION versions_are_outdated(ids uuid[]) RETURNS boolean
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off AS $$
BEGIN
    RETURN EXISTS (
        SELECT FROM row_digest known, LATERAL (
            SELECT CASE known.kind WHEN 'version' THEN known.digest <> digest_of('version', v)
                   ELSE is_superseded_again(v, known.digest) END AS differs
              FROM version v WHERE v.id = known.key::uuid OFFSET 0) found
         WHERE known.kind IN ('version', 'superseded') AND known.key = ANY (ids::text[]) AND differs);
END
$$;

-- Only these rows need a digest before they change. A concurrent writer's own digest wins.
CREATE OR REPLACE FUNCTION digest_restrictions() RETURNS void LANGUAGE plpgsql
SET enable_seqscan = off SET jit = off AS $$
DECLARE
    the_kind text;
BEGIN
    FOREACH the_kind IN ARRAY ARRAY[
        'bucket_document', 'iam_service_account', 'iam_membership', 'second_factor', 'iam_policy', 'identity_mapping',
        'temp_url_key'
    ] LOOP
        EXECUTE format('
            INSERT INTO row_digest SELECT %1$L, digest_key(%1$L, r), digest_of(%1$L, r) FROM %1$I r
             WHERE NOT EXISTS (SELECT FROM row_digest known
                                WHERE known.kind = %1$L AND known.key = digest_key(%1$L, r) OFFSET 0)
               FOR SHARE SKIP LOCKED
                ON CONFLICT DO NOTHING', the_kind);
    END LOOP;
END
$$;

-- Start again, after a recovery has written rows with the triggers off.
CREATE OR REPLACE FUNCTION reset_digests() RETURNS void LANGUAGE sql AS $$
    DELETE FROM row_digest;
    SELECT record_slots(tgrelid::regclass::text, NULL) FROM pg_trigger WHERE tgname = 'guard_slot';
    SELECT digest_restrictions();
$$;
