"""Results of scrubs and drains, and the size of each drive's trash."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("storage_nodes", "0010_drive_groups")]

    operations = [
        migrations.AddField("drive", "drained_at", models.DateTimeField(null=True, blank=True)),
        migrations.AddField("drive", "trash_bytes", models.BigIntegerField(db_default=0)),
        migrations.CreateModel(
            name="SegmentCheck",
            fields=[
                ("segment_id", models.UUIDField(primary_key=True, serialize=False)),
                ("epoch", models.IntegerField()),
                ("drives", ArrayField(models.IntegerField())),
                (
                    "verified",
                    ArrayField(models.DateTimeField(null=True), help_text="By shard index"),
                ),
                (
                    "completed",
                    models.DateTimeField(
                        null=True, help_text="The last check that reached every node"
                    ),
                ),
                ("inconsistent", models.BooleanField(help_text="Parity and data disagree")),
            ],
            options={"db_table": "segment_check"},
        ),
    ]
