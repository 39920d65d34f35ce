"""The physical disks below each drive."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("storage_nodes", "0019_compression"),
    ]

    operations = [
        migrations.AddField(
            model_name="drive",
            name="disks",
            field=ArrayField(
                models.TextField(),
                null=True,
                blank=True,
                help_text="Its host's names of the physical disks below it; empty if unknown",
            ),
        ),
    ]
