-- Compares the rows that grant access with their digests (digests.sql). Each function raises `data_corrupted` if they
-- disagree. The boolean ones are otherwise true, so that they can stand in a condition.

CREATE OR REPLACE FUNCTION verified(the_kind text, r anyelement) RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT refuse_outdated(the_kind, row_is_outdated(the_kind, r))
$$;

-- For the rows that restrict, and so must not be missing. `owner` is the first word of their digests' keys.
CREATE OR REPLACE FUNCTION verify_count(the_kind text, owner text, present bigint) RETURNS boolean
LANGUAGE plpgsql STABLE SET enable_seqscan = off SET jit = off AS $$
BEGIN
    RETURN refuse_outdated(the_kind, present < (
        SELECT count(*) FROM row_digest
         WHERE key BETWEEN owner || ' ' AND owner || '!' AND kind = the_kind AND digest <> ''));
END
$$;

CREATE OR REPLACE FUNCTION verify_row(the_kind text, the_key text) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
    CASE the_kind
        WHEN 'access_key' THEN PERFORM verified(the_kind, r) FROM access_key r WHERE id = the_key;
        WHEN 'account_user' THEN PERFORM verified(the_kind, r) FROM account_user r WHERE id = the_key::uuid;
        WHEN 'tenant' THEN PERFORM verified(the_kind, r) FROM tenant r WHERE id = the_key::uuid;
        WHEN 'bucket' THEN PERFORM verified(the_kind, r) FROM bucket r WHERE id = the_key::uuid;
        ELSE NULL;
    END CASE;
    RETURN true;
END
$$;

-- An older page also brings back the revisions that a gateway has cached, so each request tests them. It has no rows.
-- The planner inlines it as one index scan. Keys of different tables can be equal, so `verify_row` decides.
CREATE OR REPLACE FUNCTION outdated_revisions(keys text[], revisions text[]) RETURNS SETOF text LANGUAGE sql STABLE AS $$
    SELECT kind FROM row_digest WHERE key = ANY (keys) AND digest <> ALL (revisions) AND NOT verify_row(kind, key)
$$;

CREATE OR REPLACE FUNCTION verify_user(the_id uuid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
    PERFORM verified('account_user', u), verify_row('tenant', u.tenant_id::text) FROM account_user u WHERE id = the_id;
    RETURN true;
END
$$;

-- For a session whose row was found.
CREATE OR REPLACE FUNCTION verify_session(the_table text, the_key text) RETURNS boolean
LANGUAGE plpgsql STABLE SET enable_seqscan = off AS $$
BEGIN
    RETURN refuse_outdated(the_table, EXISTS (SELECT FROM ended_session WHERE digest = md5(the_key)));
END
$$;

CREATE OR REPLACE FUNCTION verify_login(the_id integer, the_session text) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
    PERFORM verify_session('django_session', session_key) FROM django_session WHERE session_key = the_session;
    PERFORM verified('auth_user', r) FROM auth_user r WHERE id = the_id;
    PERFORM verified('console_account', r), verify_user(user_id) FROM console_account r WHERE login_id = the_id;
    PERFORM verify_count('second_factor', the_id::text, count(verified('second_factor', r)))
       FROM second_factor r WHERE same(user_id, the_id);
    PERFORM verified('auth_user_user_permissions', r) FROM auth_user_user_permissions r WHERE user_id = the_id;
    PERFORM verified('auth_user_groups', r),
            (SELECT count(verified('auth_group_permissions', p)) FROM auth_group_permissions p
              WHERE p.group_id = r.group_id)
       FROM auth_user_groups r WHERE user_id = the_id;
    RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION verify_identity_source(the_id uuid) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
    PERFORM verified('identity_source', r) FROM identity_source r WHERE id = the_id;
    PERFORM verify_count('identity_mapping', the_id::text, count(verified('identity_mapping', r)))
       FROM identity_mapping r WHERE same(source_id, the_id);
    RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION verify_temp_url_keys(the_tenant uuid) RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT verify_count('temp_url_key', the_tenant::text, count(*)) FROM temp_url_key t
     WHERE same(tenant_id, the_tenant) AND t.ctid IS NOT NULL
$$;
