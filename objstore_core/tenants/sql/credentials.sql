-- A token, an SSH key or a console user acting as a tenant's user (see objstore_core/tenants/principal.py). No row if it may not
-- act as that user. Also temporary credentials. PL/pgSQL, so that look-ups of access keys do not open these tables.
CREATE OR REPLACE FUNCTION delegated_credential(credential text)
RETURNS TABLE (revision bigint, user_id uuid, enabled boolean, expires_at timestamptz, scope text)
LANGUAGE plpgsql STABLE ROWS 1 AS $$
DECLARE
    a_uuid constant text := '[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}';
    own_id text := split_part(credential, ':', 2);
    acts_as uuid;
BEGIN
    -- The credentials of an Iceberg table stand and fall with those that they came from.
    IF starts_with(credential, 'session:table:') THEN
        credential := coalesce(substring(credential FROM '^session:table:[^:]*:[^:]*:(.*)$'), '');
        RETURN QUERY SELECT k.revision, k.user_id, k.enabled, k.expires_at, NULL::text
                     FROM access_key k WHERE same(k.id, credential) AND verified('access_key', k);
        own_id := split_part(credential, ':', 2);
    END IF;
    IF starts_with(credential, 'session:') THEN
        RETURN QUERY SELECT * FROM session_credential(substr(credential, 9));
        RETURN;
    END IF;
    -- A failed cast would fail the other look-ups of the same batch.
    IF credential !~ ('^(token:(ssh-)?' || a_uuid || '|console:[0-9]{1,9}):' || a_uuid || '$') THEN
        RETURN;
    END IF;
    acts_as := split_part(credential, ':', 3);
    IF starts_with(credential, 'token:ssh-') THEN
        RETURN QUERY
        SELECT s.revision, acts_as, NOT s.revoked, s.expires_at, NULL::text
        FROM ssh_key s WHERE s.id = substr(own_id, 5)::uuid AND s.user_id = acts_as AND verified('ssh_key', s);
    ELSIF starts_with(credential, 'token:') THEN
        RETURN QUERY
        SELECT t.revision, acts_as, NOT t.revoked, t.expires_at, json_build_array(t.scopes, t.buckets)::text
        FROM api_token t
        WHERE t.id = own_id::uuid AND (t.user_id = acts_as OR t.role = 'operator'
            AND NOT (SELECT u.suspended FROM account_user u WHERE u.id = t.user_id)) IS TRUE
          AND verified('api_token', t) AND (t.user_id = acts_as OR verify_user(t.user_id));
    ELSE
        -- Everything that matters of a log-in decides whether there is a row, so its revision is constant.
        RETURN QUERY
        SELECT 0::bigint, acts_as, true, NULL::timestamptz, NULL::text
        FROM auth_user l
        WHERE l.id = own_id::integer AND l.is_active AND verify_login(l.id, NULL) AND coalesce((
            SELECT a.user_id = acts_as OR (l.is_superuser OR a.role = 'operator')
                   AND NOT (SELECT u.suspended FROM account_user u WHERE u.id = a.user_id)
            FROM console_account a WHERE a.login_id = l.id), l.is_superuser);
    END IF;
END
$$;
