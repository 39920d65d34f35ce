-- Sessions are not journaled, so a second table records their revocation.

-- The arguments name the columns with the session's key and its expiry.
CREATE OR REPLACE FUNCTION record_session_end() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN  -- a cell may copy a session again
        DELETE FROM ended_session WHERE digest = md5(to_jsonb(NEW) ->> TG_ARGV[0]);
    ELSE
        INSERT INTO ended_session
        SELECT md5(ended ->> TG_ARGV[0]), (ended ->> TG_ARGV[1])::timestamptz FROM to_jsonb(OLD) ended
         WHERE (ended ->> TG_ARGV[1])::timestamptz > now()
            ON CONFLICT DO NOTHING;
    END IF;
    RETURN NULL;
END
$$;

-- Whether damage has brought back a session that was ended.
CREATE OR REPLACE FUNCTION has_revived_session() RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT EXISTS (SELECT FROM ended_session WHERE digest IN (
        SELECT md5(id) FROM iam_session UNION ALL SELECT md5(session_key) FROM django_session))
$$;
