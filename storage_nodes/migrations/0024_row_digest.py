"""Digests and slots that reveal a lost page. `journal.triggers` installs their triggers."""

from django.db import migrations

SQL = """
CREATE TABLE row_digest (
    kind text COLLATE "C",
    key text COLLATE "C",
    digest text NOT NULL,
    changed timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (key, kind)
);
CREATE TABLE row_slot (
    table_name text, slot tid NOT NULL, key text, PRIMARY KEY (key, table_name)
);
CREATE INDEX row_slot_place ON row_slot (table_name, slot);
CREATE TABLE former_slot (
    table_name text, slot tid, key text NOT NULL, PRIMARY KEY (table_name, slot)
)
"""
REVERSE = """
DO $$ DECLARE name regproc; BEGIN
    FOR name IN SELECT DISTINCT tgfoid FROM pg_trigger
                 WHERE tgname IN ('verify_digest', 'guard_slot') LOOP
        EXECUTE 'DROP FUNCTION ' || name || ' CASCADE';
    END LOOP;
END $$;
DROP TABLE row_digest, row_slot, former_slot
"""


class Migration(migrations.Migration):
    dependencies = [("storage_nodes", "0023_segment_filled_at")]

    operations = [migrations.RunSQL(SQL, REVERSE)]
