"""Positions of deleted versions and aborted uploads, for listings that page past them.

The table is not journaled: without a row, a listing falls back on the time in the marker's id.
"""

from django.db import migrations

TABLE = """
CREATE TABLE IF NOT EXISTS listing_position (
    marker bytea NOT NULL,
    position bigint NOT NULL,
    removed_at timestamptz NOT NULL,
    PRIMARY KEY (marker, position)
);
CREATE INDEX IF NOT EXISTS listing_position_age ON listing_position (removed_at);
"""


class Migration(migrations.Migration):
    dependencies = [
        ("objects", "0004_catch_up"),
    ]

    operations = [
        migrations.RunSQL(TABLE, "DROP TABLE listing_position"),
    ]
