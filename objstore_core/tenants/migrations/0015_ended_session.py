"""Digests of the sessions that were ended early, so that an outdated page cannot revive one."""

from django.db import migrations

# `sql/sessions.sql` supplies the function's body in the same transaction.
SQL = """
CREATE TABLE ended_session (digest text PRIMARY KEY, expires_at timestamptz NOT NULL);
CREATE OR REPLACE FUNCTION record_session_end() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN RETURN NULL; END';
CREATE TRIGGER record_end AFTER INSERT OR DELETE ON iam_session
    FOR EACH ROW EXECUTE FUNCTION record_session_end('id', 'expires_at');
CREATE TRIGGER record_end AFTER DELETE ON django_session
    FOR EACH ROW EXECUTE FUNCTION record_session_end('session_key', 'expire_date');
"""
REVERSE = "DROP FUNCTION record_session_end CASCADE; DROP TABLE ended_session"


class Migration(migrations.Migration):
    dependencies = [("tenants", "0014_identity_claims"), ("sessions", "0001_initial")]

    operations = [migrations.RunSQL(SQL, REVERSE)]
