"""Last reads and summaries for tiering by access."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("objects", "0011_transfers"),
    ]

    operations = [
        migrations.CreateModel(
            name="AccessSummary",
            fields=[
                ("bucket_id", models.UUIDField(primary_key=True, serialize=False)),
                (
                    "totals",
                    models.JSONField(
                        default=dict, help_text="Objects and bytes by level and by age."
                    ),
                ),
                ("scanned", models.DateTimeField(null=True)),
                ("promoted_on", models.DateTimeField(null=True)),
                ("promoted_bytes", models.BigIntegerField(default=0, help_text="On that day.")),
            ],
            options={
                "verbose_name_plural": "access summaries",
                "db_table": "access_summary",
            },
        ),
        migrations.CreateModel(
            name="ObjectAccess",
            fields=[
                ("version_id", models.UUIDField(primary_key=True, serialize=False)),
                ("bucket_id", models.UUIDField()),
                ("last_read", models.DateTimeField(help_text="The start of that day.")),
                (
                    "read_days",
                    models.IntegerField(default=0, help_text="On how many days it was read."),
                ),
                ("wants_promotion", models.BooleanField(default=False)),
            ],
            options={
                "verbose_name_plural": "object accesses",
                "db_table": "object_access",
                "indexes": [
                    models.Index(
                        condition=models.Q(("wants_promotion", True)),
                        fields=["bucket_id", "-read_days"],
                        name="object_access_promotion",
                    )
                ],
            },
        ),
    ]
