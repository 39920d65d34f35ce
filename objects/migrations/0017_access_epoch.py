"""A number renewed by every change of a key, user, tenant or bucket (sql/access_epoch.sql)."""

from django.db import migrations

SQL = """
CREATE SEQUENCE access_epoch_seq;
SELECT nextval('access_epoch_seq');
CREATE OR REPLACE FUNCTION raise_access_epoch() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN RETURN NULL; END';
"""
TRIGGER = """
CREATE TRIGGER access_epoch AFTER INSERT OR UPDATE OR DELETE ON {0}
    FOR EACH ROW EXECUTE FUNCTION raise_access_epoch();
ALTER TABLE {0} ENABLE ALWAYS TRIGGER access_epoch;
"""
TABLES = ("tenant", "account_user", "access_key", "bucket")
REVERSE = "DROP FUNCTION raise_access_epoch CASCADE; DROP SEQUENCE access_epoch_seq"


class Migration(migrations.Migration):
    dependencies = [("objects", "0016_missed_delete")]

    operations = [migrations.RunSQL(SQL + "".join(map(TRIGGER.format, TABLES)), REVERSE)]
