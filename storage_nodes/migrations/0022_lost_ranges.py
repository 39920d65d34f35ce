"""The ranges of a segment that are damaged beyond repair."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("storage_nodes", "0021_metadata_check"),
    ]

    operations = [
        migrations.AddField(
            model_name="segment",
            name="lost_ranges",
            field=ArrayField(
                models.BigIntegerField(),
                blank=True,
                help_text="Starts and stops of the content that no drive can supply",
                null=True,
            ),
        ),
        migrations.AddField(
            model_name="segment",
            name="lost_since",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddIndex(
            model_name="segment",
            index=models.Index(
                condition=models.Q(lost_ranges__isnull=False), fields=["id"], name="segment_lost"
            ),
        ),
    ]
