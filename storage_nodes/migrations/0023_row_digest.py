"""Digests and slots that reveal a lost page. `journal.triggers` installs their triggers."""

from django.db import migrations

SQL = """
CREATE TABLE row_digest (
    kind text COLLATE "C",
    key text COLLATE "C",
    digest text NOT NULL,
    changed timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (kind, key)
);
CREATE TABLE row_slot (
    table_name text COLLATE "C", slot tid, key text NOT NULL, PRIMARY KEY (table_name, slot)
)
"""
REVERSE = "DROP FUNCTION IF EXISTS keep_digest, guard_slot CASCADE; DROP TABLE row_digest, row_slot"


class Migration(migrations.Migration):
    dependencies = [("storage_nodes", "0022_lost_ranges")]

    operations = [migrations.RunSQL(SQL, REVERSE)]
