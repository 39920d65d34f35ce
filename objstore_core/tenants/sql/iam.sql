-- Temporary credentials, for delegated_credential. No row once the session, or anything that it came
-- from, is revoked. The revisions are summed because a sum rises in whichever order changes commit.
CREATE OR REPLACE FUNCTION session_credential(session_id text)
RETURNS TABLE (revision bigint, user_id uuid, enabled boolean, expires_at timestamptz, scope text)
LANGUAGE plpgsql STABLE ROWS 1 AS $$
DECLARE
    s record;
    role_revision bigint := 0;
    key_revision bigint := 0;
    key_expires_at timestamptz;
BEGIN
    SELECT x.user_id, x.role_id, x.source_key_id, x.provider_id, x.parent_id, x.audience, x.expires_at
    INTO s FROM iam_session x WHERE same(x.id, session_id) AND verify_session('iam_session', x.id);
    IF NOT FOUND THEN RETURN; END IF;
    IF s.role_id IS NOT NULL THEN
        SELECT r.revision INTO role_revision FROM iam_role r WHERE r.id = s.role_id AND verified('iam_role', r);
        IF NOT FOUND THEN RETURN; END IF;
    END IF;
    IF s.parent_id IS NOT NULL THEN
        PERFORM FROM session_credential(s.parent_id) p
        WHERE NOT (SELECT u.suspended OR (SELECT t.suspended FROM tenant t WHERE t.id = u.tenant_id)
                   FROM account_user u WHERE u.id = p.user_id) AND verify_user(p.user_id);
        IF NOT FOUND THEN RETURN; END IF;
    END IF;
    IF s.source_key_id IS NOT NULL THEN
        SELECT k.revision, k.expires_at INTO key_revision, key_expires_at FROM access_key k
        WHERE k.id = s.source_key_id AND k.enabled AND verified('access_key', k)
          AND (k.user_id = s.user_id OR verify_user(k.user_id))
          AND NOT (SELECT u.suspended OR (SELECT t.suspended FROM tenant t WHERE t.id = u.tenant_id)
                   FROM account_user u WHERE u.id = k.user_id);
    ELSIF s.provider_id IS NOT NULL THEN
        PERFORM FROM iam_oidc_provider p WHERE p.id = s.provider_id AND p.client_ids ? s.audience
            AND verified('iam_oidc_provider', p);
    ELSIF s.parent_id IS NULL THEN
        PERFORM FROM identity_account a WHERE same(a.user_id, s.user_id) AND a.state = 'active'
            AND verified('identity_account', a);
    END IF;
    IF NOT FOUND THEN RETURN; END IF;
    RETURN QUERY
    SELECT role_revision + key_revision, s.user_id, true, least(s.expires_at, key_expires_at), NULL::text;
END
$$;

-- The default documents of a tenant's managed policies, as [ARN, document] pairs. The document is
-- null for a built-in policy and for a deleted one.
CREATE OR REPLACE FUNCTION managed_documents(the_tenant uuid, arns jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN (
        SELECT coalesce(jsonb_agg(jsonb_build_array(arn, (
            SELECT min(p.versions -> p.default_version ->> 'document') FROM iam_policy p
            WHERE same(p.tenant_id, the_tenant) AND same(lower(p.name), wanted)
            HAVING verify_count('iam_policy', md5(the_tenant || wanted), count(verified('iam_policy', p)))))), '[]')
        FROM jsonb_array_elements_text(arns) arn,
             lower(CASE WHEN NOT starts_with(arn, 'arn:aws:iam::aws:') THEN substring(arn FROM '[^/]*$') END) wanted);
END
$$;

-- What IAM adds to a caller, in the snapshot that its revisions are read in (objstore_core/tenants/callers.py).
CREATE OR REPLACE FUNCTION iam_details(credential text, the_user uuid) RETURNS text
LANGUAGE plpgsql STABLE AS $$
DECLARE
    u record;
    s record;
    details jsonb := '{}';
    the_key text := credential;
    key_policy text;
BEGIN
    PERFORM verify_user(the_user);
    SELECT * INTO u FROM account_user WHERE id = the_user;
    IF starts_with(credential, 'session:') THEN
        SELECT * INTO s FROM iam_session WHERE id = substr(credential, 9);
        details := jsonb_build_object('session', to_jsonb(s) || jsonb_build_object(
            'secret', encode(s.secret, 'hex'),
            'managed', managed_documents(u.tenant_id, s.policy_arns),
            'issuer', (SELECT url FROM iam_oidc_provider WHERE id = s.provider_id)));
        the_key := s.source_key_id;
    END IF;
    SELECT a.policy INTO key_policy FROM iam_service_account a
    WHERE same(a.key_id, the_key) AND verified('iam_service_account', a);
    PERFORM verify_count('iam_service_account', md5(the_key), FOUND::integer);
    IF key_policy <> '' THEN
        -- A release that does not know `narrowed` would give the key all rights of its user. It
        -- finds a session instead, which no token matches and whose policy denies everything.
        details := jsonb_build_object(
            'narrowed', jsonb_build_object('policy', key_policy, 'session', details -> 'session'),
            'session', jsonb_build_object(
                'id', the_key, 'token_digest', '', 'name', '', 'role_id', details #> '{session,role_id}',
                'created', u.created, 'issuer', NULL, 'claims', '{}'::jsonb,
                'managed', '[]'::jsonb, 'policy_arns', '[]'::jsonb,
                'policy', '{"Statement": [{"Effect": "Deny", "Action": "*", "Resource": "*"}]}',
                'secret', coalesce(details #>> '{session,secret}',
                                   (SELECT encode(k.secret, 'hex') FROM access_key k WHERE k.id = the_key))));
    END IF;
    IF details #>> '{session,role_id}' IS NOT NULL THEN
        RETURN (
            SELECT details || jsonb_build_object(
                'role', r.name, 'path', r.path, 'tags', r.tags, 'holders', jsonb_build_array(
                    jsonb_build_array('role ' || r.name, r.inline_policies,
                                      managed_documents(r.tenant_id, r.attached_policies))))
            FROM iam_role r WHERE r.id = s.role_id);
    END IF;
    details := details || jsonb_build_object('person', (
        SELECT jsonb_build_object('kind', (SELECT i.kind FROM identity_source i WHERE i.id = a.source_id),
                                  'subject', a.subject, 'name', a.name, 'groups', a.groups, 'claims', a.claims)
        FROM identity_account a WHERE same(a.user_id, the_user) AND verified('identity_account', a)));
    PERFORM verify_count('iam_membership', the_user::text, count(verified('iam_membership', m) AND verified('iam_group', g)))
    FROM iam_membership m JOIN iam_group g ON g.id = m.group_id WHERE same(m.user_id, the_user);
    RETURN details || jsonb_build_object('path', u.path, 'tags', u.tags, 'holders', (
        SELECT jsonb_agg(jsonb_build_array(h.name, h.inline, managed_documents(u.tenant_id, h.attached)))
        FROM (SELECT 'user ' || u.name, u.inline_policies, u.attached_policies
              UNION ALL
              SELECT 'group ' || g.name, g.inline_policies, g.attached_policies
              FROM iam_membership m JOIN iam_group g ON g.id = m.group_id
              WHERE same(m.user_id, the_user)) h (name, inline, attached)));
END
$$;
