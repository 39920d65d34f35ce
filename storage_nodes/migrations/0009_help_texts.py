"""Reword help texts. The schema does not change."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("storage_nodes", "0008_default_policy"),
    ]

    operations = [
        migrations.AlterField(
            model_name="drive",
            name="device",
            field=models.BigIntegerField(
                help_text="st_dev; drives with the same value share a file system", null=True
            ),
        ),
        migrations.AlterField(
            model_name="drive",
            name="draining",
            field=models.BooleanField(
                db_default=False,
                help_text="Being drained; stays set while the drive is gone or fenced",
            ),
        ),
        migrations.AlterField(
            model_name="node",
            name="host",
            field=models.TextField(db_default="", help_text="Host identifier reported by the node"),
        ),
        migrations.AlterField(
            model_name="node",
            name="socket",
            field=models.TextField(
                blank=True, help_text="Unix socket for clients on the same host", null=True
            ),
        ),
        migrations.AlterField(
            model_name="retiredlayout",
            name="claimed_at",
            field=models.DateTimeField(
                blank=True, help_text="Time from which the files may be deleted", null=True
            ),
        ),
        migrations.AlterField(
            model_name="segment",
            name="epoch",
            field=models.IntegerField(db_default=1, help_text="Incremented on every layout change"),
        ),
        migrations.AlterField(
            model_name="segment",
            name="successor",
            field=models.UUIDField(
                blank=True,
                help_text="For a dead segment, the segment its records were merged into",
                null=True,
            ),
        ),
    ]
