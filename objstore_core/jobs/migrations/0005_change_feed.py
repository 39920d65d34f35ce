"""Named cursors in the change feed, who made each change, and the schema of the last snapshot."""

from django.db import migrations, models
from django.db.models.functions import Now

# The default is set separately so that existing rows stay NULL.
ADD_COLUMNS = """
ALTER TABLE journal_state ADD snapshot_schema text;
ALTER TABLE change ADD context jsonb;
ALTER TABLE change ALTER context
    SET DEFAULT nullif(current_setting('objstore.context', true), '')::jsonb;
"""
DROP_COLUMNS = "ALTER TABLE journal_state DROP snapshot_schema; ALTER TABLE change DROP context"


class Migration(migrations.Migration):
    dependencies = [
        ("jobs", "0004_owed_and_covered"),
    ]

    operations = [
        migrations.CreateModel(
            name="FeedCursor",
            fields=[
                ("name", models.TextField(primary_key=True, serialize=False)),
                ("state", models.TextField()),
                ("reason", models.TextField(blank=True, default="")),
                ("generation", models.UUIDField()),
                ("xid", models.BigIntegerField()),
                ("change_id", models.BigIntegerField()),
                ("updated", models.DateTimeField(db_default=Now())),
            ],
            options={
                "db_table": "feed_cursor",
                "constraints": [
                    models.CheckConstraint(
                        condition=models.Q(state__in=("active", "resyncing", "expired")),
                        name="feed_cursor_state",
                    )
                ],
            },
        ),
        migrations.RunSQL(ADD_COLUMNS, DROP_COLUMNS),
    ]
