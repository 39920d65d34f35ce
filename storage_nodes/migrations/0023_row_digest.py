"""Digests that reveal an outdated row. The journal's registry installs their triggers."""

from django.db import migrations

SQL = """
CREATE TABLE row_digest (
    kind text COLLATE "C",
    key text COLLATE "C",
    digest text NOT NULL,
    changed timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (kind, key)
)
"""
REVERSE = "DROP FUNCTION IF EXISTS keep_digest CASCADE; DROP TABLE row_digest"


class Migration(migrations.Migration):
    dependencies = [("storage_nodes", "0022_lost_ranges")]

    operations = [migrations.RunSQL(SQL, REVERSE)]
