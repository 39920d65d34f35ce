"""Deletes that found nothing, until the next check of the database (sql/missed_deletes.sql)."""

from django.db import migrations

SQL = """
CREATE TABLE missed_delete (
    id uuid PRIMARY KEY,
    bucket_id uuid NOT NULL,
    key text COLLATE "C" NOT NULL,
    version_id uuid,
    seq bigint NOT NULL,
    created timestamptz NOT NULL,
    identity uuid,
    bypasses_governance boolean,
    is_mirrored boolean
);
CREATE INDEX missed_delete_key ON missed_delete (bucket_id, key)
"""


class Migration(migrations.Migration):
    dependencies = [("objects", "0015_extent_ledger")]

    operations = [migrations.RunSQL(SQL, "DROP TABLE missed_delete")]
